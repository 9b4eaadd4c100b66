"""Converts a completed order to its row in the table `order_records`, and back."""

from collections.abc import Collection
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
from msgspec.structs import asdict, fields
from psycopg.adapt import PyFormat
from psycopg.sql import SQL, Composable, Identifier, Placeholder
from psycopg.types.json import Jsonb

from utils.domain.order import QueuedOrder
from utils.domain.order_record import OrderRecord
from utils.extensions import WRITTEN_WITH_SHOP
from utils.storage.formats import ForeignFormatError

Row = dict[str, Any]

# Most columns store the field of the same name, from the record or from its order.
_COLUMNS: Final = (
    "order_id", "state", "position", "ended_index", "changed_index", "fingerprint", "risk_score", "reasons",
    "confirmation_code", "story", "delivery", "items", "shipping_cents", "amount_cents", "suggested_books",
    "discount_code", "clock", "customer_hash", "currency", "tax_cents", "tax_percent", "notify", "terms",
    "review_reasons", "adjustments", "from_lab", "payment_method", "payment_brand", "payment_last_four", "accepted_at",
    "more_fields",
)  # fmt: skip
# These fields are in columns of other names, or are never stored.
_ELSEWHERE: Final = ("order", "instrument", "accepted_at_ms", "orders_ahead")
# The shop sets the first of these columns in every row. Its early releases set only the others, where they apply.
_SHOPS_COLUMNS: Final = ("derived_index", "refund", "sent", "bill", "mails")


class RowFormat:
    """The checkout's columns. All fields without a column of their own share the column `more_fields`."""

    def __init__(
        self,
        record_type: type[OrderRecord] = OrderRecord,
        columns: Collection[str] = (),
        unstored: Collection[str] = (),
    ) -> None:
        """The shop passes its records, the columns that it adds, and the fields that it never stores."""
        self._field_names = record_type.__struct_encode_fields__
        self._columns = sorted({*_COLUMNS, *columns})
        self._more_fields = {
            field.name: field.default
            for field in (*fields(record_type), *fields(QueuedOrder))
            if field.encode_name not in (*self._columns, *_ELSEWHERE, *unstored)
        }
        self.insert = SQL("INSERT INTO order_records ({}) VALUES ({}) ON CONFLICT (order_id) {}").format(
            SQL(", ").join(map(Identifier, self._columns)),
            SQL(", ").join(map(_placeholder, self._columns)),
            self._on_conflict(),
        )

    def row_of(self, record: OrderRecord) -> Row:
        """Returns a value for every column. The result also has other keys, which `insert` ignores."""
        row: Row = dict.fromkeys(self._columns) | asdict(record)
        if (order := record.order) is not None:
            row |= asdict(order)
            row |= {name: as_json(getattr(order, name)) for name in ("items", "suggested_books", "clock")}
            row |= {f"payment_{name}": str(value) for name, value in asdict(order.instrument).items()}
            row["accepted_at"] = datetime.fromtimestamp(order.accepted_at_ms / 1_000, UTC)
        more_fields = self._more_fields.items()
        row["more_fields"] = {name: row[name] for name, usual in more_fields if row.get(name, usual) != usual}
        for name in ("terms", "review_reasons", "adjustments", "more_fields"):
            row[name] = as_json(row[name]) if row[name] else None
        return row | {
            "changed_index": record.changed_index,
            "state": record.state.value,
            "reasons": as_json(record.reasons),
            "story": list(record.history),
        }

    def record_of(self, row: Row) -> OrderRecord:
        """Raises ForeignFormatError for a row of the shop, whose bill the checkout's record could not hold."""
        if any(row[name] is not None for name in _SHOPS_COLUMNS):
            raise ForeignFormatError("an order in PostgreSQL", WRITTEN_WITH_SHOP)
        return msgspec.convert(self._fields_of(row), OrderRecord)

    def _fields_of(self, row: Row) -> Row:
        # Rows written by earlier versions have NULL in the newer columns. Omit those values, so that the fields get
        # their defaults.
        values = {name: value for name, value in row.items() if value is not None} | (row["more_fields"] or {})
        if "items" in values:
            values["order"] = values | {
                "instrument": {name: row[f"payment_{name}"] for name in ("method", "brand", "last_four")},
                "accepted_at_ms": round(row["accepted_at"].timestamp() * 1_000),
            }
        return {name: values[name] for name in self._field_names if name in values}

    def _on_conflict(self) -> Composable:
        """A new leader may write an order again, and the checkout never changes a completed order."""
        return SQL("DO NOTHING")


def as_json(value: object) -> Jsonb:
    return Jsonb(value, dumps=msgspec.json.encode)


def _placeholder(column: str) -> Placeholder:
    # In a text array, psycopg would escape and quote each event of the history.
    return Placeholder(column, PyFormat.BINARY if column == "story" else PyFormat.AUTO)
