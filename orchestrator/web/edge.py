"""An ASGI application that protects the WSGI application from slow clients and floods.

The event loop first reads the whole request, within time and size limits, so a slow client holds a connection but no
thread. The application then runs in a bounded thread pool. Each client address may use only a share of that pool. If no
thread is free, the request is refused after a short delay, which slows a flood down. Book pages and covers have
separate threads (lanes.py). A new checkout must first be admitted (admission.py), and some threads are reserved for
the orders that the shop has already accepted.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any, Final
from wsgiref.types import WSGIApplication, WSGIEnvironment

from orchestrator.model.problems import (
    BodyInvalid,
    BodyTooLarge,
    BodyTooSlow,
    Overloaded,
    Problem,
    QueueFull,
    TooManyRequests,
)
from orchestrator.web.admission import SLOT, SLOTS, Admission
from orchestrator.web.canned import CannedResponses
from orchestrator.web.lanes import storefront_lanes
from orchestrator.web.visitors import Visitors
from orchestrator.web.waiting_room import BUSY
from utils.api.asgi import disconnection
from utils.api.wsgi import (
    ARRIVED_AT,
    Receive,
    Send,
    WsgiResponse,
    environ,
    run_app,
    send_beginning,
)
from utils.observe import metrics
from utils.observe.logging import get_logger
from utils.runtime.tasks import background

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
_CHECKOUT_PATHS: Final = ("/checkout", "/v2/checkout")
# These may use the reserved threads. A refused readiness probe would move this replica's load to the others.
_PRIORITY_PREFIXES: Final = ("/v2/orders/", "/v2/checkout/outcome", "/readyz")


class _AddressLimit:
    """Limits how many requests each client address has in progress."""

    def __init__(self, requests_max: int) -> None:
        self._requests_max = requests_max
        self._requests: Counter[str] = Counter()

    @contextmanager
    def counting(self, address: str) -> Iterator[None]:
        """Raises TooManyRequests."""
        if self._requests[address] >= self._requests_max:
            raise TooManyRequests("There are too many requests in progress from your address. Please try again.")
        self._requests[address] += 1
        try:
            yield
        finally:
            self._requests[address] -= 1
            if not self._requests[address]:
                del self._requests[address]


class Edge:
    """The server's entry point, which decides for each request whether it gets a thread, waits or is refused."""

    def __init__(
        self,
        app: WSGIApplication,
        *,
        requests_max: int = 256,
        requests_per_address_max: int = 128,
        body_timeout_s: float = 5.0,
        trusted_proxies: Sequence[str] = (),
        web_servers: Sequence[str] = (),
        launcher_token: str = "",
    ) -> None:
        """`requests_max` and `requests_per_address_max` limit the requests in flight.

        Behind `trusted_proxies` and `web_servers`, the limits and REMOTE_ADDR use the address in X-Forwarded-For.
        A request with `launcher_token` comes from a web server, too.
        """
        self._app = app
        self._requests_max = requests_max
        self._unreserved_max = requests_max - requests_max // 8
        self._threads_by_address = _AddressLimit(requests_per_address_max)
        # Waiting checkouts are counted apart, so that they cannot crowd out the polls from their address.
        self._checkouts_by_address = _AddressLimit(requests_per_address_max)
        self._admission = Admission(max(SLOTS, requests_max // 4))
        self._canned = CannedResponses(app)
        self._body_timeout_s = body_timeout_s
        self._visitors = Visitors(web_servers, trusted_proxies, launcher_token)
        self._threads = ThreadPoolExecutor(requests_max, thread_name_prefix="request")
        # All streamed responses share one thread, so that downloads cannot take the CPU from orders.
        self._stream_thread = ThreadPoolExecutor(1, thread_name_prefix="stream")
        self._streams = 0
        self._is_closed = False
        self._lanes = storefront_lanes()
        self._running = 0
        self._large_bodies = 0
        # The number of requests in flight, including those whose body is still being read.
        self._open = 0
        self._is_idle = asyncio.Event()
        self._is_idle.set()
        # The number of requests refused since the last log line, by error code.
        self._refused: Counter[str] = Counter()
        metrics.watch("http.server.active_requests", lambda: self._open)

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        return self._visitors.problem()

    async def drained(self) -> None:
        """Waits until all requests in flight have a response. Does not wait for streamed responses to finish."""
        await self._is_idle.wait()

    async def close(self) -> None:
        """Waits for all request threads, including those whose clients have disconnected. Ends all streams."""
        self._is_closed = True
        await asyncio.to_thread(self._stream_thread.shutdown)
        await asyncio.to_thread(self._threads.shutdown)
        self._admission.close()
        for lane in self._lanes:
            await lane.close()

    async def __call__(self, scope: dict[str, Any], receive: Receive, send: Send) -> None:
        """Handles one request as an ASGI 3 application. The scope must be of type "http"."""
        scope[ARRIVED_AT] = time.monotonic()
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
                response = response.with_header("Connection", "close")
            else:
                response = await self._respond(scope, body, receive)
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
        try:
            # Watch for a disconnect, because the server silently discards data that is sent after one.
            async with background(disconnection(receive)) as (disconnected,):
                await send_beginning(response, send)
                while not (disconnected.done() or self._is_closed):
                    piece = await asyncio.get_running_loop().run_in_executor(self._stream_thread, next, rest, None)
                    await send({"type": "http.response.body", "body": piece or b"", "more_body": piece is not None})
                    if piece is None:
                        return
                rest.close()
        finally:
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

    async def _respond(self, scope: dict[str, Any], body: bytes, receive: Receive) -> WsgiResponse:
        path = scope["path"]
        is_checkout = path.rstrip("/") in _CHECKOUT_PATHS
        if is_checkout and scope["method"] == "OPTIONS":
            # If its preflight were refused, a page could not read the checkout's Retry-After.
            return await self._canned.get(scope)
        # The body is complete, so Werkzeug need not read it through a buffer that enforces its length.
        variables = environ(scope, body) | {"wsgi.input_terminated": True}
        if path == _LIVENESS_PATH:
            return run_app(self._app, variables)
        variables["REMOTE_ADDR"] = await self._visitors.address(scope["client"][0], scope["headers"])
        try:
            if is_checkout:
                return await self._checkout(scope, variables, receive)
            for lane in self._lanes:
                if path.startswith(lane.prefixes):
                    return await lane.run(lambda: run_app(self._app, variables), receive)
            return await self._in_thread(variables, has_priority=path.startswith(_PRIORITY_PREFIXES))
        except (TooManyRequests, Overloaded) as problem:
            await asyncio.sleep(_REFUSAL_PAUSE_S)
            return await self._refusal(scope, problem)

    async def _checkout(self, scope: dict[str, Any], variables: WSGIEnvironment, receive: Receive) -> WsgiResponse:
        key = variables.get("HTTP_IDEMPOTENCY_KEY", "")
        if self._admission.has_order(key):
            return await self._in_thread(variables, has_priority=True)
        try:
            with self._checkouts_by_address.counting(variables["REMOTE_ADDR"]):
                async with self._admission.slot(key, receive) as slot:
                    response = await self._in_thread(variables | {SLOT: slot}, has_priority=False)
        except (TooManyRequests, Overloaded) as problem:
            await asyncio.sleep(_REFUSAL_PAUSE_S)
            return self._with_retry(await self._refusal(scope, problem), type(problem))
        return self._with_retry(response, QueueFull) if slot.is_queue_full else response

    def _with_retry(self, refusal: WsgiResponse, problem: type[Problem]) -> WsgiResponse:
        delay_s = self._admission.schedule_retry(at_least_s=problem.retry_after_s or 1)
        # The idle connections of a large backlog would otherwise use up HTTP_CONNECTIONS.
        return refusal.with_header("Retry-After", str(delay_s)).with_header("Connection", "close")

    async def _in_thread(self, variables: WSGIEnvironment, *, has_priority: bool) -> WsgiResponse:
        """Raises TooManyRequests, Overloaded."""
        threads_max = self._requests_max if has_priority else self._unreserved_max
        with self._threads_by_address.counting(variables["REMOTE_ADDR"]):
            if self._running >= threads_max:
                raise Overloaded(BUSY)
            self._running += 1
            try:
                return await asyncio.get_running_loop().run_in_executor(self._threads, run_app, self._app, variables)
            finally:
                self._running -= 1

    async def _refusal(self, scope: dict[str, Any], problem: Problem) -> WsgiResponse:
        if not self._refused:
            asyncio.get_running_loop().call_later(_LOG_INTERVAL_S, self._log_refused)
        self._refused[problem.code] += 1
        return await self._canned.get(scope, problem)

    def _log_refused(self) -> None:
        log.warning("requests were refused at the edge", **self._refused)
        self._refused.clear()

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
            raise BodyTooSlow(f"The body did not arrive within {self._body_timeout_s:g} s.") from None

    async def _read(self, receive: Receive) -> bytes:
        body = bytearray()
        is_large = False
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
