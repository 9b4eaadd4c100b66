"""The queue of a checkout alone, and its refusal of everything that would lose the shop's data."""

import msgspec
import pytest

from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.convert import order_record_to_proto
from order_queue import log_format
from order_queue.claims import Claims
from order_queue.extension import Extension
from order_queue.machine import QueueMachine
from order_queue.queue_commands import Enqueue, InArchive, Resume
from order_queue.replica import QueueReplica
from order_queue.wakeups import Wakeups
from tests.support.fake_consensus import FakeConsensus
from tests.support.formats.recorded_logs import RELEASES, log_of
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import Context
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.domain.shop_identity import ALL_POSITIONS
from utils.pb import order_queue_pb2 as pb
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.rpc.errors import FailedPrecondition
from utils.storage.format_levels import NEWEST_LEVEL
from utils.storage.formats import ForeignFormatError
from utils.wire.convert import queued_order_to_proto
from utils.wire.order_records import record_from_proto

SALES = (words.enqueue(1), words.enqueue(2), words.enqueue(3), words.complete(words.approved(1), words.rejected(2)))


def log_for(machine, *commands):
    return [machine.activation(NEWEST_LEVEL), *map(log_format.encode, commands)]


def replayed(machine, entries):
    for index, entry in enumerate(entries, 1):
        machine.apply(index, entry)
    return machine


def after(machine, *commands):
    return replayed(machine, log_for(machine, *commands))


def snapshot_of(machine, layout):
    return getattr(machine._captured(), f"encode_{layout}")()


def servicers_after(*commands):
    machine = QueueMachine()
    node = FakeConsensus(machine)
    for entry in log_for(machine, *commands):
        node.apply(entry)
    return machine, *Extension().servicers(
        QueueReplica(node, machine, Claims(), Wakeups(), words.BOUNDS, archive=None), None
    )


@pytest.mark.parametrize("layout", ["flat", "paged"])
def test_pending_completed_and_evicted_orders_survive_a_snapshot(layout):
    machine = after(QueueMachine(), *SALES, words.mark_recorded(5), words.evict(5, orders_max=1))
    restored = QueueMachine()
    restored.restore(snapshot_of(machine, layout))
    assert list(restored.contents()) == list(machine.contents())
    assert restored.apply(8, log_format.encode(words.enqueue(1))) == InArchive()
    assert [restored.record(words.order_id(number)).state for number in (2, 3)] == [
        OrderState.REJECTED,
        OrderState.PENDING,
    ]
    assert restored.active_level == NEWEST_LEVEL


@pytest.mark.parametrize(
    ("writer", "reader", "cause"),
    [
        (ShopMachine, QueueMachine, "lacks the folder bookstore/shop"),
        (QueueMachine, ShopMachine, "a program without the shop wrote it"),
    ],
)
class TestTheTwoProgramsRefuseEachOthers:
    """A peer's entries and snapshots reach the state machine in the same way as those on a node's own disk."""

    def test_log_before_its_first_order(self, writer, reader, cause):
        machine = reader()
        with pytest.raises(ForeignFormatError, match=cause):
            replayed(machine, log_for(writer(), *SALES))
        assert machine.snapshot() == reader().snapshot()

    @pytest.mark.parametrize("layout", ["flat", "paged"])
    @pytest.mark.parametrize("commands", [(), SALES], ids=["empty", "with orders"])
    def test_snapshot(self, writer, reader, cause, layout, commands):
        machine = after(reader(), words.enqueue(9))
        before = machine.snapshot()
        with pytest.raises(ForeignFormatError, match=cause):
            machine.restore(snapshot_of(after(writer(), *commands), layout))
        assert machine.snapshot() == before


@pytest.mark.parametrize("release", RELEASES)
def test_the_log_and_the_snapshot_of_every_release_are_refused(release):
    recorded = log_of(release)
    with pytest.raises(ForeignFormatError):
        replayed(QueueMachine(), recorded.entries)
    with pytest.raises(ForeignFormatError):
        QueueMachine().restore(recorded.snapshot)


def test_a_record_with_a_bill_is_never_read_as_the_smaller_type():
    enqueue = Enqueue(words.billed(1), words.fingerprint(1), words.BOUNDS)
    record = after(ShopMachine(), enqueue, words.complete(words.approved(1))).record(words.order_id(1))
    with pytest.raises(msgspec.ValidationError, match="unknown field `bill`"):
        msgspec.msgpack.decode(msgspec.msgpack.encode(record), type=OrderRecord)
    with pytest.raises(FailedPrecondition, match="bill"):
        record_from_proto(order_record_to_proto(record))


def test_a_lost_queue_does_not_continue_as_a_live_shop():
    with pytest.raises(ForeignFormatError, match="the identity of a live shop"):
        QueueMachine().dry_run([log_format.encode(Resume(100_000, "series", ALL_POSITIONS))])


async def test_an_order_that_needs_a_bill_is_refused():
    machine, queue, _ = servicers_after()
    request = pb.EnqueueRequest(order=queued_order_to_proto(words.billed(1)), fingerprint=words.fingerprint(1))
    with pytest.raises(FailedPrecondition, match="nobody would collect a real payment"):
        await queue.Enqueue(request, Context())
    assert machine.queue.pending_count == 0


async def test_the_outcomes_are_listed_in_pages_for_a_participant_that_has_lost_its_disk(monkeypatch):
    monkeypatch.setattr("order_queue.backup.archive_servicer._PAGE", 2)
    _, _, archive = servicers_after(*SALES)
    first = await archive.ListOutcomes(ListOrdersRequest(), Context())
    last = await archive.ListOutcomes(ListOrdersRequest(after=first.next), Context())
    states = [record_from_proto(record).state for record in (*first.orders, *last.orders)]
    assert (states, last.next) == ([OrderState.APPROVED, OrderState.REJECTED, OrderState.PENDING], 0)
