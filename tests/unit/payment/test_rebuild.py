"""The payment service loses its journal, and rebuilds it from the real queue and decision log."""

import asyncio
import shutil
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from bookstore.shop.extensions.order_queue.archive_servicer import ShopArchiveServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.billing.bill_events import Received
from bookstore.shop.rules.changes.money import FinishRefund
from order_executor.commits import list_commits
from order_queue.queue_commands import Bounds
from payment import rebuild
from payment.journal_format import open_journal
from payment.rebuild import Rebuild, mark_if_new
from payment.servicer import PaymentServicer
from tests.support.order_queue import words
from tests.support.order_queue.harness import Context, Harness
from tests.support.payment.local_payment import GATEWAY, LocalPayment, Stub
from tests.support.waiting import eventually_async
from tests.support.wording import Containing
from utils.domain.order import PaymentMethod, QueuedOrder
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.pb.payment_pb2 import ListCapturesRequest
from utils.pb.witness_pb2 import GetMarksRequest
from utils.rpc.errors import Unavailable
from utils.runtime.tasks import background
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog, PublishFinished, RecordDecision, RecordFinished
from utils.two_phase_commit.messages import Attempt, Compensation, Decision, Transaction, VoteKind
from utils.two_phase_commit.watermark import Watermark


class World:
    """Plays the coordinator by hand, so that the disk can be lost between any two steps."""

    def __init__(self) -> None:
        self.queue, self.decisions, self.payment = Harness(), DecisionLog(), LocalPayment()
        self.status = SimpleNamespace(epoch=3)
        self.archive = Stub(ShopArchiveServicer(ShopReplica(*self.queue.shared, archive=None)))
        self.failures = self.listings = 0
        self._transactions: dict[int, Transaction] = {}

    async def record(self, commands: Sequence[Command], *, epoch: int) -> None:
        assert commands == [PublishFinished(0)], "listing changes no decision"

    async def ListCommits(self, request: Any, timeout: float) -> Any:
        self.listings += 1
        if self.failures:
            self.failures -= 1
            raise Unavailable("the executors have no leader")
        return await list_commits(self.archive, self, request.after)

    async def lose_disk(self) -> None:
        await self.payment.participant.close()
        self.payment = LocalPayment()

    async def rebuild(self) -> None:
        await Rebuild(self.payment.participant, self.payment.payments, GATEWAY).run(self)

    async def prepare(self, number: int, order: QueuedOrder | None = None) -> VoteKind:
        order = order or words.order(number)
        self.queue.commit(replace(words.enqueue(number, bounds=Bounds(999, 999)), order=order, delivery=b"sealed"))
        attempt, position = Attempt(order.order_id, 3, 2), self.queue.machine.record(order.order_id).position
        self._transactions[number] = Transaction(attempt, position, order.items, order.amount_cents, order.instrument)
        return (await self.payment.participant.prepare([self._transactions[number]], Watermark()))[0].kind

    def decide(self, number: int, *, commit: bool = True) -> None:
        of = self._transactions[number]
        self.decisions.record(RecordDecision(OrderDecision(of.attempt, of.position, commit)))

    async def deliver(self, number: int) -> str:
        """Returns the confirmation code, or "" if the payment service cannot commit."""
        of = self._transactions[number]
        return (await self.payment.participant.decide([Decision(of.attempt, True, of.position)]))[0].confirmation_code

    async def sell(self, number: int, order: QueuedOrder | None = None) -> None:
        await self.prepare(number, order)
        self.decide(number)
        self.queue.commit(words.complete(words.approved(number, code=await self.deliver(number))))
        self.decisions.record(RecordFinished(words.order_id(number)))

    async def refund(self, number: int) -> str:
        of = self._transactions[number]
        compensation = Compensation(of.attempt.order_id, of.position, of.items, of.amount_cents)
        return (await self.payment.participant.compensate(compensation)).refund_code

    async def captures(self) -> list[Any]:
        return list((await self.payment.servicer.ListCaptures(ListCapturesRequest(), Context())).captures)


@pytest.fixture
async def world(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[World]:
    monkeypatch.setattr(rebuild, "_PAUSE_S_MAX", 0.001)
    made = World()
    yield made
    await made.payment.participant.close()


async def test_all_captures_and_refunds_come_back_and_old_orders_can_be_refunded(world: World) -> None:
    for number in range(1, 131):
        await world.sell(number)
    world.queue.commit(replace(words.request_refund(7), bounds=Bounds(999, 999)))
    world.queue.commit(words.change(words.order_id(7), FinishRefund(await world.refund(7))))
    await world.sell(200, words.billed(200, PaymentMethod.PREPAYMENT))
    await world.prepare(201)
    world.decide(201, commit=False)
    world.decisions.record(PublishFinished(100))
    before = await world.captures()
    await world.lose_disk()
    world.failures = 3
    with capture_logs() as logs:
        await world.rebuild()
    assert await world.captures() == before
    assert [entry["event"] for entry in logs if entry["log_level"] == "error"] == [
        Containing("alarm", "journal was lost")
    ]
    assert (await world.refund(1)).startswith("REF-")
    assert await world.refund(7) == before[6].refund_code
    # A deposed leader cannot charge an order again, whether or not the decision log still has it.
    assert (await world.prepare(1), await world.prepare(130)) == (VoteKind.REFUSED, VoteKind.ALREADY_COMMITTED)


@pytest.mark.parametrize("order", [words.order(1), words.billed(1)], ids=["simulated", "with a bill"])
async def test_a_vote_from_the_lost_journal_can_still_be_committed(world: World, order: QueuedOrder) -> None:
    await world.prepare(1, order)
    await world.lose_disk()
    rebuilding = asyncio.create_task(world.rebuild())
    await eventually_async(lambda: world.listings > 2, "the undecided order is read again")
    assert not await world.deliver(1)
    world.decide(1)
    await rebuilding
    assert await world.deliver(1) == GATEWAY.confirmation_code(Attempt(order.order_id, 3, 2))
    assert len(await world.captures()) == order.instrument.method.is_simulated


async def test_a_journal_that_lacks_a_capture_is_rebuilt_although_it_is_not_new(world: World, tmp_path: Path) -> None:
    await world.sell(1)
    await world.lose_disk()
    await world.sell(2)
    payment, is_behind = world.payment, asyncio.Event()
    witness = PaymentServicer(payment.participant, payment.payments, start_rebuild=is_behind.set)
    await witness.GetMarks(GetMarksRequest(captured_ids=[words.order_id(2)]), Context())
    assert not is_behind.is_set()
    rebuilder, marker = Rebuild(payment.participant, payment.payments, GATEWAY), tmp_path / "rebuilding"
    with mock.patch.object(rebuild, "CoordinatorServiceStub", return_value=world):
        rebuilding = asyncio.create_task(rebuilder.keep_complete(marker, ["127.0.0.1:1"], is_behind))
        await witness.GetMarks(GetMarksRequest(captured_ids=[words.order_id(1)]), Context())
        await eventually_async(lambda: world.listings and not marker.exists(), "the journal is complete")
        rebuilding.cancel()
    assert len(await world.captures()) == 2


@pytest.mark.parametrize("first_lost", ["vote", "commit", "refund"])
async def test_a_start_restores_what_a_flipped_bit_in_the_write_ahead_log_has_dropped(
    world: World, tmp_path: Path, first_lost: str
) -> None:
    path, write_ahead_log = tmp_path / "before/payment.sqlite", tmp_path / "before/payment.sqlite-wal"
    await world.payment.participant.close()
    world.payment = LocalPayment(path)
    await world.prepare(1)
    ends = {"vote": write_ahead_log.stat().st_size}
    world.decide(1)
    world.queue.commit(words.complete(words.approved(1, code=await world.deliver(1))))
    ends["commit"] = write_ahead_log.stat().st_size
    world.queue.commit(words.request_refund(1))
    world.queue.commit(words.change(words.order_id(1), FinishRefund(await world.refund(1))))
    ends["refund"] = write_ahead_log.stat().st_size
    captures = await world.captures()
    # The copy is what a crash leaves. SQLite takes the damage for a torn write, and drops the log from there on.
    crashed = shutil.copytree(path.parent, tmp_path / "after")
    content = bytearray(write_ahead_log.read_bytes())
    content[ends[first_lost] - 1] ^= 1
    (crashed / write_ahead_log.name).write_bytes(content)
    await world.payment.participant.close()

    marker = mark_if_new(crashed / path.name)
    world.payment = LocalPayment(crashed / path.name)
    assert await world.captures() != captures
    rebuilder = Rebuild(world.payment.participant, world.payment.payments, GATEWAY)
    with mock.patch.object(rebuild, "CoordinatorServiceStub", return_value=world):
        async with background(rebuilder.keep_complete(marker, ["127.0.0.1:1"], asyncio.Event())):
            await eventually_async(rebuilder.problem, "`status` reports the loss")
    assert await world.captures() == captures
    assert await world.payment.participant.in_doubt() == []


async def test_a_refund_from_the_lost_journal_keeps_its_code(world: World) -> None:
    await world.sell(1)
    world.queue.commit(words.request_refund(1))
    code = await world.refund(1)
    await world.lose_disk()
    rebuilding = asyncio.create_task(world.rebuild())
    with capture_logs() as logs:
        await eventually_async(lambda: world.listings > 2, "the unfinished refund is read again")
    assert [entry["orders"] for entry in logs if entry["event"].startswith("the rebuild waits")] == [1]
    world.queue.commit(words.change(words.order_id(1), FinishRefund(code)))
    await rebuilding
    assert [capture.refund_code for capture in await world.captures()] == [code]


async def test_the_rebuild_does_not_wait_for_the_refund_of_a_bill(world: World) -> None:
    await world.sell(1, words.billed(1, PaymentMethod.PREPAYMENT))
    world.queue.commit(words.on_bill(words.order_id(1), Received(2_999), 1))
    world.queue.commit(words.request_refund(1))
    (record,) = (await world.archive.ListOutcomes(ListOrdersRequest(), timeout=5)).orders
    assert (record.HasField("refund"), record.refund.refund_code) == (True, "")
    await world.lose_disk()
    await asyncio.wait_for(world.rebuild(), 5)
    assert world.listings == 1


async def test_the_rebuild_waits_for_lost_order_records_but_restores_the_others(world: World) -> None:
    await world.sell(1)
    world.queue.evict(1)
    await world.sell(2)
    await world.lose_disk()
    postgres, keeper = AsyncMock(**{"page.return_value": []}), AsyncMock(missing=1)
    world.archive = Stub(ShopArchiveServicer(ShopReplica(*world.queue.shared, archive=postgres, keeper=keeper)))
    rebuilding = asyncio.create_task(world.rebuild())
    await eventually_async(lambda: rebuilding.done() or world.listings > 2, "the orders have been read")
    assert not rebuilding.done()
    assert [capture.order_id for capture in await world.captures()] == [words.order_id(2)]
    postgres.page.return_value, keeper.missing = [world.queue.archive.records[words.order_id(1)]], 0
    await rebuilding
    assert (await world.refund(1)).startswith("REF-")


async def test_an_intact_journal_is_left_alone(world: World) -> None:
    await world.sell(1)
    await world.prepare(2)
    world.decide(2)
    with capture_logs() as logs:
        await world.rebuild()
    assert [(entry["event"], entry["restored"]) for entry in logs] == [("the journal is complete", 0)]
    assert len(await world.captures()) == 1


async def test_the_executors_get_no_addresses(world: World) -> None:
    await world.sell(1)
    (record,) = (await world.archive.ListOutcomes(ListOrdersRequest(), timeout=5)).orders
    assert record.delivery == b""


def test_only_a_new_journal_is_marked_and_the_mark_survives_a_restart(tmp_path: Path) -> None:
    path = tmp_path / "data" / "payment.sqlite"
    marker = mark_if_new(path)
    open_journal(path).close()
    assert mark_if_new(path).exists()
    marker.unlink()
    assert not mark_if_new(path).exists()


async def test_a_missing_capture_marks_the_journal_although_the_start_still_compares_it(
    world: World, tmp_path: Path
) -> None:
    """Backups and the audit wait while the marker exists."""
    await world.prepare(1)
    payment, is_behind, marker = world.payment, asyncio.Event(), tmp_path / "rebuilding"
    rebuilder = Rebuild(payment.participant, payment.payments, GATEWAY)
    with mock.patch.object(rebuild, "CoordinatorServiceStub", return_value=world):
        async with background(rebuilder.keep_complete(marker, ["127.0.0.1:1"], is_behind)):
            await eventually_async(lambda: world.listings, "the comparison waits for the undecided order")
            is_behind.set()
            await eventually_async(marker.exists, "the journal is marked")
            world.decide(1)
            await eventually_async(lambda: not marker.exists(), "the journal is complete")
