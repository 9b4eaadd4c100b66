"""The fake's HTTP side: routes, authentication, idempotency and faults."""

import contextlib
import enum
import json
import random
import re
import socket
import socketserver
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler
from typing import Any, Self
from urllib.parse import urlsplit

import stripe
from stripe import params
from stripe.params import checkout

from tests.support.fake_stripe import hosted_page
from tests.support.fake_stripe.account import DAY_S, SESSION, Account
from tests.support.fake_stripe.parameters import Json, Refusal, decode

# For each endpoint: the request line, the kind of object, and the SDK's type of the parameters.
ENDPOINTS = {
    "sessions.create": ("POST /v1/checkout/sessions", SESSION, checkout.SessionCreateParams),
    "sessions.retrieve": ("GET /v1/checkout/sessions/([^/]+)", SESSION, checkout.SessionRetrieveParams),
    "sessions.expire": ("POST /v1/checkout/sessions/([^/]+)/expire", SESSION, checkout.SessionExpireParams),
    "sessions.list": ("GET /v1/checkout/sessions", SESSION, checkout.SessionListParams),
    "payment_intents.retrieve": (
        "GET /v1/payment_intents/([^/]+)",
        "payment_intent",
        params.PaymentIntentRetrieveParams,
    ),
    "charges.retrieve": ("GET /v1/charges/([^/]+)", "charge", params.ChargeRetrieveParams),
    "refunds.create": ("POST /v1/refunds", "refund", params.RefundCreateParams),
    "refunds.retrieve": ("GET /v1/refunds/([^/]+)", "refund", params.RefundRetrieveParams),
    "refunds.list": ("GET /v1/refunds", "refund", params.RefundListParams),
    "disputes.retrieve": ("GET /v1/disputes/([^/]+)", "dispute", params.DisputeRetrieveParams),
    "disputes.list": ("GET /v1/disputes", "dispute", params.DisputeListParams),
    "events.list": ("GET /v1/events", "event", params.EventListParams),
}


class Fault(enum.Enum):
    """BEFORE means that the request has no effect, and AFTER that it has. A timeout lasts until the client hangs up."""

    TIMEOUT_BEFORE = "timeout before the effect"
    TIMEOUT_AFTER = "timeout after the effect"
    DROP_BEFORE = "connection dropped before the effect"
    DROP_AFTER = "connection dropped after the effect"
    ERROR_BEFORE = "stored 500 without effect"
    ERROR_AFTER = "stored 500 with effect"
    GARBAGE_AFTER = "response that is not JSON"
    RATE_LIMIT = "429"
    DUPLICATE = "request delivered twice"


@dataclass
class Call:
    """An API request. `status` is None until it has been executed, and stays so if it never is."""

    endpoint: str
    path: str
    idempotency_key: str | None
    parameters: Json = field(default_factory=dict)
    fault: Fault | None = None
    status: int | None = None
    is_replayed: bool = False


@dataclass
class Hold:
    arrived: threading.Event = field(default_factory=threading.Event)
    released: threading.Event = field(default_factory=threading.Event)


@dataclass
class _KeyUse:
    request: tuple[str, Json]
    at: int
    response: tuple[int, Json] | None = None


class FakeStripe(Account):
    def __init__(self, *, host: str = "127.0.0.1", port: int = 0, is_live: bool = False, latency_s: float = 0) -> None:
        self._server = _Server(self, host, port)
        super().__init__(f"http://{host}:{self._server.server_address[1]}", is_live=is_live)
        self.key = f"sk_{'live' if is_live else 'test'}_fake"
        # Every API request waits this long before it takes effect. The hosted page does not wait.
        self.latency_s = latency_s
        # An outage: every API request loses its connection. The hosted page still works.
        self.is_down = False
        self.is_key_revoked = False
        # The endpoints for which a restricted key has no permission.
        self.forbidden: set[str] = set()
        self.calls: list[Call] = []
        self.faults_injected: Counter[Fault] = Counter()
        self._planned: list[tuple[Fault, str | None]] = []
        self._random: list[tuple[random.Random, float, list[Fault], str | None]] = []
        self._holds: dict[str, Hold] = {}
        self._keys: dict[str, _KeyUse] = {}
        self._thread = threading.Thread(
            target=self._server.serve_forever, args=(0.02,), name="fake-stripe", daemon=True
        )

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.stop()
        self._thread.join()
        if self._server.errors:
            raise self._server.errors[0]

    @property
    def environment(self) -> dict[str, str]:
        return {"STRIPE_API_BASE": self.url, "STRIPE_SECRET_KEY": self.key}

    def client(self, *, timeout_s: float = 60, key: str | None = None) -> stripe.StripeClient:
        """The real SDK, pointed at the fake. It does not retry."""
        # Telemetry writes a file in the home folder.
        stripe.enable_telemetry = False
        return stripe.StripeClient(
            key or self.key,
            base_addresses={"api": self.url},
            max_network_retries=0,
            http_client=stripe.RequestsClient(timeout=timeout_s),
        )

    def inject(self, fault: Fault, endpoint: str | None = None, *, times: int = 1) -> None:
        """Applies `fault` to the next requests to `endpoint`, or to any endpoint."""
        assert endpoint is None or endpoint in ENDPOINTS, endpoint
        with self._lock:
            self._planned += [(fault, endpoint)] * times

    def inject_randomly(
        self, rate: float, *, seed: int, faults: Iterable[Fault] = Fault, endpoint: str | None = None
    ) -> None:
        """Applies one of `faults` to a share of the requests, until `heal`."""
        assert endpoint is None or endpoint in ENDPOINTS, endpoint
        with self._lock:
            self._random.append((random.Random(seed), rate, list(faults), endpoint))

    def heal(self) -> None:
        with self._lock:
            self._planned, self._random = [], []
            self.is_down = self.is_key_revoked = False
            self.forbidden, self.page_refusal = set(), ""

    @contextlib.contextmanager
    def hold(self, endpoint: str) -> Iterator[threading.Event]:
        """Delays the next request to `endpoint` until the block ends. Yields an event that is set on its arrival.

        Its idempotency key is in use meanwhile. It takes effect afterwards, even if the client has given up.
        """
        assert endpoint in ENDPOINTS, endpoint
        hold = self._holds[endpoint] = Hold()
        try:
            yield hold.arrived
        finally:
            self._holds.pop(endpoint, None)
            hold.released.set()

    def calls_to(self, endpoint: str) -> list[Call]:
        assert endpoint in ENDPOINTS, endpoint
        return [call for call in self.calls if call.endpoint == endpoint]

    def _draw_fault(self, endpoint: str) -> Fault | None:
        with self._lock:
            if planned := next((plan for plan in self._planned if plan[1] in (None, endpoint)), None):
                self._planned.remove(planned)
                self.faults_injected[planned[0]] += 1
                return planned[0]
            for rng, rate, faults, only in self._random:
                if only in (None, endpoint) and rng.random() < rate:
                    fault = rng.choice(faults)
                    self.faults_injected[fault] += 1
                    return fault
            return None

    def _respond(self, call: Call, authorization: str, form: str) -> tuple[int, Json]:
        try:
            if self.is_key_revoked or authorization != f"Bearer {self.key}":
                raise Refusal("Invalid API Key provided.", status=401)
            if call.endpoint in self.forbidden:
                raise Refusal(f"The provided key '{self.key}' does not have the required permissions.", status=403)
            if call.fault is Fault.RATE_LIMIT:
                raise Refusal("Request rate limit exceeded.", status=429, code="rate_limit")
            if not call.endpoint:
                raise Refusal(f"Unrecognized request URL ({call.path}).", status=404)
            call.parameters = decode(form, ENDPOINTS[call.endpoint][2])
            return self._once(call) if call.idempotency_key else self._execute(call)
        except Refusal as refusal:
            return refusal.status, refusal.body

    def _once(self, call: Call) -> tuple[int, Json]:
        key = call.idempotency_key
        if len(key) > 255:
            raise Refusal("An idempotency key has at most 255 characters.")
        use = _KeyUse((call.path, call.parameters), self.now())
        with self._lock:
            if (earlier := self._keys.get(key)) and use.at - earlier.at < DAY_S:
                if earlier.request != use.request:
                    raise Refusal(
                        "An idempotency key can only be used with the parameters that it was first used with.",
                        kind="idempotency_error",
                    )
                if not earlier.response:
                    raise Refusal(
                        "Another request with this key is in progress.", status=409, code="idempotency_key_in_use"
                    )
                call.is_replayed = True
                return earlier.response
            self._keys[key] = use
        try:
            use.response = self._execute(call)
        except Refusal as refusal:
            if not refusal.is_stored:
                del self._keys[key]
                raise
            use.response = refusal.status, refusal.body
        return use.response

    def _execute(self, call: Call) -> tuple[int, Json]:
        if hold := self._holds.pop(call.endpoint, None):
            hold.arrived.set()
            hold.released.wait()
        error = 500, {"error": {"type": "api_error", "message": "An unknown error occurred."}}
        if call.fault is Fault.ERROR_BEFORE:
            return error
        route, kind, _ = ENDPOINTS[call.endpoint]
        ids = re.fullmatch(route.partition(" ")[2], call.path).groups()
        with self._lock:
            if call.endpoint == "sessions.create":
                body = self.create_session(call.parameters)
            elif call.endpoint == "sessions.expire":
                body = self.expire_session(*ids)
            elif call.endpoint == "refunds.create":
                body = self.create_refund(call.parameters)
            elif ids:
                body = self.retrieve(kind, *ids)
            else:
                body = {**self.list_objects(kind, call.parameters), "url": call.path}
            body = self.expanded(body, call.parameters.get("expand", []))
        return error if call.fault is Fault.ERROR_AFTER else (200, body)


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128

    def __init__(self, fake: FakeStripe, host: str, port: int) -> None:
        super().__init__((host, port), _Handler)
        self.fake = fake
        self.errors: list[BaseException] = []
        self._connections: set[socket.socket] = set()

    def process_request(self, request: Any, client_address: Any) -> None:
        self._connections.add(request)
        super().process_request(request, client_address)

    def shutdown_request(self, request: Any) -> None:
        self._connections.discard(request)
        super().shutdown_request(request)

    def handle_error(self, request: Any, client_address: Any) -> None:
        # A client may hang up. Anything else is a bug in the fake, which must not pass for an injected fault.
        if not isinstance(error := sys.exception(), OSError):
            self.errors.append(error)

    def stop(self) -> None:
        self.shutdown()
        for connection in self._connections.copy():
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    """Speaks HTTP/1.0, so each request has its own connection and no client is left with an open socket."""

    server: _Server

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        form = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode() or url.query
        if url.path.startswith("/c/pay/"):
            self._page(url.path.removeprefix("/c/pay/"), form)
        else:
            self._api(url.path, form)

    def do_POST(self) -> None:
        self.do_GET()

    def _page(self, session_id: str, form: str) -> None:
        fake, is_post = self.server.fake, self.command == "POST"
        try:
            fake.retrieve(SESSION, session_id)
        except Refusal:
            self._send(404, "text/plain", "There is no such page.")
            return
        if is_post and (location := hosted_page.submit(fake, session_id, pays=form == "action=pay")):
            self._send(303, "text/plain", "", Location=location)
        else:
            self._send(200, "text/html", hosted_page.render(fake, session_id, is_declined=is_post))

    def _api(self, path: str, form: str) -> None:
        fake, line = self.server.fake, f"{self.command} {path}"
        endpoint = next((name for name, (route, *_) in ENDPOINTS.items() if re.fullmatch(route, line)), "")
        call = Call(endpoint, path, self.headers["Idempotency-Key"] if self.command == "POST" else None)
        fake.calls.append(call)
        if fake.is_down:
            return
        call.fault = fake._draw_fault(endpoint)
        time.sleep(fake.latency_s)
        if call.fault not in (Fault.TIMEOUT_BEFORE, Fault.DROP_BEFORE):
            for _ in range(2 if call.fault is Fault.DUPLICATE else 1):
                call.status, body = fake._respond(call, self.headers.get("Authorization", ""), form)
        if call.fault in (Fault.TIMEOUT_BEFORE, Fault.TIMEOUT_AFTER):
            self.rfile.read()
        elif call.fault is Fault.GARBAGE_AFTER:
            self._send(200, "text/html", "<html>A proxy got in the way.")
        elif call.fault not in (Fault.DROP_BEFORE, Fault.DROP_AFTER):
            headers = {"Idempotent-Replayed": "true"} if call.is_replayed else {}
            self._send(call.status, "application/json", json.dumps(body), **headers)

    def _send(self, status: int, content_type: str, text: str, **headers: str) -> None:
        body = text.encode()
        self.send_response(status)
        for name, value in {
            "Content-Type": f"{content_type}; charset=utf-8",
            "Content-Length": len(body),
            **headers,
        }.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)

    def date_time_string(self, timestamp: float | None = None) -> str:
        return formatdate(self.server.fake.now(), usegmt=True)

    def log_message(self, *_: Any) -> None:
        pass
