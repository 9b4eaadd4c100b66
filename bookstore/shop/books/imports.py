"""Imports a book list in three steps: `read_list`, `preview_import` and `apply_import`.

import_preview.py plans the writes, and import_progress.py explains how an interrupted import resumes.
"""

import datetime as dt
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import IO, Final

import msgspec

from bookstore.shop import storage
from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.currencies import prices_in
from bookstore.shop.book_lists.memory import Memory, Recall
from bookstore.shop.book_lists.outline import Outline, outline_of
from bookstore.shop.book_lists.remembered_encoding import in_remembered_encoding
from bookstore.shop.book_lists.rows import BookRows, read_rows
from bookstore.shop.book_lists.shop_time import dates_in
from bookstore.shop.book_lists.tables import read_tables
from bookstore.shop.books import candidates, deliveries, recounts, totals
from bookstore.shop.books.import_preview import (
    ImportPlan,
    ImportPreview,
    preview_import,
)
from bookstore.shop.books.import_progress import (
    EXPORT_IS_OLD_KEY,
    export_is_old,
)
from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError, ShopError, UnavailableError
from bookstore.shop.shop_book import BookChange
from utils.db_client.client import Operation
from utils.db_client.keys import IMPORT_PREFIX
from utils.domain.money import CURRENCY_CODE
from utils.domain.movements import MovementKind

__all__ = [
    "ImportPreview", "OnProgress", "apply_import", "check_import", "preview_import", "read_list", "read_memory",
    "record_export", "remember_choices", "shortages_after",
]  # fmt: skip

# The keys with this prefix hold the Memory of a header row. A database value has at most this length.
_MEMORY_PREFIX: Final = f"{IMPORT_PREFIX}choices:"
_MEMORY_LENGTH_MAX: Final = 16_384
OnProgress = Callable[[int], None]


def read_list(
    file: IO[bytes],
    *,
    sheet: str | None = None,
    encoding: str | None = None,
    columns: Mapping[str, str] | None = None,
    defaults: Mapping[str, str] | None = None,
    currency: str = CURRENCY_CODE,
    on_outline: Callable[[Outline], None] | None = None,
    choices: Choices | None = None,
    recall: Recall | None = None,
    is_strict: bool = True,
    time_zone: str = "",
) -> BookRows:
    """Parses a CSV, TSV, Excel, JSON or ONIX file. Raises InvalidInputError if the file as a whole is unusable.

    If the list is unclear, that error is an UnclearListError, which has all the open questions. An unknown column
    is such a question. `is_strict=False` ignores those columns, unless one may say that a book is not for sale.

    `columns` maps a field to the header to use, and `defaults` maps a field to the text for its empty cells. `currency`
    must be the shop's: `read_settings(shop).currency`. `on_outline` receives the file's sheets and columns, even if
    the columns are then refused as unclear. `rows.read_rows` explains the other arguments.

    Without an `encoding`, a text file that is not in Unicode is a question, unless `recall` has an encoding that
    fits it. The shop's `time_zone` decides which dated prices apply today.
    """
    given = choices or Choices(columns=columns or {}, defaults=defaults or {})
    given = msgspec.structs.replace(given, encoding=encoding or given.encoding)
    with prices_in(currency), dates_in(time_zone):
        tables = read_tables(file, given.encoding)
        if recall:
            tables = in_remembered_encoding(tables, given, recall)
        if on_outline:
            on_outline(outline_of(tables, sheet))
        return read_rows(tables, sheet, choices=given, recall=recall, is_strict=is_strict)


def read_memory(shop: Shop, key: str) -> Memory:
    """With the shop bound, this is the `recall` of `read_list`."""
    return storage.read_json(shop, _MEMORY_PREFIX + key, Memory)[0]


def remember_choices(shop: Shop, rows: BookRows) -> str:
    """Stores the choices for the list's header row. Returns a warning if they do not fit, or else ""."""
    if not rows.memory_key or read_memory(shop, rows.memory_key) == rows.memory:
        return ""
    text = msgspec.json.encode(rows.memory).decode()
    fits = len(text) <= _MEMORY_LENGTH_MAX
    # The earlier choices are dropped in either case, because the new ones may contradict them.
    storage.transact(shop, [Operation(_MEMORY_PREFIX + rows.memory_key, text if fits else "{}")], ())
    return "" if fits else "Your answers are too long to be remembered, so the next import needs them again."


def apply_import(
    shop: Shop,
    preview: ImportPreview,
    *,
    skip_problems: bool = False,
    on_progress: OnProgress = lambda _: None,
    operator: str = "",
) -> None:
    """Writes the changes, and calls `on_progress` with the number of books changed so far.

    To resume after an error, call `preview_import` and then this function with the same list. The error message says
    whether to omit `again`.
    """
    check_import(preview, skip_problems=skip_problems)
    plan = preview.plan
    writer = storage.Writer(shop, plan.identities_version, plan.settings_version, operator=operator)
    version = plan.progress_version
    record = deliveries.DeliveryRecorder(plan.delivery, plan.delivered)

    def write(changes: Sequence[BookChange], rows_done: int, *others: Operation) -> None:
        nonlocal version
        now = f"{dt.datetime.now(dt.UTC):%Y-%m-%d at %H:%M} UTC"
        progress = msgspec.structs.replace(plan.progress, rows_done=rows_done, written_at=now)
        advance = Operation(plan.progress_key, msgspec.json.encode(progress).decode(), None, version)
        kind = next(filter(None, (plan.kinds.get(change.after.key) for change in changes)), MovementKind.DELIVERY)
        writer.write(changes, advance, *others, kind=kind)
        version += 1

    advice = "Nothing is lost: repeat the command to resume"
    try:
        if shop.has_queue:
            recounts.note_counts(shop, plan.confirmed_keys)
        if plan.is_own_export:
            storage.transact(shop, [Operation(EXPORT_IS_OLD_KEY, 1)], ())
        if plan.progress.again and plan.progress.rows_done < plan.rows:
            # Mark the import as started before writing the first batch, so that the user can resume it without `again`.
            # Passing `again` a second time is unsafe: if the import had in fact completed, it would be applied twice.
            write([], plan.progress.rows_done)
            advice += ", but without --again"
        *first, last = _batches(plan)
        changed = 0
        for batch in first:
            rows_done = max(plan.progress.rows_done, plan.positions[batch[-1].after.key])
            write(batch, rows_done, *record.books(change.after.book_id for change in batch))
            changed += sum(change.is_visible for change in batch)
            on_progress(changed)
        write(last, plan.rows, *record.rest(), storage.PUBLISH)
    except (UnavailableError, storage.ConflictError) as error:
        raise type(error)(f"{error}. {advice}", code=error.code) from error
    on_progress(len(preview.changes))


def check_import(preview: ImportPreview, *, skip_problems: bool = False) -> None:
    """Raises RefusedError if `apply_import` would refuse the preview."""
    if preview.delivery_question:
        raise RefusedError(f"nothing was changed, because {preview.delivery_question}", argument="corrects")
    if preview.needs_again:
        raise RefusedError(
            "nothing was changed, because this list was already imported, and a repeat could put sold copies back "
            "or count a delivery twice",
            argument="again",
        )
    if preview.unclear:
        raise RefusedError(
            "nothing was changed, because orders hold copies of some of these books: say whether the quantities are "
            "the copies on hand, which include those copies, or the available copies",
            argument="counts",
        )
    if preview.may_be_delivery:
        raise RefusedError(
            "nothing was changed, because the quantities could be a delivery or the stock: choose their column as "
            "received, or say whether they are the copies on hand or the available copies",
            argument="counts",
        )
    if preview.problems and not skip_problems:
        raise RefusedError("nothing was imported, because some rows have problems", argument="skip_problems")


def shortages_after(shop: Shop, preview: ImportPreview) -> Sequence[str]:
    """Names the orders that cannot be filled after `apply_import`, including any placed since the preview.

    It never raises ShopError, because the import is complete.
    """
    counted = preview.plan.counted_keys
    if not counted:
        return ()
    try:
        books = candidates.read_named(shop, counted).books
    except ShopError:
        return preview.shortages
    return totals.describe_shortages(shop, [book for book in books if book.key in counted])


def record_export(shop: Shop) -> None:
    """Call this when the owner gets an export of the books, so that a count that is typed into it is trusted."""
    if export_is_old(shop):
        storage.transact(shop, [Operation(EXPORT_IS_OLD_KEY, 0)], ())


def _batches(plan: ImportPlan) -> list[list[BookChange]]:
    """Returns the changes of each transaction. Even a plan without writes has one, which marks it as complete."""
    batches: list[list[BookChange]] = []
    for run in _runs(plan):
        batches += storage.batches(run)
    return batches or [[]]


def _runs(plan: ImportPlan) -> Iterator[list[BookChange]]:
    """Splits the writes where the kind of movement changes, because a transaction has only one kind."""
    run: list[BookChange] = []
    current = None
    for change in plan.writes:
        kind = plan.kinds.get(change.after.key) or current
        if current and kind is not current:
            yield run
            run = []
        run.append(change)
        current = kind
    yield run
