"""The released interface of the queue's state machine, in which CompleteRefund has a result of its own."""

from typing import Any

import msgspec

from order_queue.shop import commands, log_format
from order_queue.shop.machine import ShopMachine
from order_queue.shop.released.commands import CompleteRefund


class RefundCompleted(msgspec.Struct, frozen=True):
    """`is_alarm` is True if the refund was never requested, or was already completed with a different refund code."""

    order_id: str
    is_new: bool
    is_alarm: bool


class QueueMachine(ShopMachine):
    def apply(self, index: int, command: bytes) -> Any:
        result = super().apply(index, command)
        if not isinstance(logged := log_format.COMMAND.decode(command), CompleteRefund):
            return result
        is_new = isinstance(result, commands.Changed) and result.is_new
        return RefundCompleted(logged.order_id, is_new, isinstance(result, commands.ChangeRefused))
