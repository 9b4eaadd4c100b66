"""Searches and sums the orders in PostgreSQL. A page of results costs about the same for any number of orders.

Each filter has an index that is sorted by position, so a search reads only the rows of its page. The exceptions are a
range of days, a part of a title, a book, a tag and a period of entries, which are explained below. Rules that SQL
cannot easily express are evaluated when a row is written, and stored in `COLUMNS`.

A new derived column needs a new marker in rows.py, because the previous release sets the existing markers
without filling that column. A new list of orders needs no column, because lists are stored in `tags`.
"""

# Queries are put together from the constants of this file. Values are always passed as parameters.
# ruff: noqa: S608

from collections.abc import Awaitable, Callable, Collection, Sequence
from datetime import UTC, date, datetime, timedelta
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.accounts.ledger import entries_of, is_simulated
from bookstore.shop.rules.accounts.sales import sale_of_record
from bookstore.shop.rules.orders.copies import changing_copies, committed_copies
from bookstore.shop.rules.orders.order_filter import RecordFilter, titles_of
from bookstore.shop.rules.orders.order_lists import LISTS, documents_of
from bookstore.shop.rules.orders.order_status import status_of
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.money import CURRENCY_CODE
from utils.domain.order import ORDER_ID

_Row = dict[str, Any]
# Runs a query with its values, and returns the rows.
_Read = Callable[[str, _Row], Awaitable[list[_Row]]]

# A new rule for one of these columns needs a migration that sets `derived_index` to NULL.
COLUMNS: Final = (
    "status", "needs_attention", "needs_review", "has_waiting_mail", "titles", "title_trigrams", "paid_cents",
    "refunded_cents", "tax_refunded_cents", "committed_copies", "changing_copies", "implied_entries", "entry_times",
    "is_simulated", "is_to_be_packed", "is_ready", "tags",
)  # fmt: skip
# The year 9000, which Python and PostgreSQL can both represent.
TIME_MS_MAX: Final = 222 * 10**12
# A search for a title, a book, a tag or entries reads this many orders before it uses a GIN or GiST index.
_NEARBY: Final = 2_000
# A sum uses the index of books for at most this many. PostgreSQL compares each row that it finds there with every key.
_INDEXED_KEYS_MAX: Final = 20

_IS_NO_TEST: Final = "(bill_state IS NOT NULL OR position >= %(test_below)s)"
_IS_NOT_EXCLUDED: Final = "order_id <> ALL(string_to_array(%(excluding)s, ','))"
# The indexes and the statistics have this exact expression.
_IS_FROM_LAB: Final = "coalesce(from_lab, is_lab_order(items, terms))"
# The index order_records_by_book has this exact expression.
_BOOK_KEYS: Final = "jsonb_path_query_array(items, '$[*].title')"
# The SQL form of `allows(Transition.HAND_OVER)`, as the queue's state machine sees it.
TO_BE_SENT: Final = (
    "state = 'approved' AND refund IS NULL AND sent IS NULL AND delivery <> '' AND is_to_be_sent IS NOT FALSE AND "
    + _IS_NO_TEST
)
# The SQL form of ShopRecord.needs_personal_data. The column is NULL for an order without a bill, which can need
# attention only because of an open withdrawal, or while it is to be shipped.
NEEDS_PERSONAL_DATA: Final = f"coalesce(needs_personal_data, {TO_BE_SENT} OR needs_attention IS TRUE AND {_IS_NO_TEST})"
# The condition for each field of RecordFilter that is set.
_CONDITIONS: Final[dict[str, str]] = {
    "after": "position > %(after)s",
    "before": "position < %(before)s",
    "packing_list": (
        "(sent IS NOT NULL AND sent->>'packing_list' = %(packing_list)s"
        " OR ready IS NOT NULL AND ready->>'packing_list' = %(packing_list)s)"
    ),
    "bill_states": "bill_state = ANY(%(bill_states)s)",
    "placed_from_ms": "accepted_at >= %(start)s",
    "placed_before_ms": "accepted_at > 'epoch' AND accepted_at < %(end)s",
    "id_prefix": "starts_with(order_id, %(id_prefix)s)",
}
_DERIVED_CONDITIONS: Final[dict[str, str]] = {
    "status": "status = %(status)s",
    "due_before_ms": "status = 'unpaid' AND coalesce((bill->>'due_at_ms')::bigint, 0) < %(due_before_ms)s",
    "has_committed_copies": "committed_copies IS NOT NULL",
}
# These lists have released columns with sorted indexes. All other lists are in the column `tags`.
_LISTS: Final = {
    # This includes the condition of the index order_records_to_be_sent.
    "to-send": f"{TO_BE_SENT} AND NOT {_IS_FROM_LAB}",
    "sent": "sent IS NOT NULL",
}
_DERIVED_LISTS: Final = {
    "attention": f"needs_attention AND {_IS_NO_TEST}",
    "review": f"needs_review AND {_IS_NO_TEST}",
    "mail-waiting": "has_waiting_mail",
    "to-pack": f"is_to_be_packed AND {_IS_NO_TEST}",
    "ready": f"is_ready AND {_IS_NO_TEST}",
    # This also finds the few orders that have a closed withdrawal and another problem. The queue drops those.
    "withdrawn": f"needs_attention AND withdrawals IS NOT NULL AND {_IS_NO_TEST}",
}
_INEXACT_LISTS: Final = frozenset({"withdrawn"})
_TAGGED: Final = [name for name in LISTS if name not in _LISTS | _DERIVED_LISTS]

_DAY: Final = "(accepted_at AT TIME ZONE 'UTC')::date"
_BLOCK_DAYS: Final = 32
_BLOCK: Final = f"date_bin('{_BLOCK_DAYS} days', accepted_at AT TIME ZONE 'UTC', 'epoch')::date"
# Finds the lowest and highest position in a range of days or blocks, with two index lookups for each that has orders.
_POSITIONS: Final = """
WITH RECURSIVE steps AS (
    (SELECT {step} AS day, position FROM order_records WHERE {step} >= %(first)s ORDER BY 1, 2 LIMIT 1)
    UNION ALL
    SELECT following.* FROM steps, LATERAL (
        SELECT {step}, position FROM order_records WHERE {step} > steps.day ORDER BY 1, 2 LIMIT 1
    ) AS following WHERE steps.day < %(end)s
)
SELECT min(position) AS lowest, max((
    SELECT position FROM order_records WHERE {step} <= steps.day ORDER BY {step} DESC, position DESC LIMIT 1
)) AS highest FROM steps WHERE day < %(end)s
"""

_ENTRY_SUMS: Final = """
SELECT entry.kind, width_bucket(entry.at_ms, %(boundaries)s::bigint[]) - 1 AS period,
    coalesce(currency, %(currency)s) AS currency, is_simulated, entry.method,
    coalesce(tax_percent, '') AS tax_percent, coalesce(terms->>'country', '') AS country,
    sum(CASE WHEN entry.reverses IS NULL THEN 1 ELSE -1 END) AS count,
    coalesce(sum(entry.amount_cents), 0)::bigint AS amount_cents, coalesce(sum(entry.tax_cents), 0)::bigint AS tax_cents
FROM order_records, jsonb_to_recordset(coalesce(entries, implied_entries))
    AS entry (kind text, at_ms bigint, amount_cents bigint, tax_cents bigint, method text, reverses integer)
WHERE entry_times && int8range(%(start)s, %(end)s) AND entry.at_ms >= %(start)s AND entry.at_ms < %(end)s
    AND order_id <> ALL(string_to_array(%(excluding)s, ','))
GROUP BY 1, 2, 3, 4, 5, 6, 7
"""

# A completed order's changing copies are among its committed ones. The collation "C" sorts as Python does.
_COMMITTED: Final = """
SELECT key COLLATE "C" AS book_key, sum((committed_copies->key)::bigint)::bigint AS committed,
    coalesce(sum((changing_copies->key)::bigint), 0)::bigint AS changing
FROM (
    SELECT jsonb_object_keys(committed_copies) AS key, committed_copies, changing_copies FROM order_records
    WHERE committed_copies IS NOT NULL AND order_id <> ALL(string_to_array(%(excluding)s, ',')) AND {has_book}
) AS copies
WHERE key COLLATE "C" > %(after)s AND {is_wanted} GROUP BY 1 ORDER BY 1 LIMIT %(count)s
"""


def columns(record: ShopRecord) -> _Row:
    titles = titles_of(record)
    sale = sale_of_record(record)
    committed = committed_copies(record)
    changing = changing_copies(record)
    entries = entries_of(record)
    return {
        "status": status_of(record),
        "needs_attention": LISTS["attention"](record),
        "needs_review": LISTS["review"](record),
        "has_waiting_mail": LISTS["mail-waiting"](record),
        "titles": titles,
        "title_trigrams": " ".join(_trigrams(titles)),
        # The shop does not read these three, but they belong to the table's format, and to its users' queries.
        "paid_cents": sale.paid_cents,
        "refunded_cents": sale.refunded_cents,
        "tax_refunded_cents": sale.tax_refunded_cents,
        "committed_copies": committed or None,
        "changing_copies": changing or None,
        "implied_entries": entries if entries and not record.entries else None,
        "entry_times": f"[{entries[0].at_ms},{entries[-1].at_ms}]" if entries else None,
        "is_simulated": is_simulated(record),
        "is_to_be_packed": LISTS["to-pack"](record),
        "is_ready": LISTS["ready"](record),
        "tags": [*(name for name in _TAGGED if LISTS[name](record)), *documents_of(record)] or None,
    }


async def find(read: _Read, wanted: RecordFilter, count: int, *, is_derived: bool) -> list[_Row]:
    """Returns the first `count` rows and their ties. Unless `is_derived`, the conditions on `COLUMNS` are left out."""
    conditions = _sorted_conditions(wanted, is_derived=is_derived)
    end_ms = wanted.placed_before_ms or TIME_MS_MAX
    values = msgspec.structs.asdict(wanted) | {"start": _time(wanted.placed_from_ms), "end": _time(end_ms)}
    values |= {"count": count, "nearby": _NEARBY, "trigrams": _trigram_query(wanted.title_part), "tags": _tags(wanted)}
    entries_end = min(wanted.entries_before_ms, TIME_MS_MAX)
    values |= {"entries_start": min(wanted.entries_from_ms, entries_end), "entries_end": entries_end}
    if wanted.placed_from_ms or wanted.placed_before_ms:
        values |= await _positions(read, values["start"].date(), _time(end_ms - 1).date() + timedelta(1))
        conditions.append("position BETWEEN %(lowest)s AND %(highest)s")
    alternatives: list[str] = ["customer_hash = %(customer_hash)s" if wanted.customer_hash else "true"]
    if wanted.customer_hash and wanted.or_with_address:
        # With OR, PostgreSQL could use neither index in order, so the two cases are searched separately.
        alternatives.append("delivery <> '' AND customer_hash <> %(customer_hash)s")
    unsorted = _unsorted_conditions(wanted, is_derived=is_derived)
    order: str = "ORDER BY position DESC" if wanted.newest_first else "ORDER BY position"
    rows: list[_Row] = []
    for alternative in alternatives:
        rows += await _first(read, " AND ".join([alternative, *conditions]), order, unsorted, values)
    rows.sort(key=lambda row: row["position"], reverse=wanted.newest_first)
    return rows[:count] + [row for row in rows[count:] if row["position"] == rows[count - 1]["position"]]


async def count(read: _Read, wanted: RecordFilter, limit: int, excluding: Sequence[str]) -> int | None:
    """Counts the matching rows up to `limit`, if all are derived. Returns None if SQL alone cannot tell the number."""
    rest = replace(wanted, lists=(), status="", due_before_ms=0, from_lab=None, test_below=0)
    if rest != RecordFilter() or _tags(wanted):
        return None
    where = " AND ".join([*_sorted_conditions(wanted, is_derived=True), _IS_NOT_EXCLUDED])
    # Without the sort, PostgreSQL may scan the table in the hope of reaching the limit early.
    rows = f"SELECT FROM order_records WHERE {where} ORDER BY position DESC LIMIT %(limit)s"
    values = msgspec.structs.asdict(wanted) | {"limit": limit, "excluding": _joined(excluding)}
    (row,) = await read(f"SELECT count(*) AS orders FROM ({rows}) AS matches", values)
    return None if row["orders"] and _INEXACT_LISTS.intersection(wanted.lists) else int(row["orders"])


def entry_sums_query(boundaries_ms: Sequence[int], excluding: Sequence[str]) -> tuple[str, _Row]:
    """Returns a query and its values. Its rows have the fields of EntrySum."""
    boundaries = [min(boundary, TIME_MS_MAX) for boundary in boundaries_ms]
    values = {"boundaries": boundaries, "start": boundaries[0], "end": boundaries[-1], "currency": CURRENCY_CODE}
    return _ENTRY_SUMS, values | {"excluding": _joined(excluding)}


def committed_query(book_keys: Collection[str], after: str, count: int, excluding: Sequence[str]) -> tuple[str, _Row]:
    """Returns a query and its values, which sum the first `count` books above the key `after`. No keys means all."""
    query = _COMMITTED.format(
        has_book=f"{_BOOK_KEYS} ?| %(keys)s" if 0 < len(book_keys) <= _INDEXED_KEYS_MAX else "true",
        is_wanted="key = ANY(%(keys)s)" if book_keys else "true",
    )
    values = {"keys": list(book_keys), "after": after, "count": count, "excluding": _joined(excluding)}
    return query, values


async def _positions(read: _Read, first: date, end: date) -> _Row:
    """Returns bounds for the positions of the orders from `first` until before `end`, which are days in UTC.

    Clocks differ, so a later position can have an earlier time, and every day of the range must be looked at. Whole
    blocks of days take one step each, which keeps a range of years fast.
    """
    epoch = date(1970, 1, 1)
    blocks_start = min(end, first + timedelta((epoch - first).days % _BLOCK_DAYS))
    blocks_end = max(blocks_start, end - timedelta((end - epoch).days % _BLOCK_DAYS))
    found: list[int] = []
    for step, start, stop in ((_DAY, first, blocks_start), (_BLOCK, blocks_start, blocks_end), (_DAY, blocks_end, end)):
        if start < stop:
            (row,) = await read(_POSITIONS.format(step=step), {"first": start, "end": stop})
            found += filter(None, row.values())
    return {"lowest": min(found, default=0), "highest": max(found, default=0)}


def _sorted_conditions(wanted: RecordFilter, *, is_derived: bool) -> list[str]:
    """Returns the conditions that PostgreSQL can check while it reads by position."""
    known = _CONDITIONS | _DERIVED_CONDITIONS if is_derived else _CONDITIONS
    conditions = [condition for name, condition in known.items() if getattr(wanted, name)]
    lists = _LISTS | _DERIVED_LISTS if is_derived else _LISTS
    conditions += [lists[name] for name in wanted.lists if name in lists]
    if ORDER_ID.fullmatch(wanted.id_prefix):
        # The primary key serves `starts_with` only with the collation "C", which an external server may not have.
        conditions.append("order_id = %(id_prefix)s")
    if wanted.from_lab is not None:
        conditions.append(_IS_FROM_LAB if wanted.from_lab else f"NOT {_IS_FROM_LAB}")
    return conditions


def _unsorted_conditions(wanted: RecordFilter, *, is_derived: bool) -> dict[str, str]:
    """Maps each condition that has no sorted index to a condition with which another index finds its candidates."""
    conditions: dict[str, str] = {}
    if wanted.title_part and is_derived:
        conditions["strpos(titles, %(title_part)s) > 0"] = "title_trigrams @@ %(trigrams)s"
    if _tags(wanted) and is_derived:
        conditions["tags @> %(tags)s::text[]"] = "tags @> %(tags)s::text[]"
    if wanted.book_key:
        has_book = f"{_BOOK_KEYS} ? %(book_key)s"
        is_committed = wanted.has_committed_copies and is_derived
        conditions["committed_copies ? %(book_key)s" if is_committed else has_book] = has_book
    if wanted.entries_before_ms and is_derived:
        # Left to itself, PostgreSQL reads by position, through all orders before and after the period.
        overlaps = "entry_times && int8range(%(entries_start)s, %(entries_end)s)"
        conditions[overlaps] = overlaps
    return conditions


def _tags(wanted: RecordFilter) -> list[str]:
    return [*(name for name in wanted.lists if name in _TAGGED), *filter(None, [wanted.document])]


def _trigrams(titles: str) -> set[str]:
    """The last two "trigrams" of a title are shorter, so that every part of a title is the start of some trigram."""
    trigrams: set[str] = set()
    for title in titles.split():
        trigrams.update(title[start : start + 3] for start in range(len(title)))
    return trigrams


def _trigram_query(title: str) -> str:
    return " & ".join(title[start : start + 3] for start in range(len(title) - 2)) or f"{title}:*"


async def _first(read: _Read, where: str, order: str, unsorted: dict[str, str], values: _Row) -> list[_Row]:
    # Two orders can have the same position if the queue has lost its data and restarted its positions at 1.
    page = f"{order} FETCH FIRST %(count)s ROWS WITH TIES"
    if not unsorted:
        return await read(f"SELECT * FROM order_records WHERE {where} {page}", values)
    # A GIN or GiST index returns all matches, unsorted. That is slow for a bestseller, but a bestseller fills the
    # page from the nearest orders. PostgreSQL's statistics cannot tell the two cases apart.
    matches = " AND ".join(unsorted)
    is_candidate = " AND ".join(unsorted.values())
    select = f"SELECT position, titles, items, committed_copies, entry_times, tags FROM order_records WHERE {where}"
    nearby = f"{select} {order} LIMIT %(nearby)s"
    indexed = f"{select} AND {is_candidate} OFFSET 0"
    for candidates in (nearby, indexed):
        query = f"SELECT position FROM ({candidates}) AS candidates WHERE {matches} {order} LIMIT %(count)s"
        positions = [row["position"] for row in await read(query, values)]
        if len(positions) == values["count"]:
            break
    if not positions:
        return []
    query = f"SELECT * FROM order_records WHERE position = ANY(%(positions)s) AND {where} AND {matches}"
    return await read(query, values | {"positions": positions})


def _joined(order_ids: Sequence[str]) -> str:
    """psycopg would block the event loop while it converts thousands of ids to an array, one by one."""
    return ",".join(order_ids)


def _time(unix_ms: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=min(unix_ms, TIME_MS_MAX))
