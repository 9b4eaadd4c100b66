"""ChangeService: the one path on which a completed order changes.

The leader first tries the change on its own copy of the order. One that is refused or has no effect never enters the
log, because providers repeat their events, and anybody can use the customers' forms.
"""

import contextlib
from collections.abc import Iterator
from typing import Final

from bookstore.shop.extensions.order_queue import commands, shop_validation
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.billing.bill_steps import StepKind, next_step
from bookstore.shop.rules.changes.change import CallerRole, Cause, Change, changed
from bookstore.shop.rules.changes.personal_data import Erase, EraseAll
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import queue_commands, validation
from order_queue.replica import RecordLost, known, now_ms, partly_done, poll_deadline, queue_full, remaining_s
from order_queue.wakeups import completion_of
from utils.clocks.history import last_clock
from utils.identity.permissions import BACK_OFFICE, OPERATOR, ORCHESTRATOR, ORDER_QUEUE
from utils.observe.logging import get_logger
from utils.pb import change_pb2 as pb, change_pb2_grpc
from utils.rpc.containment import contained
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, Internal, PermissionDenied, ServiceError
from utils.rpc.skipped_orders import of_type

log = get_logger()

_CALLERS: Final = {CallerRole.OWNER: (OPERATOR, BACK_OFFICE), CallerRole.CUSTOMER: (ORCHESTRATOR,)}
_REFUSALS: Final = (ChangeRefusedError, ServiceError)


class OrderChanger:
    """Changes completed orders, for the servicers and for background work. It has no state of its own."""

    def __init__(self, replica: ShopReplica) -> None:
        self._replica = replica
        self._machine = replica.machine

    async def change(
        self, order_id: str, change: Change, operator: str = "", context: CallContext | None = None
    ) -> commands.Changed:
        """Makes the change. `context` is None for background work.

        Raises NotFound, FailedPrecondition if the change is refused, ResourceExhausted if the queue is full, and
        Internal if a rule has a bug. The change was then not proposed, and can succeed after a fix.
        """
        await self._replica.confirm_leadership(context)
        if isinstance(change, Erase):
            # The caller may not have seen the order's discount code.
            change = EraseAll()
        change = self._replica.texts.seal_change(change, order_id)
        while True:
            record, is_archived = await self._current(order_id)
            with _rule_errors(record):
                outcome = await self._propose(record, change, operator, context, is_archived=is_archived)
            match outcome:
                case queue_commands.Full() as full:
                    raise queue_full(full)
                case commands.ChangeRefused(refused, why):
                    raise _refusal(known(order_id, refused), why)
                case commands.Changed() as result:
                    if result.is_new:
                        clock = _clock_field(record, result.record)
                        log.info("order changed", order_id=order_id, change=change.name, operator=operator, **clock)
                    return result
            # The order was evicted after it was read, so the next command must carry its record.
            assert isinstance(outcome, queue_commands.InArchive), "a change has no other outcome"

    async def until_settled(self, record: ShopRecord, deadline: float) -> ShopRecord:
        """Waits until the executors have closed the order's bill, refunded it and restocked it. Raises Unavailable."""
        while _awaits_executors(record):
            record = await self._replica.read(record.order_id) or record
            if not _awaits_executors(record) or remaining_s(deadline) <= 0:
                break
            with partly_done():
                self._replica.leading_term()
            await self._replica.wakeups.wait(completion_of(record.order_id), remaining_s(deadline))
        return record

    async def _propose(
        self, record: ShopRecord, change: Change, operator: str, context: CallContext | None, *, is_archived: bool
    ) -> commands.ChangeResult:
        """Proposes nothing if the change has no effect. Raises ChangeRefusedError and ServiceError."""
        at_ms = now_ms()
        change.check(record)
        cause = Cause(record.changed_index + 1, at_ms, operator, self._machine.next_level)
        if not self._has_effect(record, change, cause):
            return commands.Changed(record, is_new=False)
        bounds = None if change.is_always_accepted else self._replica.bounds
        if bounds is not None and (out_of_memory := self._machine.out_of_memory()):
            return out_of_memory
        archived = of_type(ShopRecord, change.logged(record)) if is_archived else None
        command = commands.ChangeOrder(record.order_id, change, at_ms, operator, bounds, archived)
        result: commands.ChangeResult = await self._replica.propose(command, context)
        return result

    def _has_effect(self, record: ShopRecord, change: Change, cause: Cause) -> bool:
        """Compares plain texts, because a repeated one may be stored in another form. Raises ChangeRefusedError."""
        # An erasure must also see the texts that this node cannot decrypt.
        if not isinstance(change, Erase):
            change = self._replica.texts.open_texts(change, record.order_id)
            record = self._replica.texts.open_texts(record, record.order_id)
        return changed(record, change, cause) is not None

    async def _current(self, order_id: str) -> tuple[ShopRecord, bool]:
        """Returns the order, and whether it comes from PostgreSQL."""
        self._replica.leading_term()
        if not self._machine.is_evicted(order_id):
            return known(order_id, self._machine.record(order_id)), False
        if self._replica.keeper is not None:
            with self._replica.keeper_errors():
                await self._replica.keeper.check_once_per_term()
        archived = await self._replica.read_archived(order_id)
        # Another change may have brought the order back into memory meanwhile.
        if (record := self._machine.record(order_id)) is not None:
            return record, False
        if archived.changed_index < self._machine.evicted_changes.indexes.get(order_id, 0):
            # A new change would hide the loss, and might repeat a refund or a shipment.
            number = archived.number
            raise RecordLost(f"PostgreSQL has lost the latest change of order {number}: run the audit")
        return archived, True


class ShopServicer:
    """The parts of the node that the shop's servicers use."""

    def __init__(self, replica: ShopReplica) -> None:
        self._replica = replica
        self._machine = replica.machine
        self._wakeups = replica.wakeups
        self._changer = OrderChanger(replica)


class ChangeServicer(ShopServicer, change_pb2_grpc.ChangeServiceServicer):
    async def ChangeOrder(self, request: pb.ChangeOrderRequest, context: CallContext) -> pb.ChangeOrderResponse:
        deadline = poll_deadline(request.wait_ms, context)
        order_id = validation.order_id(request.order_id)
        change = shop_validation.change(request.change)
        # Without TLS, callers have no identity.
        callers = _CALLERS.get(change.by, ())
        if not callers or (context.caller is not None and context.caller.service not in callers):
            raise PermissionDenied(f"only the {change.by.name.lower()} may make the change {change.name}")
        operator = validation.required_text("operator", request.operator) if change.by is CallerRole.OWNER else ""
        result = await self._changer.change(order_id, change, operator, context)
        record = await self._changer.until_settled(result.record, deadline)
        return pb.ChangeOrderResponse(record=self._replica.message_of(record, with_delivery=True), is_new=result.is_new)


def _awaits_executors(record: ShopRecord) -> bool:
    if record.bill is None:
        return record.refund is not None and not record.refund.done_index
    step = next_step(record.bill)
    return step is not None and step.kind in (StepKind.CLOSE, StepKind.REFUND, StepKind.RESTOCK)


@contextlib.contextmanager
def _rule_errors(record: ShopRecord) -> Iterator[None]:
    try:
        with contained(ORDER_QUEUE, record.order_id, passes=lambda error: isinstance(error, _REFUSALS)):
            yield
    except ChangeRefusedError as error:
        raise _refusal(record, str(error)) from None
    except Internal as error:
        message = f"order {record.number} was not changed, because of a bug: {error.message}"
        raise Internal(message, **error.metadata) from error


def _refusal(record: ShopRecord, cause: str) -> FailedPrecondition:
    return FailedPrecondition(f"order {record.number}: {cause}")


def _clock_field(before: ShopRecord, after: ShopRecord) -> dict[str, dict[str, int]]:
    """Most changes add no event to the order's history, and so have no clock."""
    return {"clock": last_clock(after.history).counts} if len(after.history) > len(before.history) else {}
