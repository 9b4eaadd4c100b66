"""The columns that the shop adds to an order's row in PostgreSQL (order_queue/records/rows.py)."""

from typing import Final

import msgspec
from msgspec.structs import asdict
from psycopg.sql import SQL, Composable, Identifier

from bookstore.shop.extensions.order_queue import record_search as search
from bookstore.shop.rules.record.order_states import Transition
from bookstore.shop.rules.record.shop_record import ShopRecord, as_shop_record
from order_queue.records.rows import Row, RowFormat
from utils.domain.order_record import OrderRecord

# Each of these columns holds the log index of the change from which some search columns were derived.
_MARKERS: Final = ("derived_index", "copies_index", "ledger_index", "tags_index")

# Only these columns change after an order is completed.
_CHANGING: Final = (
    "refund", "story", "changed_index", "delivery", "customer_hash", "sent", "erased_index", "mails", "revised_index",
    "terms", "bill", "bill_state", "is_to_be_sent", "needs_personal_data", "review_reasons", *search.COLUMNS,
    *_MARKERS, "entries", "ready", "note", "withdrawals", "more_fields", "discount_code",
)  # fmt: skip


class ShopRowFormat(RowFormat):
    def __init__(self) -> None:
        super().__init__(ShopRecord, columns=_CHANGING, unstored=("is_test", "recorded_at_ms"))

    def _row_of(self, record: OrderRecord) -> Row:
        record = as_shop_record(record)
        row = super()._row_of(record) | search.columns(record)
        if record.bill is not None:
            row["bill_state"] = record.bill.state.value
            row["is_to_be_sent"] = record.allows(Transition.HAND_OVER)
            row["needs_personal_data"] = record.needs_personal_data
        for name in ("bill", "mails", "entries", "withdrawals"):
            row[name] = row[name] or None
        return row | {
            **dict.fromkeys(_MARKERS, record.changed_index),
            "refund": None if record.refund is None else asdict(record.refund),
            "ready": record.ready and asdict(record.ready),
            "note": record.note or None,
            "sent": asdict(record.sent) if record.sent is not None and record.is_sent else None,
        }

    def record_of(self, row: Row) -> ShopRecord:
        return msgspec.convert(self._fields_of(row), ShopRecord)

    def _on_conflict(self) -> Composable:
        """The `changed_index` check stops a deposed leader from overwriting a newer record."""
        assignments = SQL(", ").join(SQL("{0} = EXCLUDED.{0}").format(Identifier(name)) for name in _CHANGING)
        return SQL("""
            DO UPDATE SET {}
            WHERE EXCLUDED.changed_index > EXCLUDED.ended_index AND order_records.changed_index < EXCLUDED.changed_index
        """).format(assignments)


SHOP_ROWS: Final = ShopRowFormat()
