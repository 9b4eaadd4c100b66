"""Imports a book list in three steps: `read_list`, `preview_import` and `apply_import`.

Each list has a progress key in the database, named after a digest of the list's rows. The transaction that writes a
batch also advances the progress key by compare-and-set. An interrupted import can therefore resume where it stopped,
and a repeated import is recognised.
"""

import datetime as dt
import hashlib
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import IO, Final

import msgspec

from bookstore.shop import storage
from bookstore.shop.book_lists.changes import Comparison
from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.currencies import prices_in
from bookstore.shop.book_lists.memory import Memory, Recall
from bookstore.shop.book_lists.outline import Outline, outline_of
from bookstore.shop.book_lists.problems import RowProblem
from bookstore.shop.book_lists.rows import BookRow, BookRows, read_rows
from bookstore.shop.book_lists.shop_locale import shop_in
from bookstore.shop.book_lists.tables import read_tables
from bookstore.shop.books import catalogue, catalogue_cache, totals
from bookstore.shop.books.levels import Level
from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError
from bookstore.shop.shop_book import BookChange, ShopBook
from utils.db_client.client import Operation
from utils.domain.money import CURRENCY_CODE
from utils.domain.movements import MovementKind
from utils.observe.counters import BOOKS_WITHOUT_VECTOR
from utils.pb.introspection_pb2 import GetCountersRequest

# The 1 in this prefix is the format version of the stored `_Progress`.
_PROGRESS_PREFIX: Final = "import:1:"
# This key is 1 from the import of one of the shop's own exports until the next export. An edited export can look
# exactly like a fresh one after its copies were sold, so the file alone cannot show that it is old.
_EXPORT_IS_OLD_KEY: Final = f"{_PROGRESS_PREFIX}export-is-old"
# The keys with this prefix hold the Memory of a header row. A database value has at most this length.
_MEMORY_PREFIX: Final = f"{_PROGRESS_PREFIX}choices:"
_MEMORY_LENGTH_MAX: Final = 16_384
_POLL_INTERVAL_S: Final = 1.0
# The suggestions service detects newly imported books within this time.
_DETECTION_DELAY_S: Final = 5.0
OnProgress = Callable[[int], None]


class _Progress(msgspec.Struct, frozen=True):
    rows_done: int = 0
    # A resumed import keeps the options with which it was started.
    again: bool = False
    restore: bool = False
    written_at: str = ""
    counts: Counts | None = None


class _Plan(msgspec.Struct, frozen=True):
    """Holds the changes that `apply_import` will write, and the database versions that the writes expect."""

    writes: Sequence[BookChange]
    positions: Mapping[str, int]
    rows: int
    progress: _Progress
    progress_key: str
    progress_version: int
    identities_version: int
    settings_version: int
    is_own_export: bool
    # Only the books whose stock changes have a kind.
    kinds: Mapping[str, MovementKind | None]
    # The keys of the list's books, if it has counts of the copies on hand.
    counted_keys: frozenset[str]


class ImportPreview(msgspec.Struct, frozen=True):
    """`problems` explains each rejected row. `notes` are warnings that do not prevent the import."""

    changes: Sequence[BookChange]
    unchanged: int
    problems: Sequence[RowProblem]
    notes: Sequence[str]
    # Warnings about the list as a whole, for example that it has already been imported.
    warnings: Sequence[str]
    # True if the option `again` is required. The list was imported before, and repeating the import would change the
    # stock or make a book available.
    needs_again: bool
    plan: _Plan
    # Describes the books whose plain quantity could mean either. If there are any, the option `counts` is required.
    unclear: Sequence[str] = ()
    # The copies on hand before and after the import, by the key of each book whose stock is changed by a count.
    on_hand: Mapping[str, tuple[int, int]] = {}
    # Names the orders that cannot be filled after the import.
    shortages: Sequence[str] = ()
    # The existing books for which the list has a total, with that total. It is empty if `counts` is given, or if an
    # earlier import of the list has settled what the totals mean.
    totals: Sequence[tuple[ShopBook, int]] = ()
    # True if a row that is not in the shop has no title.
    lacks_titles: bool = False

    def counts(self) -> str:
        """Returns a summary such as "2 new, 1 changed, 0 unchanged."."""
        new = sum(change.is_new for change in self.changes)
        withdrawn = sum(change.is_withdrawal for change in self.changes)
        counts = f"{new:,} new, {len(self.changes) - new - withdrawn:,} changed, {self.unchanged:,} unchanged"
        return f"{counts}, {withdrawn:,} withdrawn from sale." if withdrawn else f"{counts}."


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
    is_strict: bool = False,
    locale: str = "en",
    time_zone: str = "",
) -> BookRows:
    """Parses a CSV, TSV, Excel, JSON or ONIX file. Raises InvalidInputError if the file as a whole is unusable.

    If the list is unclear, that error is an UnclearListError, which has all the open questions.

    `columns` maps a field to the header to use, and `defaults` maps a field to the text for its empty cells. `currency`
    must be the shop's: `read_settings(shop).currency`. `on_outline` receives the file's sheets and columns, even if
    the columns are then refused as unclear. `rows.read_rows` explains the other arguments.

    The shop's `locale` suggests the encoding, and its `time_zone` decides which dated prices apply today.
    """
    with prices_in(currency), shop_in(locale, time_zone):
        tables = read_tables(file, encoding)
        if on_outline:
            on_outline(outline_of(tables, sheet))
        given = choices or Choices(columns=columns or {}, defaults=defaults or {})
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
    # The earlier choices go in either case, because the new ones may contradict them.
    storage.transact(shop, [Operation(_MEMORY_PREFIX + rows.memory_key, text if fits else "{}")], ())
    return "" if fits else "Your answers are too long to be remembered, so the next import needs them again."


def preview_import(
    shop: Shop, rows: BookRows, *, again: bool = False, restore: bool = False, counts: Counts | None = None
) -> ImportPreview:
    """Returns what the import would change, without writing anything.

    With `again`, the list's stock counts are applied even if the list was already imported or looks outdated. With
    `restore`, removed books in the list go back on sale. Raises RefusedError if the catalogue would grow beyond its
    limit, or if the prices were read in another currency than the shop's.

    `counts` says what a plain quantity, such as "Qty", means. Raises UnavailableError if the outcome depends on
    committed copies that cannot be read now. A Shop without `queue_nodes` takes every total for the available copies,
    and raises NotConfiguredError for `Counts.ON_HAND` and for the On hand cells of an export.
    """
    counts = _checked_answer(rows, counts)
    is_delivery = any(row.copies_added for row in rows.rows)
    # A delivery is identified by its books and quantities, not by the order of its rows. Sort the rows, so that an
    # interrupted import resumes at the right place even if the file has been reordered.
    listed = sorted(rows.rows, key=_delivered) if is_delivery else rows.rows
    key, total = _progress_key(map(_delivered if is_delivery else _cells, listed)), len(listed)
    stored, version = storage.read_json(shop, key, _Progress)
    progress, warnings, is_repeat = _Progress(0, again, restore, counts=counts), [], False
    if version and stored.rows_done < total:
        counts = stored.counts or counts
        progress = _Progress(stored.rows_done, again or stored.again, restore or stored.restore, counts=counts)
        warnings.append(f"An interrupted import of this list resumes after {stored.rows_done:,} of {total:,} rows.")
        if stored.counts:
            warnings.append(f"Its quantities are still read as {stored.counts.phrase}.")
    elif version and total:
        warnings.append(f"This list was already imported on {stored.written_at}.")
        is_repeat = not again
        if is_repeat and shop.has_queue:
            counts = counts or stored.counts
    if counts is Counts.ON_HAND or any(row.copies_on_hand is not None for row in listed):
        totals.require_queue(shop)
    inventory = catalogue_cache.read_inventory(shop)
    if rows.currency != inventory.currency and any(row.price_cents for row in listed):
        raise RefusedError(
            f"the list was read in {rows.currency}, but the shop's currency is {inventory.currency}: "
            "read the list again in that currency"
        )
    is_own_export = any(row.copies_exported is not None for row in listed)
    compare = partial(
        Comparison,
        listed,
        other_keys=inventory.other_keys,
        again=progress.again,
        restore=progress.restore,
        rows_done=progress.rows_done,
        layout=rows.layout,
        currency=inventory.currency,
        export_is_old=is_own_export and _export_is_old(shop),
        counts=counts,
    )
    has_counts = shop.has_queue and any(
        row.copies_on_hand is not None or row.counts is Counts.ON_HAND for row in listed
    )
    if shop.has_queue:
        compared, levels = _compared_with_levels(shop, compare, inventory.books, are_plain=not has_counts)
    else:
        compared, levels = compare(inventory.books), {}
        if compared.needs_committed:
            warnings.append(totals.QUEUE_UNKNOWN)
    counted = compared.listed_books() if has_counts or counts is Counts.ON_HAND else []
    catalogue.check_limit(inventory.books, compared.changes)
    problems = sorted((*rows.problems, *compared.problems), key=lambda problem: problem.row)
    notes = [*rows.notes, *compared.notes]
    if problems and is_delivery:
        warnings.append("If you skip rows of a delivery, import them later from a file without the other rows.")
    if compared.counts_ignored:
        warnings.append(f"Outdated counts that are not applied: {compared.counts_ignored:,}.")
    writes = compared.writes
    if is_repeat:
        # When a completed import is repeated, keep it marked as complete. Otherwise a later run could mistake it for an
        # interrupted import, resume it, and change the stock.
        progress = msgspec.structs.replace(stored, rows_done=total)
        writes = [_without_count(change) for change in compared.changes]
    plan = _Plan(
        writes,
        compared.positions,
        total,
        progress,
        key,
        version,
        inventory.identities_version,
        inventory.settings_version,
        is_own_export,
        {change.after.key: compared.kinds.get(change.after.key) for change in writes if change.copies_added},
        frozenset(book.key for book in counted),
    )
    needs_again = is_repeat and _changes_stock(compared, restore=restore)
    unclear = [compared.needs_committed[key] for key in compared.unclear]
    return ImportPreview(
        compared.changes,
        compared.unchanged,
        problems,
        notes,
        warnings,
        needs_again,
        plan,
        totals.describe_unclear(shop, unclear, compared.unclear, levels),
        _on_hand(compared, levels),
        totals.describe_shortages(shop, counted),
        () if counts or is_repeat or progress.rows_done else compared.totals,
        compared.lacks_titles,
    )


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
        if plan.is_own_export:
            storage.transact(shop, [Operation(_EXPORT_IS_OLD_KEY, 1)], ())
        if plan.progress.again and plan.progress.rows_done < plan.rows:
            # Mark the import as started before writing the first batch, so that the user can resume it without `again`.
            # Passing `again` a second time is unsafe: if the import had in fact completed, it would be applied twice.
            write([], plan.progress.rows_done)
            advice += ", but without --again"
        *first, last = [batch for run in _runs(plan) for batch in storage.batches(run)] or [[]]
        changed = 0
        for batch in first:
            write(batch, max(plan.progress.rows_done, plan.positions[batch[-1].after.key]))
            changed += sum(change.is_visible for change in batch)
            on_progress(changed)
        write(last, plan.rows, storage.PUBLISH)
    except (UnavailableError, storage.ConflictError) as error:
        raise type(error)(f"{error}. {advice}", code=error.code) from error
    on_progress(len(preview.changes))


def check_import(preview: ImportPreview, *, skip_problems: bool = False) -> None:
    """Raises RefusedError if `apply_import` would refuse the preview."""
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
    if preview.problems and not skip_problems:
        raise RefusedError("nothing was imported, because some rows have problems", argument="skip_problems")


def shortages_after(shop: Shop, preview: ImportPreview) -> Sequence[str]:
    """Names the orders that cannot be filled after `apply_import`, including any placed since the preview.

    It never raises ShopError, because the import is complete.
    """
    if not (counted := preview.plan.counted_keys):
        return ()
    try:
        books = catalogue_cache.read_inventory(shop).books
    except ShopError:
        return preview.shortages
    return totals.describe_shortages(shop, [book for book in books if book.key in counted])


def record_export(shop: Shop) -> None:
    """Call this when the owner gets an export of the books, so that a count that is typed into it is trusted."""
    if _export_is_old(shop):
        storage.transact(shop, [Operation(_EXPORT_IS_OLD_KEY, 0)], ())


def wait_until_indexed(shop: Shop, on_progress: Callable[[int, int], None] = lambda _done, _total: None) -> None:
    """Blocks until semantic search has indexed every book, and reports (done, total) while it waits."""
    detected_by, total = time.monotonic() + _DETECTION_DELAY_S, 0
    while True:
        counters = shop.run(shop.suggestions.GetCounters, GetCountersRequest(), timeout=TIMEOUT_S).counters
        left = int(counters.get(BOOKS_WITHOUT_VECTOR, 0))
        if not left and (total or time.monotonic() >= detected_by):
            return
        total = max(total, left)
        on_progress(total - left, total)
        time.sleep(_POLL_INTERVAL_S)


def _checked_answer(rows: BookRows, counts: Counts | None) -> Counts | None:
    """Refuses an answer that contradicts the headers, because either of the two may be the mistake."""
    if counts is None:
        return None
    counts, stated = Counts(counts), {row.counts for row in rows.rows if row.copies is not None}
    if len(stated) == 1 and (meaning := stated.pop()) and meaning is not counts:
        raise InvalidInputError(
            f"the list says that its quantities are {meaning.phrase}: correct its header if they are {counts.phrase}"
        )
    return counts


def _compared_with_levels(
    shop: Shop, compare: Callable[..., Comparison], books: Sequence[ShopBook], *, are_plain: bool
) -> tuple[Comparison, dict[str, Level]]:
    """Only a comparison shows which books need their levels. It is repeated if those levels change its input."""
    compared, levels = compare(books, committed={}), dict[str, Level]()
    while wanted := [book for key, book in compared.needs_committed.items() if key not in levels]:
        levels |= totals.read_levels(shop, wanted, are_plain=are_plain)
        if any(levels[book.key] != Level(book.copies, 0, book.missing) for book in wanted):
            # The stock must be of the same moment as the committed copies. The versions stay those of the inventory.
            books = [
                msgspec.structs.replace(book, copies=level.available, missing=level.missing)
                if (level := levels.get(book.key))
                else book
                for book in books
            ]
            compared = compare(books, committed={key: level.committed for key, level in levels.items()})
    return compared, levels


def _on_hand(compared: Comparison, levels: Mapping[str, Level]) -> dict[str, tuple[int, int]]:
    return {
        key: (levels[key].on_hand, levels[key].on_hand + change.copies_added)
        for change in compared.changes
        if (key := change.after.key) in levels and change.copies_added and compared.kinds[key] is MovementKind.COUNT
    }


def _runs(plan: _Plan) -> Iterator[list[BookChange]]:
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


def _export_is_old(shop: Shop) -> bool:
    entry = storage.read_entry(shop, _EXPORT_IS_OLD_KEY)
    return bool(entry and entry.value)


def _changes_stock(compared: Comparison, *, restore: bool) -> bool:
    offers_a_book = not restore and any(change.is_new for change in compared.changes)
    return offers_a_book or compared.counts_ignored > 0 or any(change.copies_added for change in compared.changes)


def _without_count(change: BookChange) -> BookChange:
    """Returns a copy of the change that leaves `counted` alone, so that an old list cannot overwrite a newer count."""
    counted = change.before.details.counted if change.before else None
    return BookChange(change.before, change.after.with_details(counted=counted))


def _delivered(row: BookRow) -> tuple[str, int]:
    return row.book_id or row.isbn or row.sku or row.title, row.copies_added or 0


def _cells(row: BookRow) -> dict[str, object]:
    """Returns the row's non-empty fields without its row number, so that the list's digest ignores the file format."""
    cells = msgspec.structs.asdict(row).items()
    # Earlier releases had no `counts`, and the lists that they imported must keep their digests.
    return {name: value for name, value in cells if name not in ("row", "counts") and value not in (None, "", ())}


def _progress_key(rows: Iterable[object]) -> str:
    digest = hashlib.sha256()
    for row in rows:
        digest.update(msgspec.json.encode(row))
    return _PROGRESS_PREFIX + digest.hexdigest()[:32]
