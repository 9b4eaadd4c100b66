"""Listing orders, marking them as shipped, and erasing personal data, in the state machine and the service."""

from collections.abc import Sequence
from typing import Any

import msgspec
import psycopg
import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import log_format
from bookstore.shop.extensions.order_queue.fulfilment import fulfilment_servicer
from bookstore.shop.extensions.order_queue.fulfilment.eraser import Eraser
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.changes.fulfilment import Ship, Unship
from bookstore.shop.rules.changes.personal_data import Erase, EraseAll
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.record.order_states import Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.queue_commands import Bounds, Enqueue
from tests.support.order_queue import words
from tests.support.order_queue.harness import FakeArchive, Harness
from utils.identity.permissions import BACK_OFFICE, OPERATOR, ORCHESTRATOR, ORDER_QUEUE, SERVICES, may_call
from utils.identity.spiffe import Identity
from utils.pb import customer_pb2, fulfilment_pb2 as pb, order_queue_pb2
from utils.raft.errors import OutcomeUnknownError
from utils.rpc.errors import FailedPrecondition, InvalidArgument, NotFound, NotLeader, ResourceExhausted, Unavailable

SEALED = b"a sealed address"


def enqueue(number: int) -> Enqueue:
    return Enqueue(words.order(number), words.fingerprint(1), words.BOUNDS, delivery=SEALED)


class Archive(FakeArchive):
    async def find(self, wanted: RecordFilter, count: int) -> list[ShopRecord]:
        if self.failure is not None:
            raise self.failure
        found = sorted(filter(wanted.includes, self.records.values()), key=lambda record: record.position)
        return found[:count]

    async def erasable(self, age_s: float, count: int, test_below: int = 0) -> list[str]:
        due = (it for it in self.records.values() if not it.allows(Transition.HAND_OVER))
        return [it.order_id for it in due if not it.is_erased or it.order.discount_code][:count]


class Fulfilment(Harness):
    """A queue in which the orders with the given numbers are approved."""

    def __init__(self, *approved: int, bounds: Bounds = words.BOUNDS) -> None:
        super().__init__(bounds, Archive())
        self.commit(*map(enqueue, approved), words.complete(*map(words.approved, approved)))

    async def list(self, **wanted: Any) -> list[int]:
        """Reads all pages, and returns the numbers of the listed orders."""
        found: list[int] = []
        while True:
            page = await self.call("ListOrders", pb.ListOrdersRequest(**wanted))
            found += [words.number_of(record.order_id) for record in page.orders]
            if not page.next:
                return found
            wanted["after"] = page.next

    async def send(self, number: int, packing_list: str = "monday", operator: str = "ada") -> Any:
        return await self.change_order(words.order_id(number), Ship(packing_list), operator)

    async def unsend(self, number: int, packing_list: str = "") -> Any:
        return await self.change_order(words.order_id(number), Unship(packing_list))

    async def erase(self, number: int) -> Any:
        return await self.change_order(words.order_id(number), Erase())

    def kept(self, number: int) -> ShopRecord:
        record = self.machine.record(words.order_id(number))
        assert record is not None
        return record


async def test_many_orders_are_read_from_memory_and_only_evicted_ones_from_postgres() -> None:
    async def get(*numbers: int) -> list[tuple[int, bytes]]:
        response = await queue.call("GetOrders", pb.GetOrdersRequest(order_ids=map(words.order_id, numbers)))
        return [(words.number_of(record.order_id), record.delivery) for record in response.orders]

    queue = Fulfilment(1)
    await queue.send(1)
    queue.archive.records[words.order_id(1)] = queue.kept(1)
    queue.commit(words.mark_recorded(queue.kept(1).changed_index), words.evict(queue.kept(1).changed_index), enqueue(2))
    assert await get(2, 9, 1) == [(2, SEALED), (1, SEALED)]
    queue.archive.failure = psycopg.OperationalError("down")
    assert await get(2) == [(2, SEALED)]
    with pytest.raises(Unavailable):
        await get(2, 1)
    with pytest.raises(InvalidArgument, match="at most 100"):
        await get(*range(101))
    queue.lose_leadership()
    with pytest.raises(NotLeader):
        await get(2)


async def test_the_first_of_two_concurrent_packers_gets_the_order() -> None:
    queue = Fulfilment(1)
    assert (await queue.send(1, "monday", "ada")).sent.packing_list == "monday"
    again = await queue.send(1, "other", "bob")
    assert (again.sent.packing_list, again.sent.operator) == ("monday", "ada")
    assert await queue.list(lists=["to-send"]) == await queue.list(packing_list="other") == []
    assert await queue.list(packing_list="monday") == [1]


async def test_a_mark_whose_response_was_lost_can_be_retried() -> None:
    queue = Fulfilment(1)
    queue.consensus.failures = [OutcomeUnknownError("lost")]
    with pytest.raises(Unavailable):
        await queue.send(1)
    assert (await queue.send(1)).sent.packing_list == "monday"


async def test_an_order_that_is_marked_as_not_shipped_is_packed_again() -> None:
    queue = Fulfilment(1)
    await queue.send(1, "monday")
    sent_index = queue.kept(1).changed_index
    assert not (await queue.unsend(1)).HasField("sent")
    # `changed_index` must increase, or PostgreSQL would ignore the update.
    assert queue.kept(1).changed_index > sent_index
    assert await queue.list(packing_list="monday") == []
    assert await queue.list(lists=["to-send"]) == [1]
    assert await queue.unsend(1) == await queue.unsend(1)
    assert (await queue.send(1, "tuesday")).sent.packing_list == "tuesday"
    assert (await queue.unsend(1, "monday")).sent.packing_list == "tuesday"
    assert not (await queue.unsend(1, "tuesday")).HasField("sent")


async def test_an_order_that_cannot_be_shipped_again_stays_marked_as_shipped() -> None:
    queue = Fulfilment(1, 2)
    for number in (1, 2):
        await queue.send(number)
    await queue.erase(1)
    queue.commit(words.request_refund(2), enqueue(3))
    for number in (1, 2, 3):
        with pytest.raises(FailedPrecondition, match="cannot be sent again"):
            await queue.unsend(number)
    with pytest.raises(NotFound):
        await queue.unsend(9)


async def test_only_approved_unrefunded_orders_with_an_address_are_shipped() -> None:
    queue = Fulfilment(1)
    queue.commit(enqueue(2), enqueue(3), words.complete(words.rejected(3)))
    queue.commit(words.enqueue(4), words.complete(words.approved(4)), words.request_refund(1))
    for number, state in ((1, "refunded"), (2, "pending"), (3, "rejected"), (4, "approved")):
        with pytest.raises(FailedPrecondition, match=rf"need not be sent \({state}\)"):
            await queue.send(number)
    with pytest.raises(NotFound):
        await queue.send(9)
    with pytest.raises(InvalidArgument, match="packing_list"):
        await queue.send(1, "")
    assert await queue.list(lists=["to-send"]) == []


async def test_an_erased_order_keeps_its_accounting_data() -> None:
    queue = Fulfilment(1)
    with pytest.raises(FailedPrecondition, match="still has to be sent"):
        await queue.erase(1)
    before = queue.kept(1)
    await queue.send(1)
    assert (await queue.erase(1)).erased
    order = queue.kept(1).order
    assert before.order is not None
    assert order == msgspec.structs.replace(before.order, customer_hash="")
    assert SEALED not in queue.machine.snapshot()
    assert await queue.erase(1) == await queue.erase(1)
    assert queue.kept(1).changed_index == queue.kept(1).erased_index


async def test_a_rejected_order_keeps_no_personal_data() -> None:
    queue = Fulfilment()
    queue.commit(enqueue(1), words.complete(words.rejected(1)))
    assert SEALED not in queue.machine.snapshot()


async def test_evicted_orders_can_be_shipped_and_erased() -> None:
    queue = Fulfilment(1, 2)
    queue.evict(1)
    # Evicting order 1 also evicted order 2, because both were completed at the same log index.
    queue.archive.records[words.order_id(2)] = msgspec.structs.replace(
        queue.archive.records[words.order_id(1)], order_id=words.order_id(2), position=2
    )
    assert await queue.list(lists=["to-send"]) == [1, 2]
    with pytest.raises(FailedPrecondition, match="still has to be sent"):
        await queue.erase(1)
    assert (await queue.send(1)).sent.operator == "ada"
    # The queue's record of order 1 is now newer than the record in PostgreSQL, and takes precedence.
    assert await queue.list(lists=["to-send"]) == [2]
    assert await queue.list() == [1, 2]
    queue.archive.failure = psycopg.OperationalError("gone")
    for call in (queue.list(), queue.send(2), queue.erase(2)):
        with pytest.raises(Unavailable, match="PostgreSQL cannot"):
            await call


async def test_erasing_an_evicted_order_puts_no_personal_data_into_the_log() -> None:
    queue = Fulfilment(1)
    await queue.send(1)
    queue.evict(1)
    proposed: list[bytes] = []
    propose = queue.consensus.propose

    async def noted(command: bytes, *, timeout_s: float) -> Any:
        proposed.append(command)
        return await propose(command, timeout_s=timeout_s)

    queue.consensus.propose = noted
    assert (await queue.erase(1)).erased
    assert len(proposed) == 1
    assert SEALED not in proposed[0]


@pytest.mark.parametrize("in_archive", [(), (1, 2, 3, 4, 5), (1, 3, 5), (4, 5), (1, 2)])
async def test_pages_miss_nothing_and_repeat_nothing(
    in_archive: Sequence[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fulfilment_servicer, "_LISTED_MAX", 2)
    queue = Fulfilment(1, 2, 3, 4, 5)
    queue.commit(enqueue(6), enqueue(7), words.rejection(8))
    for number in in_archive:
        queue.archive.records[words.order_id(number)] = queue.kept(number)
    assert await queue.list() == [1, 2, 3, 4, 5, 6, 7, 8]
    assert await queue.list(lists=["to-send"]) == [1, 2, 3, 4, 5]


async def test_an_unknown_filter_is_refused_and_not_ignored() -> None:
    # Field 9 was `is_sent`.
    request = pb.ListOrdersRequest.FromString(b"\x48\x01")
    with pytest.raises(InvalidArgument, match="does not know a filter"):
        await Fulfilment(1).call("ListOrders", request)


async def test_a_follower_and_a_full_queue_refuse_requests() -> None:
    queue = Fulfilment(1, bounds=Bounds(pending_max=5, unrecorded_max=1))
    with pytest.raises(ResourceExhausted, match="full: 1 completed orders"):
        await queue.send(1)
    queue.lose_leadership()
    for call in (queue.list(), queue.send(1), queue.erase(1)):
        with pytest.raises(NotLeader):
            await call


async def test_only_an_evicted_order_needs_postgresql_to_be_found_by_its_position() -> None:
    queue = Fulfilment(1, 2)
    first, second = (queue.kept(number).position for number in (1, 2))
    await queue.send(2)
    queue.evict(1)
    queue.archive.failure = psycopg.OperationalError("gone")
    assert await queue.list(sought_position=second) == [2]
    queue.machine.restore(queue.machine.snapshot())
    assert await queue.list(sought_position=second) == [2]
    with pytest.raises(Unavailable):
        await queue.list(sought_position=first)


async def test_the_eraser_erases_old_shipped_orders() -> None:
    queue = Fulfilment(1)
    queue.evict(1)
    eraser = Eraser(ShopReplica(*queue.shared, archive=queue.archive))
    await eraser.erase_old(after_days=30)
    assert queue.machine.is_evicted(words.order_id(1))
    await queue.send(1)
    queue.evict(1)
    await eraser.erase_old(after_days=30)
    assert queue.kept(1).erased_index


async def test_the_eraser_erases_a_discount_code_that_an_earlier_erasure_left() -> None:
    queue = Fulfilment()
    with_code = replace(words.enqueue(1), order=replace(words.order(1), discount_code="ADA-40TH"))
    queue.commit(with_code, words.complete(words.approved(1)), words.change(words.order_id(1), Erase()))
    queue.consensus.apply(log_format.activation(EraseAll.since))
    queue.evict(1)
    await Eraser(ShopReplica(*queue.shared, archive=queue.archive)).erase_old(after_days=30)
    assert queue.kept(1).order.discount_code == ""


async def test_only_the_owner_and_the_storefront_get_the_sealed_address() -> None:
    queue = Fulfilment(1)
    order = await queue.get(1)
    assert not order.delivery
    queue.commit(enqueue(2))
    reads = {
        "OrderQueueService/GetOrder": order_queue_pb2.GetOrderRequest(order_id=order.order_id, with_delivery=True),
        "OrderQueueService/ListPendingOrders": order_queue_pb2.ListPendingOrdersRequest(max_orders=9, max_completed=9),
        "OrderQueueService/Dequeue": order_queue_pb2.DequeueRequest(executor_id="first", epoch=1, max_orders=9),
        "FulfilmentService/ListOrders": pb.ListOrdersRequest(),
        "ArchiveService/ListOutcomes": pb.ListOrdersRequest(),
        "CustomerService/FindOrder": customer_pb2.FindOrderRequest(position=order.position),
    }
    callee = Identity(ORDER_QUEUE, "order_queue_1")
    readers = {}
    for path, request in reads.items():
        method = path.partition("/")[2]
        response = await queue.call(method, request)
        if SEALED in response.SerializeToString():
            readers[method] = {
                name for name in SERVICES if may_call(Identity(name, name), callee, f"/bookstore.v1.{path}")
            }
    assert readers == {
        "GetOrder": {OPERATOR, BACK_OFFICE, ORCHESTRATOR},
        "ListOrders": {OPERATOR, BACK_OFFICE},
        "FindOrder": {ORCHESTRATOR},
    }
