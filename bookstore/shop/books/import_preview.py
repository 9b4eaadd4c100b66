"""Works out what the import of a book list would change, and plans its writes. It writes nothing."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

import msgspec

from bookstore.shop import storage
from bookstore.shop.book_lists.changes import Comparison
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.problems import RowProblem
from bookstore.shop.book_lists.rows import BookRows
from bookstore.shop.books import catalogue, catalogue_cache, totals
from bookstore.shop.books.import_progress import Progress, delivered, export_is_old, filled_cells, progress_key
from bookstore.shop.books.levels import Level
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.shop_book import BookChange, ShopBook
from utils.domain.movements import MovementKind


class Plan(msgspec.Struct, frozen=True):
    """Holds the changes that `apply_import` will write, and the database versions that the writes expect."""

    writes: Sequence[BookChange]
    positions: Mapping[str, int]
    rows: int
    progress: Progress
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
    plan: Plan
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
    listed = sorted(rows.rows, key=delivered) if is_delivery else rows.rows
    key, total = progress_key(map(delivered if is_delivery else filled_cells, listed)), len(listed)
    stored, version = storage.read_json(shop, key, Progress)
    progress, warnings, is_repeat = Progress(0, again, restore, counts=counts), [], False
    if version and stored.rows_done < total:
        counts = stored.counts or counts
        progress = Progress(stored.rows_done, again or stored.again, restore or stored.restore, counts=counts)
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
        export_is_old=is_own_export and export_is_old(shop),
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
    plan = Plan(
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


def _changes_stock(compared: Comparison, *, restore: bool) -> bool:
    offers_a_book = not restore and any(change.is_new for change in compared.changes)
    return offers_a_book or compared.counts_ignored > 0 or any(change.copies_added for change in compared.changes)


def _without_count(change: BookChange) -> BookChange:
    """Returns a copy of the change that leaves `counted` alone, so that an old list cannot overwrite a newer count."""
    counted = change.before.details.counted if change.before else None
    return BookChange(change.before, change.after.with_details(counted=counted))
