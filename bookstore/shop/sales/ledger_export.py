"""Exports the entries of the ledger. The file of days that have ended has the same bytes whenever it is made."""

from collections.abc import Iterator, Sequence
from datetime import date
from decimal import Decimal
from typing import Final, NamedTuple

import msgspec

from bookstore.shop.connection import Shop
from bookstore.shop.errors import UnavailableError
from bookstore.shop.rules.accounts.ledger import entries_of, sum_of
from bookstore.shop.rules.record.entries import Entry, EntrySum, merged
from bookstore.shop.sales import accounts, reports
from bookstore.shop.sales.order_facts import day_start_ms, local_datetime, local_time
from utils.domain.money import format_cents
from utils.domain.order_number import order_number
from utils.settings.schema import ShopSettings
from utils.text.table_files import Value, delimited, workbook

_COLUMNS: Final = (
    "date", "time", "kind", "account", "order", "number", "entry", "amount", "currency", "tax", "tax percent",
    "country", "method", "author", "reverses", "document", "simulated",
)  # fmt: skip


class LedgerFile(msgspec.Struct, frozen=True):
    content: bytes
    is_simulated: bool
    entries: int
    # The period's simulated entries if the file has the real ones, and the other way round.
    left_out: int


class _Line(NamedTuple):
    """The first four fields are unique, and give the order of the file."""

    at_ms: int
    position: int
    order_id: str
    number: int
    entry: Entry
    summand: EntrySum


def export_ledger(
    shop: Shop, first_day: date, last_day: date, suffix: str, settings: ShopSettings, *, simulated: bool = False
) -> LedgerFile:
    """Returns the real or the simulated entries: as an Excel workbook if `suffix` is ".xlsx", else as CSV.

    A shop that is not live gets its simulated entries in either case. Raises UnavailableError if the file
    might lack an entry.
    """
    time_zone = settings.time_zone
    start_ms, end_ms = reports.period_ms(first_day, last_day, time_zone)
    closed_ms = max(start_ms, min(day_start_ms(reports.today(time_zone), time_zone), end_ms))
    # The sums come first: they close the days that have ended, and unlike a list they are refused if records are lost.
    sums = accounts.period_sums(shop, [start_ms, closed_ms, end_ms])
    lines = sorted(_lines(shop, start_ms, end_ms))
    if merged(line.summand for line in lines if line.at_ms < closed_ms) != [one for one in sums if one.period == 0]:
        raise UnavailableError("the entries that were read do not add up to the period's totals: try again later")
    simulated = simulated or accounts.is_demonstration(settings, sums)
    chosen = [line for line in lines if line.summand.is_simulated == simulated]
    # A column that every file had would change the files of the periods that an accountant already has.
    columns = (*_COLUMNS, "arrived") if any(line.entry.arrived_at_ms for line in chosen) else _COLUMNS
    rows = (_row(line, columns, time_zone) for line in chosen)
    content = workbook("Ledger", columns, rows) if suffix.lower() == ".xlsx" else delimited(columns, rows, ",")
    return LedgerFile(content, simulated, len(chosen), len(lines) - len(chosen))


def _lines(shop: Shop, start_ms: int, end_ms: int) -> Iterator[_Line]:
    for record in accounts.orders_with_entries(shop, start_ms, end_ms):
        for number, entry in enumerate(entries_of(record), 1):
            if start_ms <= entry.at_ms < end_ms:
                yield _Line(entry.at_ms, record.position, record.order_id, number, entry, sum_of(record, entry))


def _row(line: _Line, columns: Sequence[str], time_zone: str) -> list[Value]:
    """Methods and countries are written as codes, because a later version may name them differently."""
    entry = line.entry
    summand = line.summand
    day, time = local_datetime(entry.at_ms, time_zone).isoformat().split("T")
    cells: dict[str, Value] = {
        "date": day,
        "time": time,
        "kind": accounts.kind_label(entry),
        "account": "money" if entry.kind.is_money else "sales",
        "order": line.order_id,
        "number": order_number(line.position),
        "entry": line.number,
        "amount": Decimal(format_cents(entry.amount_cents, summand.currency)),
        "currency": summand.currency,
        "tax": Decimal(format_cents(entry.tax_cents, summand.currency)),
        "tax percent": Decimal(summand.tax_percent) if summand.tax_percent else "",
        "country": summand.country,
        "method": entry.method,
        "author": entry.author,
        "reverses": entry.reverses or "",
        "document": entry.document,
        "simulated": "yes" if summand.is_simulated else "no",
        "arrived": local_time(entry.arrived_at_ms, time_zone).partition(" ")[0],
    }
    return [cells[column] for column in columns]
