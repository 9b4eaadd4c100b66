"""Converts a completed order to its row in the table `order_records`, and back.

A batch of rows travels as one JSON array. Converting some sixty parameters for each row would cost Python more than the
row itself, and PostgreSQL would open all the table's indexes again for each statement.
"""

from collections.abc import Collection, Sequence
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
from msgspec.structs import asdict, fields
from psycopg.sql import SQL, Composable, Identifier
from psycopg.types.json import Json

from utils.domain.order import QueuedOrder
from utils.domain.order_record import OrderRecord
from utils.extensions import WRITTEN_WITH_SHOP
from utils.rpc.skipped_orders import of_type
from utils.storage.formats import ForeignFormatError

Row = dict[str, Any]

# This table expression has the rows of one `as_batch` parameter. A column that a row leaves out is NULL.
BATCH: Final = SQL("json_populate_recordset(NULL::order_records, %s)")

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
        names = SQL(", ").join(map(Identifier, self._columns))
        insert = SQL("INSERT INTO order_records ({0}) SELECT {0} FROM {1} ON CONFLICT (order_id) {2}")
        self.insert = insert.format(names, BATCH, self._on_conflict()).as_string()

    def batch_of(self, records: Sequence[OrderRecord]) -> Json:
        """Returns the parameter of `insert`. One statement can write a row only once, so it gets the newest version."""
        newest = {record.order_id: record for record in sorted(records, key=lambda record: record.changed_index)}
        return as_batch([self._stored_row_of(record) for record in newest.values()])

    def _stored_row_of(self, record: OrderRecord) -> Row:
        """Raises an exception if the row could not be read back, because it will be the order's only copy."""
        values = self._row_of(record)
        row = {name: value for name in self._columns if (value := values[name]) is not None}
        # A conversion trusts an object that already has the right class, so it gets plain values, as from PostgreSQL.
        of_type(OrderRecord, self.record_of(msgspec.to_builtins(row, builtin_types=(bytes, datetime))))
        for name, value in row.items():
            if type(value) is bytes:
                row[name] = _as_bytea(value)
        row["story"] = [_as_bytea(event) for event in row["story"]]
        return row

    def _row_of(self, record: OrderRecord) -> Row:
        """Returns a value for every column. The result also has other keys."""
        row: Row = dict.fromkeys(self._columns) | asdict(record)
        if (order := record.order) is not None:
            row |= asdict(order)
            row |= {f"payment_{name}": str(value) for name, value in asdict(order.instrument).items()}
            row["accepted_at"] = datetime.fromtimestamp(order.accepted_at_ms / 1_000, UTC)
        more_fields = self._more_fields.items()
        row["more_fields"] = {name: row[name] for name, usual in more_fields if row.get(name, usual) != usual}
        for name in ("terms", "review_reasons", "adjustments", "more_fields"):
            row[name] = row[name] or None
        return row | {"changed_index": record.changed_index, "state": record.state.value, "story": record.history}

    def record_of(self, row: Row) -> OrderRecord:
        """Raises ForeignFormatError for a row of the shop, whose bill the checkout's record could not hold."""
        if any(row.get(name) is not None for name in _SHOPS_COLUMNS):
            raise ForeignFormatError("an order in PostgreSQL", WRITTEN_WITH_SHOP)
        return msgspec.convert(self._fields_of(row), OrderRecord)

    def _fields_of(self, row: Row) -> Row:
        # Rows written by earlier versions have NULL in the newer columns. Omit those values, so that the fields get
        # their defaults.
        values = {name: value for name, value in row.items() if value is not None} | (row.get("more_fields") or {})
        if "items" in values:
            values["order"] = values | {
                "instrument": {name: row[f"payment_{name}"] for name in ("method", "brand", "last_four")},
                "accepted_at_ms": round(row["accepted_at"].timestamp() * 1_000),
            }
        return {name: values[name] for name in self._field_names if name in values}

    def _on_conflict(self) -> Composable:
        """A new leader may write an order again, and the checkout never changes a completed order."""
        return SQL("DO NOTHING")


def as_batch(rows: Sequence[Row]) -> Json:
    return Json(rows, dumps=msgspec.json.encode)


def _as_bytea(value: bytes) -> str:
    """Returns PostgreSQL's text form of a binary column. It would store JSON's usual base64 without decoding it."""
    return f"\\x{value.hex()}"
