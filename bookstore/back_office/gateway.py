"""An ASGI application that runs the back office's WSGI application in threads.

The event loop reads the start of each body, which is all that a request without a login may send. A slow stranger
therefore holds a connection but no thread. The rest of an upload is read on demand, after the login has been checked.
"""

import asyncio
import contextlib
import functools
import io
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final
from wsgiref.types import WSGIApplication, WSGIEnvironment

from bookstore.back_office.config import LOGIN_BYTES_MAX, PREFIX
from utils.api.proxies import TrustedProxies
from utils.api.wsgi import Receive, Send, WsgiResponse, environ, run_app, send_beginning
from utils.observe.logging import get_logger

log = get_logger()


THREADS: Final = 32
BODY_TIMEOUT_S = 30.0


def _plain(status: int, text: str) -> WsgiResponse:
    return WsgiResponse(status, [("Content-Type", "text/plain; charset=utf-8")], f"{text}\n".encode())


class _Body(io.RawIOBase):
    """A request's body as a blocking file, for a thread other than the event loop's."""

    def __init__(self, receive: Receive) -> None:
        self._receive, self._loop = receive, asyncio.get_running_loop()
        self._unread = bytearray()
        self.is_complete = False

    async def fill(self, size: int) -> None:
        """Waits for `size` unread bytes or the end. Raises OSError if the client stalls or disconnects."""
        async with asyncio.timeout(BODY_TIMEOUT_S):
            while len(self._unread) < size and not self.is_complete:
                message = await self._receive()
                if message["type"] != "http.request":
                    raise ConnectionResetError
                self._unread += message["body"]
                self.is_complete = not message["more_body"]

    async def discard(self) -> None:
        """Closing a connection with unread data resets it, and the browser would not show why it was refused."""
        with contextlib.suppress(OSError):
            async with asyncio.timeout(BODY_TIMEOUT_S):
                while not self.is_complete:
                    self._unread.clear()
                    await self.fill(1)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self._unread:
            asyncio.run_coroutine_threadsafe(self.fill(1), self._loop).result(2 * BODY_TIMEOUT_S)
        size = min(len(buffer), len(self._unread))
        buffer[:size] = self._unread[:size]
        del self._unread[:size]
        return size


class Gateway:
    """`load` builds the application at the first request, so a back office that nobody opens costs little."""

    def __init__(self, load: Callable[[], WSGIApplication], trusted_proxies: Sequence[str] = ()) -> None:
        self._load, self._loading = functools.cache(load), threading.Lock()
        self._proxies = TrustedProxies(trusted_proxies)
        self._threads = ThreadPoolExecutor(THREADS, thread_name_prefix="request")

    async def __call__(self, scope: dict[str, Any], receive: Receive, send: Send) -> None:
        body = _Body(receive)
        await send_beginning(await self._respond(scope, body), send)
        await body.discard()

    async def _respond(self, scope: dict[str, Any], body: _Body) -> WsgiResponse:
        if scope["path"] in ("/healthz", f"{PREFIX}/healthz"):
            return _plain(200, "ok")
        try:
            await body.fill(LOGIN_BYTES_MAX + 1)
        except OSError:
            body.is_complete = True
            return _plain(408, "The request did not arrive completely, and nothing was changed.")
        length = dict(scope["headers"]).get(b"content-length")
        variables = environ(scope, b"") | {
            "REMOTE_ADDR": self._proxies.client(scope["client"][0], scope["headers"]),
            "CONTENT_LENGTH": length and length.decode("latin-1"),
            "wsgi.input": body,
        }
        return await asyncio.get_running_loop().run_in_executor(self._threads, self._run, variables)

    def _run(self, variables: WSGIEnvironment) -> WsgiResponse:
        try:
            with self._loading:
                app = self._load()
        except Exception:
            log.exception("the back office cannot be loaded")
            return _plain(503, "The back office cannot start. Its log says why. The shop is not affected.")
        response = run_app(app, variables)
        return WsgiResponse(response.status, response.headers, b"".join((response.body, *(response.rest or ()))))
