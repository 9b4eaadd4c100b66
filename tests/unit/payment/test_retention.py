"""A payment cluster keeps only its latest payments."""

import contextlib
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from payment import level_follower
from payment.commits import Commit, Commits
from payment.payment_machine import Decide, LimitPayments, PaymentMachine, RefundPayment, RestorePayments
from payment.replicated_payments import ReplicatedPayments
from payment.retention import PAYMENTS_MAX
from payment.servicer import PaymentServicer
from tests.support.payment.local_payment import GATEWAY
from tests.support.two_phase_commit.builders import attempt, commit, order_id, transaction
from tests.unit.payment.machine_commands import SIMULATED, apply, prepare
from utils.pb.upgrade_pb2 import GetActiveLevelResponse
from utils.pb.witness_pb2 import GetMarksRequest
from utils.rpc.errors import FailedPrecondition, Unavailable
from utils.two_phase_commit.messages import Compensation, VoteKind
from utils.two_phase_commit.watermark import Watermark


class Leader:
    """A node whose commands commit immediately. An order's number is also its position."""

    def __init__(self) -> None:
        self.machine = PaymentMachine()
        node = SimpleNamespace(status=SimpleNamespace(ready=True), propose=self._propose, read_barrier=AsyncMock())
        self.participant = ReplicatedPayments(node, self.machine, GATEWAY)

    async def _propose(self, command: bytes, *, timeout_s: float) -> Any:
        return self.machine.apply(1, command)

    def limit(self, payments_max: int) -> None:
        apply(self.machine, LimitPayments(payments_max))

    def sell(self, first: int, last: int) -> None:
        for order in range(first, last + 1):
            prepare(self.machine, order, SIMULATED, finished_below=order)
            apply(self.machine, Decide((commit(attempt(order=order), order),)))

    def kept(self) -> list[int]:
        return [order for order in range(1, 700) if self.participant.payments.get(order_id(order))]

    async def refund(self, order: int) -> str:
        compensation = Compensation(order_id(order), order, (), SIMULATED.amount_cents)
        return (await self.participant.compensate(compensation)).refund_code


@pytest.fixture
def leader() -> Iterator[Leader]:
    made = Leader()
    with contextlib.closing(made.machine.journal):
        yield made


def test_the_oldest_payments_are_evicted_and_not_charged_again_but_a_hold_stays(leader: Leader) -> None:
    leader.limit(3)
    prepare(leader.machine, 1, SIMULATED)
    leader.sell(2, 5)
    leader.machine.restore(leader.machine.snapshot())
    leader.sell(6, 9)
    assert leader.kept() == [1, 8, 9]
    assert leader.machine.retention.evicted_below == 8
    assert prepare(leader.machine, 2, SIMULATED) is VoteKind.REFUSED


async def test_an_evicted_payment_is_refunded_but_a_missing_one_is_not(leader: Leader) -> None:
    leader.limit(2)
    leader.sell(1, 3)
    assert await leader.refund(1) == await leader.refund(1) != ""
    assert isinstance(apply(leader.machine, RefundPayment(order_id(9), 700, position=2)), FailedPrecondition)


async def test_a_retried_refund_of_the_oldest_payment_keeps_its_code(leader: Leader) -> None:
    leader.limit(3)
    leader.sell(1, 3)
    code = await leader.refund(1)
    leader.sell(4, 4)
    assert await leader.refund(1) == code


async def test_a_large_old_journal_opens_whole_and_shrinks_gradually(leader: Leader) -> None:
    leader.sell(1, 300)
    size = len(leader.machine.journal.database.serialize())
    leader.limit(10)
    leader.sell(301, 301)
    assert len(leader.kept()) == 299
    assert await leader.refund(1)
    leader.sell(302, 600)
    assert leader.kept() == list(range(591, 601))
    assert len(leader.machine.journal.database.serialize()) < size / 2


def test_a_rebuild_keeps_the_latest_payments_and_takes_no_eviction_for_a_loss(leader: Leader) -> None:
    leader.limit(2)
    commits = [Commit(attempt(0, epoch=0, order=order), order, SIMULATED, "PAY") for order in range(1, 6)]
    pages = [RestorePayments(Commits((one,), finished=6)) for one in commits]
    assert sum(apply(leader.machine, page) for page in pages) == 5
    assert sum(apply(leader.machine, page) for page in pages) == 0
    assert leader.kept() == [4, 5]


async def test_a_witness_that_keeps_asking_for_an_evicted_payment_causes_one_rebuild(leader: Leader) -> None:
    leader.limit(2)
    leader.sell(1, 3)
    start_rebuild = Mock()
    witness = PaymentServicer(leader.participant, leader.participant.payments, start_rebuild=start_rebuild)
    for order, rebuilds in ((1, 1), (1, 1), (3, 1), (9, 2)):
        await witness.GetMarks(GetMarksRequest(captured_ids=[order_id(order)]), None)
        assert start_rebuild.call_count == rebuilds


async def test_the_limit_waits_for_its_format_level(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    responses = [Unavailable("down"), *(GetActiveLevelResponse(active_level=level) for level in (15, 17)), EOFError()]
    limits = []

    async def ask(request: object, timeout: float) -> GetActiveLevelResponse:
        limits.append(leader.machine.retention.payments_max)
        if isinstance(response := responses.pop(0), Exception):
            raise response
        return response

    monkeypatch.setattr(level_follower, "UpgradeRelayServiceStub", lambda _: SimpleNamespace(GetActiveLevel=ask))
    monkeypatch.setattr(level_follower, "POLL_S", 0)
    monkeypatch.setattr(level_follower, "_RETRY_S", 0)
    await leader.participant.prepare([transaction(attempt())], Watermark())
    with pytest.raises(EOFError):
        await leader.participant.follow_level(Mock())
    assert limits == [0, 0, 0, PAYMENTS_MAX]
