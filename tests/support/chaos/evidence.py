"""The data that the services hold after a chaos run."""

import msgspec
from msgspec.structs import replace


class StockLevel(msgspec.Struct, frozen=True):
    copies: int
    reserved: int


class Capture(msgspec.Struct, frozen=True):
    order_id: str
    amount_cents: int
    confirmation_code: str
    # This field is empty if the order was not refunded.
    refund_code: str = ""


class Record(msgspec.Struct, frozen=True):
    """A row of order_records. `items` is None if verification rejected the order."""

    order_id: str
    state: str
    amount_cents: int | None
    confirmation_code: str
    items: dict[str, int] | None
    refund_code: str = ""
    # The index of the queue's log entry that enqueued the order.
    position: int = 0


class HandOut(msgspec.Struct, frozen=True):
    """A batch of orders that the queue dispatched to an executor, highest priority first."""

    order_ids: tuple[str, ...]
    # The queue's last applied log index at the time when it chose this batch.
    applied: int


class Evidence(msgspec.Struct):
    """The final state of the services.

    `stock` is keyed by title. `reservations` and `holds` list the ids of the orders that are still in doubt at the
    database and the payment service, respectively. `hand_outs` lists each queue node's batches in chronological order.
    `alarms` contains log lines.
    """

    stock: dict[str, StockLevel]
    reservations: list[str]
    captures: list[Capture]
    holds: list[str]
    records: list[Record]
    hand_outs: list[HandOut] = []
    alarms: list[str] = []

    def since(self, before: "Evidence") -> "Evidence":
        """Returns only new evidence: drops the captures, records, hand-outs and alarms that are also in `before`."""
        captured = {capture.order_id for capture in before.captures}
        recorded = {record.order_id for record in before.records}
        handed_out, raised = set(before.hand_outs), set(before.alarms)
        return replace(
            self,
            captures=[capture for capture in self.captures if capture.order_id not in captured],
            records=[record for record in self.records if record.order_id not in recorded],
            hand_outs=[hand_out for hand_out in self.hand_outs if hand_out not in handed_out],
            alarms=[alarm for alarm in self.alarms if alarm not in raised],
        )
