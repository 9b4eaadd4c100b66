"""The back office and `orders` say what a pending order waits for, and end that wait.

The executors are a script here. tests/faults/system/test_failing_orders.py has the real ones.
"""

import contextlib
from typing import Any

import pytest

from tests.support.back_office.local_office import LocalOffice
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import MemoryQueue
from tests.support.wording import Containing
from tests.unit.back_office.order_pages import opened, press
from utils.clocks.history import ORDER_EXECUTOR, WAIVED, append_event
from utils.clocks.vector_clock import VectorClock
from utils.domain.order_result import OrderResult
from utils.domain.reasons import CANCELLED
from utils.pb import stuck_order_pb2 as pb
from utils.rpc.errors import Unavailable

FAILURE = 'The step "SendPrepare to payment" fails: payment raised KeyError at payment/payments.py:82.'


class Executors:
    """Hold one pending order, which is undecided unless `has_lost_vote` is set."""

    def __init__(self, queue: MemoryQueue) -> None:
        self._queue = queue
        queue.commit(words.enqueue(1))
        (record,) = queue.records.values()
        self.order_id, self.number = record.order_id, record.number
        self.has_lost_vote = False
        self.is_down = False

    async def ListWaits(self, request: pb.ListWaitsRequest, timeout: float) -> pb.ListWaitsResponse:
        if self.is_down:
            raise Unavailable("no leader")
        if self._queue.machine.queue.pending_record(self.order_id) is None:
            return pb.ListWaitsResponse()
        if self.has_lost_vote:
            wait = pb.Wait(order_id=self.order_id, text="It is committed.", is_decided=True, waivable=["loyalty"])
        else:
            wait = pb.Wait(order_id=self.order_id, text=FAILURE)
        return pb.ListWaitsResponse(waits=[wait])

    async def RejectOrder(self, request: pb.RejectOrderRequest, timeout: float) -> pb.RejectOrderResponse:
        if not self.has_lost_vote:
            self._queue.execute(self.order_id, CANCELLED)
        return pb.RejectOrderResponse(is_committed=self.has_lost_vote)

    async def WaiveAcknowledgement(self, request: pb.WaiveRequest, timeout: float) -> pb.WaiveResponse:
        history = append_event((), ORDER_EXECUTOR, f"{request.operator}{WAIVED}{request.participant}", VectorClock())
        self._queue.commit(words.complete(OrderResult(self.order_id, 1, True, "OK-1", history=history)))
        return pb.WaiveResponse()


@pytest.fixture
def executors(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> Executors:
    queue = office.queue.harness
    executors: Any = Executors(queue)
    monkeypatch.setattr(queue.pending_servicer, "_executors", lambda: contextlib.nullcontext(executors))
    return executors


def test_the_list_and_the_page_say_what_an_order_waits_for(office: LocalOffice, executors: Executors) -> None:
    assert FAILURE in office.queue.output("list", "--state", "pending")
    assert FAILURE in office.queue.output("show", executors.number)
    assert FAILURE in opened(office, executors.number).text
    executors.is_down = True
    assert office.queue.output("list", "--state", "pending") == Containing("unknown", "executors did not respond")


def test_the_command_cancels_an_undecided_order_and_can_be_repeated(office: LocalOffice, executors: Executors) -> None:
    for _ in range(2):
        assert office.queue.output("cancel", executors.number) == Containing("is cancelled", "Nothing was charged")


def test_the_page_cancels_an_undecided_order(office: LocalOffice, executors: Executors) -> None:
    page = press(office, executors.number, "Cancel order")
    assert f"Cancelled order {executors.number}" in page.text
    assert page.text == Containing("was rejected", CANCELLED.message)


def test_a_committed_order_cannot_be_cancelled(office: LocalOffice, executors: Executors) -> None:
    executors.has_lost_vote = True
    assert "already committed" in office.queue.run("cancel", executors.number)[1]
    assert "Cancel order" not in opened(office, executors.number).text


def test_a_waiver_needs_a_lost_vote_and_a_confirmation_and_stays_in_the_history(
    office: LocalOffice, executors: Executors
) -> None:
    number = executors.number
    waive = ("waive", number, "loyalty", "--operator", "ada")
    assert "does not wait for a lost vote of loyalty" in office.queue.run(*waive, "--confirm", number)[1]
    executors.has_lost_vote = True
    assert f"--confirm {number}" in office.queue.run(*waive)[1]
    for _ in range(2):
        assert "is approved" in office.queue.output(*waive, "--confirm", number)
    assert "ada waived the acknowledgement of loyalty" in office.queue.output("show", number)
    assert "ada waived the acknowledgement of loyalty" in opened(office, number).text


def test_the_page_asks_for_the_number_before_a_waiver(office: LocalOffice, executors: Executors) -> None:
    executors.has_lost_vote = True
    question = press(office, executors.number, "Complete it without loyalty")
    assert "loyalty has not committed its part" in question.text
    (button,) = (text for form in question.forms if "confirm" in form.fields for text in form.buttons)
    assert "no longer waits for loyalty" in office.submit(question, button, confirm=executors.number).text
