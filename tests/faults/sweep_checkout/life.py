"""One checkout meets a bug among others. Then the bug is fixed, and the client repeats its request."""

import contextlib
import enum
import secrets
import threading
import time
from concurrent.futures import Future, wait
from typing import Any, Final, NamedTuple

import msgspec
import pytest

from orchestrator.identity import Identities
from orchestrator.status.order_lookup import CheckoutLimits
from tests.faults.sweep.bugs import Bug, Kind
from tests.faults.sweep.trace import Trace
from tests.faults.sweep_checkout.subject import OWN_BOOK, Subject
from tests.faults.sweep_checkout.world import SECRET, World
from tests.support.orchestrator.cluster import Cluster
from utils.api.sample_order import order_body
from utils.domain.order_result import OrderState
from utils.observe import bugs
from utils.storage.sealing import CannotOpenError, Sealer

_APPROVED: Final = "Order Approved"
_COMPANIONS: Final = 2
_RESPONSE_S_MAX: Final = 15.0
# A bug in work that no response waits for is reported within this time.
_REPORT_S_MAX: Final = 0.1
# These fields differ between two correct orders, so only their types are compared.
_VARYING: Final = (
    "orderId", "order_id", "orderNumber", "orderPath", "accepted_at_ms", "clock", "riskScore", "risk_score",
)  # fmt: skip


class Failure(enum.StrEnum):
    OTHERS_BLOCKED = "others blocked"
    REJECTED = "rejected or refused"
    UNTRUTHFUL = "response untruthful"
    STATUS_SILENT = "status silent"
    NOT_HEALED = "not healed"
    WRONG_RESULT = "wrong result"
    # This means that the case has shown nothing.
    NOT_REACHED = "bug not reached"


class _Response(NamedTuple):
    # This is 0 if the request has hung, or has raised an exception.
    status: int
    body: dict[str, Any]

    @property
    def is_approval(self) -> bool:
        return self.body.get("status") == _APPROVED


class Life:
    """Plays one checkout after another. Each is compared with a first one, which has no bug."""

    def __init__(self) -> None:
        self._patch = patch = pytest.MonkeyPatch()
        # This leaves no time to retry a verification. A retry would hide the harm to another order, and take 16 s.
        patch.setattr("orchestrator.checkout.CALL_TIMEOUT_S", CheckoutLimits.accept_s)
        # A busy machine must not decide which functions run, or cost an order its suggestions.
        patch.setattr("orchestrator.clients.verification_cleanup.FORGET_AFTER_S", _RESPONSE_S_MAX)
        patch.setattr("orchestrator.status.recent_orders.AVAILABLE_S", -1)
        patch.setattr("orchestrator.verification.SUGGESTIONS_S", 3.0)
        self._cluster = Cluster()
        self._world = World(self._cluster)
        self._expected: dict[str, Any] = {}
        failures = self.meet_bug(Trace())
        assert not failures, f"the checkout fails without a bug: {failures}"

    def meet_bug(self, observer: Bug | Trace) -> dict[Failure, str]:
        """Returns each failure, with its evidence."""
        self._key = secrets.token_hex(16)
        self._subject = Subject(Identities(SECRET).order_id(self._key), self._cluster._runtime._thread)
        self._cluster.reset()
        self._world.forget_orders()
        bugs._last_seen.clear()
        observer.subject = self._subject
        try:
            return self._judge(*self._order_among_others(), observer)
        finally:
            observer.subject = None

    def repeat(self) -> dict[Failure, str]:
        """Sends the latest subject's request again."""
        self._world.forget_orders()
        return self._judge_repetition(_response_of(self._post(self._key, OWN_BOOK)))

    def restart(self) -> None:
        """The queue keeps its orders."""
        self._world.close()
        self._world = World(self._cluster)

    def close(self) -> None:
        self._world.close()
        self._cluster.close()
        self._patch.undo()

    def _order_among_others(self) -> tuple[_Response, list[_Response]]:
        """The subject shares its group with some orders. A later one carries its final clock to the services."""
        with contextlib.ExitStack() as idle:
            # A group leaves once it has half of the checkouts in progress.
            for number in range(1 + _COMPANIONS):
                idle.enter_context(self._world.groups.in_progress(f"idle {number}"))
            companions = [self._post(secrets.token_hex(16), "Book A") for _ in range(_COMPANIONS)]
            response = _response_of(self._post(self._key, OWN_BOOK))
        others = list(map(_response_of, companions))
        return response, [*others, _response_of(self._post(secrets.token_hex(16), "Book B"))]

    def _judge(self, response: _Response, others: list[_Response], observer: Bug | Trace) -> dict[Failure, str]:
        failures = {}
        if failed := [other for other in others if not other.is_approval]:
            failures[Failure.OTHERS_BLOCKED] = str(failed[0])
        record = self._cluster.records.get(self._subject.order_id)
        if 400 <= response.status < 500 or (record and record.state is OrderState.REJECTED):
            failures[Failure.REJECTED] = str(response)
        elif not _is_truthful(response, self._subject.order_id if record else None):
            failures[Failure.UNTRUTHFUL] = str(response)
        is_correct = response.is_approval and not self._differences(response)
        has_raised = isinstance(observer, Bug) and observer.has_struck and observer.kind is Kind.RAISE
        if (has_raised or not is_correct) and not _is_bug_listed():
            failures[Failure.STATUS_SILENT] = f"{self._differences(response) if response.is_approval else response}"
        return failures

    def _judge_repetition(self, response: _Response) -> dict[Failure, str]:
        orders = [record.order for record in self._cluster.records.values() if record.order]
        own = [order for order in orders if order.items[0].book_key == OWN_BOOK]
        if not response.is_approval or len(own) != 1:
            return {Failure.NOT_HEALED: f"{len(own)} orders, {response}"}
        # Suggestions are optional, and the first request's are stored.
        if differences := self._differences(response, ignored=("suggestedBooks", "suggested_books")):
            return {Failure.WRONG_RESULT: differences}
        return {}

    def _differences(self, response: _Response, ignored: tuple[str, ...] = ()) -> str:
        """Compares the response and the stored order with those of a checkout without a bug."""
        order_id = self._subject.order_id
        record = self._cluster.records.get(order_id)
        if record is None or record.order is None or response.body.get("orderId") != order_id:
            return "the queue lacks the order"
        found = response.body | msgspec.structs.asdict(record.order)
        with contextlib.suppress(CannotOpenError):
            found["delivery"] = Sealer([SECRET]).open(record.delivery, order_id)
        for varying in _VARYING:
            found[varying] = type(found.get(varying))
        self._expected = self._expected or found
        names = (found.keys() | self._expected.keys()).difference(ignored)
        return ", ".join(f"{name}={found.get(name)!r}" for name in names if found.get(name) != self._expected.get(name))

    def _post(self, key: str, book: str) -> Future[_Response]:
        response: Future[_Response] = Future()
        body = order_body((book, 2))

        def post() -> None:
            try:
                reply = self._world.app.test_client().post("/checkout", json=body, headers={"Idempotency-Key": key})
                content = reply.get_json(silent=True)
                response.set_result(_Response(reply.status_code, content if isinstance(content, dict) else {}))
            except Exception as error:  # noqa: BLE001 the server would respond with a bare 500
                response.set_result(_Response(0, {"raised": repr(error)}))

        # A request that hangs must not keep the sweep from ending.
        thread = threading.Thread(target=post, daemon=True)
        if book == OWN_BOOK:
            self._subject.thread = thread
        thread.start()
        return response


def _response_of(request: Future[_Response]) -> _Response:
    return request.result() if wait([request], _RESPONSE_S_MAX).done else _Response(0, {"hangs": True})


def _is_truthful(response: _Response, queued_id: str | None) -> bool:
    """`queued_id` is the id of the order, if the queue has it."""
    if response.is_approval:
        return response.status == 200 and response.body.get("orderId") == queued_id
    error = response.body.get("error")
    if response.status < 500 or not isinstance(error, dict):
        return False
    is_open = error["code"] in ("order_unconfirmed", "order_pending")
    return queued_id is None or (is_open and response.body.get("orderId") == queued_id)


def _is_bug_listed() -> bool:
    deadline = time.monotonic() + _REPORT_S_MAX
    while not bugs.problems() and time.monotonic() < deadline:
        time.sleep(0.01)
    return bool(bugs.problems())
