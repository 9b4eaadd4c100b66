"""The one path of a change: who may take it, what it accepts, and which format it logs."""

import json
from typing import Any

import pytest

from bookstore.shop.extensions.order_queue.change_servicer import ChangeServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.convert import order_record_from_proto
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import Context, MemoryQueue
from utils.domain.order import PaymentMethod
from utils.identity.spiffe import Identity
from utils.pb import change_pb2, order_queue_pb2
from utils.rpc.errors import FailedPrecondition, InvalidArgument, PermissionDenied, Unimplemented
from utils.rpc.mirror import joined, split

ID = words.order_id(1)
SHIP = {"type": "ship", "packing_list": "monday"}
PAY = {"type": "book", "booking": {"type": "payment", "key": "a", "amount_cents": 2_999}}


class Queue(MemoryQueue):
    def __init__(self) -> None:
        super().__init__()
        self.put(words.billed(1, PaymentMethod.PREPAYMENT), words.order(2), delivery=b"sealed")
        self.commit(words.complete(words.approved(1), words.approved(2)))
        self.versions: list[int] = []
        propose = self.consensus.propose

        async def noting(command: bytes, **options: Any) -> Any:
            self.versions.append(command[0])
            return await propose(command, **options)

        self.consensus.propose = noting

    async def change(
        self, change: object, caller: str = "back_office", operator: str = "ada", **fields: Any
    ) -> ShopRecord:
        text = change if isinstance(change, str) else json.dumps(change)
        request = change_pb2.ChangeOrderRequest(**{"order_id": ID, "change": text, "operator": operator} | fields)
        context = Context()
        context.caller = Identity(caller, caller)
        response = await ChangeServicer(ShopReplica(*self.shared, archive=None)).ChangeOrder(request, context)
        return order_record_from_proto(response.record)


async def test_only_a_change_that_takes_effect_enters_the_log() -> None:
    queue = Queue()
    with pytest.raises(FailedPrecondition, match=r"order 000-013: it need not be sent"):
        await queue.change(SHIP)
    for change in (PAY, PAY, SHIP, SHIP):
        record = await queue.change(change)
    assert (record.sent.operator, record.bill.received_cents, len(queue.versions)) == ("ada", 2_999, 2)


@pytest.mark.parametrize(
    ("caller", "change"),
    [
        ("orchestrator", PAY),
        ("back_office", {"type": "give_up", "any_method": True}),
        ("operator", {"type": "report_on_bill", "event": {"type": "received", "amount_cents": 2_999}}),
        ("orchestrator", {"type": "finish_mail", "number": 0, "state": "sent"}),
    ],
)
async def test_a_caller_cannot_make_the_changes_of_another(caller: str, change: object) -> None:
    queue = Queue()
    with pytest.raises(PermissionDenied):
        await queue.change(change, caller)
    assert not queue.versions


async def test_a_malformed_order_id_is_refused() -> None:
    with pytest.raises(InvalidArgument, match="order_id"):
        await Queue().change(SHIP, order_id="1")


async def test_a_customer_cannot_sign_as_an_operator() -> None:
    record = await Queue().change({"type": "give_up", "any_method": True}, "orchestrator", operator="ada")
    assert (record.bill.closing, record.bill.closed_by) == ("withdrawn", "")


@pytest.mark.parametrize(
    ("change", "error", "cause"),
    [
        ("", InvalidArgument, "change is malformed"),
        ("[" * 90_000, InvalidArgument, "change is malformed"),
        ('{"type": "ship", "packing_list": ' + "[" * 90_000, InvalidArgument, "change is malformed"),
        ({}, InvalidArgument, "missing required field `type`"),
        ({"type": "ship"}, InvalidArgument, "missing required field `packing_list`"),
        (SHIP | {"packing_list": "a\0"}, InvalidArgument, "packing_list must not hold a NUL"),
        (SHIP | {"packing_list": "a" * 100_000}, InvalidArgument, "must not be larger than"),
        ({"type": "resend_mail", "number": -1}, InvalidArgument, "number must be at most .* at least 0"),
        (PAY | {"booking": PAY["booking"] | {"amount_cents": -5}}, InvalidArgument, "amount_cents must be"),
        (PAY | {"booking": PAY["booking"] | {"amount_cents": 2**63}}, InvalidArgument, "amount_cents must be"),
        ({"type": "edit_bill", "event": {"type": "refund", "copies": {"a": -1}}}, InvalidArgument, "copies must be"),
        ({"type": "edit_bill", "event": {"type": "received", "session_id": "cs_1"}}, InvalidArgument, "provider"),
        ({"type": "gift_wrap"}, Unimplemented, "no change 'gift_wrap'"),
        (PAY | {"booking": PAY["booking"] | {"fee_cents": 5}}, Unimplemented, "no field 'fee_cents'"),
    ],
    ids=lambda value: str(value)[:40],
)
async def test_a_bad_change_is_refused_with_its_cause(change: object, error: type[Exception], cause: str) -> None:
    queue = Queue()
    with pytest.raises(error, match=cause):
        await queue.change(change)
    assert not queue.versions


async def test_the_first_change_in_an_old_shop_starts_the_timeline() -> None:
    queue = Queue()
    await queue.change(PAY)
    queue.machine.restore(queue.machine.snapshot())
    record = await queue.change(SHIP, operator="bob")
    timeline = [(item.kind, item.author) for item in record.timeline]
    assert timeline == [("payment", "ada"), ("entry", "ada"), ("ship", "bob")]


def test_fields_that_the_protobuf_message_lacks_travel_beside_it() -> None:
    refunds = [{"refund_id": "a", "copies": {"new": 1}}, {"refund_id": "b", "new": [1]}]
    fields = {"bill": {"url": "u", "refunds": refunds, "new": {"url": 2}}, "mails": [{"kind": "link"}], "new": b"3"}
    known, more = split(fields, order_queue_pb2.OrderRecord.DESCRIPTOR)
    assert order_queue_pb2.OrderRecord(**known).bill.refunds[0].copies == {"new": 1}
    assert more == {"bill": {"refunds": [{}, {"new": [1]}], "new": {"url": 2}}, "new": b"3"}
    assert joined(known, more) == fields
