"""An ASGI application that protects the WSGI application from slow clients and floods.

The event loop first reads the whole request, within time and size limits, so a slow client holds a connection but no
thread. The application then runs in a bounded thread pool. Each client address may use only a share of that pool. If no
thread is free, the request is refused after a short delay, which slows a flood down. Book pages and covers have
separate threads (lanes.py).
"""

import asyncio
from collections import Counter
from collections.abc import Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any, Final
from wsgiref.types import WSGIApplication, WSGIEnvironment

from orchestrator.model.problems import BodyInvalid, BodyTooLarge, BodyTooSlow, Overloaded, Problem, TooManyRequests
from orchestrator.web.lanes import storefront_lanes
from orchestrator.web.proxies import TrustedProxies
from orchestrator.web.wsgi import Receive, Send, WsgiResponse, environ, run_app, send_beginning
from utils.observe import metrics
from utils.observe.logging import get_logger

log = get_logger()


BODY_BYTES_MAX: Final = 256 * 1024
_TOO_LARGE: Final = f"The body should have at most {BODY_BYTES_MAX} bytes."
# How much of a refused request's body is read and discarded, so that the client can read the error response.
DISCARDED_BYTES_MAX: Final = 16 * 1024 * 1024
# Few orders exceed 16 KB. At most 64 larger bodies are read concurrently, which bounds memory use in a flood.
_LARGE_BODY_BYTES: Final = 16 * 1024
_LARGE_BODIES_MAX: Final = 64
# The maximum number of concurrent streamed responses. Each one buffers about a megabyte until its client reads it.
STREAMS_MAX: Final = 32
_REFUSAL_PAUSE_S: Final = 0.2
_LOG_INTERVAL_S: Final = 1.0
# This route never blocks, so it runs on the event loop and responds even if all threads are busy.
_LIVENESS_PATH: Final = "/healthz"
# The WSGI environ key that marks a refused request. Its value is the Problem to respond with.
PROBLEM: Final = "bookstore.problem"


class Edge:
    def __init__(
        self,
        app: WSGIApplication,
        *,
        requests_max: int = 256,
        requests_per_address_max: int = 128,
        body_timeout_s: float = 5.0,
        trusted_proxies: Sequence[str] = (),
    ) -> None:
        """`requests_max` and `requests_per_address_max` limit the requests in flight.

        For a request from one of `trusted_proxies`, the limits and REMOTE_ADDR use the address in X-Forwarded-For.
        """
        self._app = app
        self._requests_max = requests_max
        self._requests_per_address_max = requests_per_address_max
        self._body_timeout_s = body_timeout_s
        self._proxies = TrustedProxies(trusted_proxies) if trusted_proxies else None
        self._threads = ThreadPoolExecutor(requests_max, thread_name_prefix="request")
        # All streamed responses share one thread, so that downloads cannot take the CPU from orders.
        self._stream_thread = ThreadPoolExecutor(1, thread_name_prefix="stream")
        self._streams = 0
        self._is_closed = False
        self._lanes = storefront_lanes()
        self._running: Counter[str] = Counter()
        self._large_bodies = 0
        # The number of requests in flight, including those whose body is still being read.
        self._open = 0
        self._is_idle = asyncio.Event()
        self._is_idle.set()
        # The number of requests refused since the last log line, by error code.
        self._refused: Counter[str] = Counter()
        metrics.watch("http.server.active_requests", lambda: self._open)

    async def drained(self) -> None:
        """Waits until all requests in flight have a response. Does not wait for streamed responses to finish."""
        await self._is_idle.wait()

    async def close(self) -> None:
        """Waits for all request threads, including those whose clients have disconnected. Ends all streams."""
        self._is_closed = True
        await asyncio.to_thread(self._stream_thread.shutdown)
        await asyncio.to_thread(self._threads.shutdown)
        for lane in self._lanes:
            await lane.close()

    async def __call__(self, scope: dict[str, Any], receive: Receive, send: Send) -> None:
        """Handles one request as an ASGI 3 application. The scope must be of type "http"."""
        is_still_sending = False
        self._open += 1
        self._is_idle.clear()
        try:
            try:
                body = await self._body(scope, receive)
            except Problem as problem:
                is_still_sending = isinstance(problem, BodyTooLarge | Overloaded)
                response = await self._refusal(scope, problem)
                # Close the connection. Otherwise the unread part of the body would be parsed as the next request.
                response.headers.append(("Connection", "close"))
            else:
                response = await self._respond(scope, body)
            if response.rest and self._streams >= STREAMS_MAX:
                response.rest.close()
                response = await self._refusal(
                    scope, Overloaded("There are too many large downloads right now. Please try again.")
                )
            if response.rest is None:
                await send_beginning(response, send)
        finally:
            self._open -= 1
            if not self._open:
                self._is_idle.set()
        try:
            if response.rest is not None:
                await self._stream(response, response.rest, receive, send)
            if is_still_sending:
                await self._discard_body(receive)
        except asyncio.CancelledError:
            # A shutdown cancels unfinished downloads and uploads, and the server would log that as an error.
            if not self._is_closed:
                raise

    async def _stream(
        self, response: WsgiResponse, rest: Generator[bytes, None, None], receive: Receive, send: Send
    ) -> None:
        """Computes each piece only after the server has taken the previous one, so a slow client uses little memory."""
        self._streams += 1
        # Watch for a disconnect, because the server silently discards data that is sent after one.
        disconnected = asyncio.create_task(_disconnect(receive))
        try:
            await send_beginning(response, send)
            while not (disconnected.done() or self._is_closed):
                piece = await asyncio.get_running_loop().run_in_executor(self._stream_thread, next, rest, None)
                await send({"type": "http.response.body", "body": piece or b"", "more_body": piece is not None})
                if piece is None:
                    return
            rest.close()
        finally:
            disconnected.cancel()
            self._streams -= 1

    async def _discard_body(self, receive: Receive) -> None:
        """Delays closing the connection, as RFC 9112, section 9.6, recommends.

        Closing with unread data resets the connection, so a client that is still writing would never see the response.
        """
        discarded = 0
        with suppress(TimeoutError):
            async with asyncio.timeout(self._body_timeout_s):
                while discarded <= DISCARDED_BYTES_MAX and (message := await receive()).get("more_body"):
                    discarded += len(message["body"])

    async def _respond(self, scope: dict[str, Any], body: bytes) -> WsgiResponse:
        variables = environ(scope, body)
        if self._proxies is not None:
            variables["REMOTE_ADDR"] = self._proxies.client(scope["client"][0], scope["headers"])
        if scope["path"] == _LIVENESS_PATH:
            return run_app(self._app, variables)
        try:
            for lane in self._lanes:
                if scope["path"].startswith(lane.prefixes):
                    return await lane.run(lambda: run_app(self._app, variables))
            with self._thread_slot(variables["REMOTE_ADDR"]):
                return await asyncio.get_running_loop().run_in_executor(self._threads, run_app, self._app, variables)
        except (TooManyRequests, Overloaded) as problem:
            await asyncio.sleep(_REFUSAL_PAUSE_S)
            return await self._refusal(scope, problem)

    async def _refusal(self, scope: dict[str, Any], problem: Problem) -> WsgiResponse:
        """Has the application build the error response, so that refusals look like any other error.

        This call does not block the event loop.
        """
        if not self._refused:
            asyncio.get_running_loop().call_later(_LOG_INTERVAL_S, self._log_refused)
        self._refused[problem.code] += 1
        # If a request's body is unread, Granian closes the connection only once nothing references the request. The
        # exception references the request through its traceback, and Flask keeps exceptions alive in reference cycles.
        # So drop the traceback, and run the application in a separate task.
        problem.__traceback__ = problem.__context__ = None
        return await asyncio.create_task(_run_app(self._app, environ(scope, b"") | {PROBLEM: problem}))

    def _log_refused(self) -> None:
        log.warning("requests were refused at the edge", **self._refused)
        self._refused.clear()

    @contextmanager
    def _thread_slot(self, address: str) -> Iterator[None]:
        """Raises TooManyRequests, Overloaded."""
        if self._running[address] >= self._requests_per_address_max:
            raise TooManyRequests("There are too many requests in progress from your address. Please try again.")
        if self._running.total() >= self._requests_max:
            raise Overloaded("The shop is too busy to process this request. Please try again.")
        self._running[address] += 1
        try:
            yield
        finally:
            self._running[address] -= 1
            if not self._running[address]:
                del self._running[address]

    async def _body(self, scope: dict[str, Any], receive: Receive) -> bytes:
        """Raises BodyTooLarge, BodyTooSlow, BodyInvalid, Overloaded."""
        headers = dict(scope["headers"])
        if b"transfer-encoding" not in headers and b"content-length" not in headers:
            return b""
        declared = headers.get(b"content-length", b"")
        if declared.isdigit() and int(declared) > BODY_BYTES_MAX:
            raise BodyTooLarge(_TOO_LARGE)
        try:
            async with asyncio.timeout(self._body_timeout_s):
                return await self._read(receive)
        except TimeoutError:
            raise BodyTooSlow(
                f"The body did not arrive within {self._body_timeout_s:g} s; nothing was ordered."
            ) from None

    async def _read(self, receive: Receive) -> bytes:
        body, is_large = bytearray(), False
        try:
            while True:
                message = await receive()
                if message["type"] != "http.request":
                    raise BodyInvalid("The body is truncated, or its HTTP framing is invalid.")
                body += message["body"]
                if len(body) > BODY_BYTES_MAX:
                    raise BodyTooLarge(_TOO_LARGE)
                if not message["more_body"]:
                    return bytes(body)
                if len(body) > _LARGE_BODY_BYTES and not is_large:
                    if self._large_bodies >= _LARGE_BODIES_MAX:
                        raise Overloaded("There are too many large requests right now; this one was not read.")
                    self._large_bodies += 1
                    is_large = True
        finally:
            if is_large:
                self._large_bodies -= 1


async def _disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass


async def _run_app(app: WSGIApplication, variables: WSGIEnvironment) -> WsgiResponse:
    return run_app(app, variables)
