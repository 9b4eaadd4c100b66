"""Works out what the import of a book list would change, and plans its writes. It writes nothing."""

from collections.abc import Mapping, Sequence
from functools import partial

import msgspec

from bookstore.shop import storage
from bookstore.shop.book_lists.count_columns import counts_of
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.headings import is_certain
from bookstore.shop.book_lists.problems import RowProblem
from bookstore.shop.book_lists.questions import Question
from bookstore.shop.book_lists.rows import BookRows
from bookstore.shop.books import catalogue, deliveries, totals
from bookstore.shop.books.comparison import Comparison
from bookstore.shop.books.deliveries import StockDelivery
from bookstore.shop.books.import_progress import (
    ImportProgress,
    Start,
    export_is_old,
    find_start,
    is_delivery,
    is_own_export,
)
from bookstore.shop.books.levels import Level
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.shop_book import BookChange, ShopBook
from utils.domain.movements import MovementKind


class ImportPlan(msgspec.Struct, frozen=True):
    """Holds the changes that `apply_import` will write, and the database versions that the writes expect."""

    writes: Sequence[BookChange]
    positions: Mapping[str, int]
    rows: int
    progress: ImportProgress
    progress_key: str
    progress_version: int
    identities_version: int
    settings_version: int
    is_own_export: bool
    # Only the books whose stock changes have a kind.
    kinds: Mapping[str, MovementKind | None]
    # The keys of the list's books, if it has counts of the copies on hand.
    counted_keys: frozenset[str]
    # The keys of the books for which the list states the stock that they have.
    confirmed_keys: frozenset[str]
    # The record of the list's delivery so far, and the copies to record in it, by book id.
    delivery: StockDelivery = StockDelivery()
    delivered: Mapping[str, int] = {}


class ImportPreview(msgspec.Struct, frozen=True):
    """What an import would change. `problems` explains each rejected row, and `notes` do not prevent the import."""

    changes: Sequence[BookChange]
    unchanged: int
    problems: Sequence[RowProblem]
    notes: Sequence[str]
    # Warnings about the list as a whole, for example that it has already been imported.
    warnings: Sequence[str]
    # True if the option `again` is required. The list was imported before, and repeating the import would change the
    # stock or make a book available.
    needs_again: bool
    plan: ImportPlan
    # Describes the books whose quantity could mean the available copies or those on hand. If there are any, the option
    # `counts` is required.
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
    # True if the list has a plain quantity, such as "Qty", for existing books, which could be a delivery or a total.
    may_be_delivery: bool = False
    # If the list resembles an earlier delivery, the option `corrects` is required. These answers have its values.
    delivery_question: Question | None = None

    @property
    def needs_meaning(self) -> bool:
        """Whether the owner must say what the quantities mean."""
        return (bool(self.unclear) or self.may_be_delivery) and not self.needs_again

    def counts(self) -> str:
        """Returns a summary such as "2 new, 1 changed, 0 unchanged."."""
        new = sum(change.is_new for change in self.changes)
        withdrawn = sum(change.is_withdrawal for change in self.changes)
        counts = f"{new:,} new, {len(self.changes) - new - withdrawn:,} changed, {self.unchanged:,} unchanged"
        return f"{counts}, {withdrawn:,} withdrawn from sale." if withdrawn else f"{counts}."


def preview_import(
    shop: Shop,
    rows: BookRows,
    *,
    again: bool = False,
    restore: bool = False,
    counts: Counts | None = None,
    corrects: str | None = None,
) -> ImportPreview:
    """Returns what the import would change, without writing anything.

    With `again`, the list's stock counts are applied even if the list was already imported or looks outdated. With
    `restore`, removed books in the list go back on sale. Raises RefusedError if the catalogue would grow beyond its
    limit, or if the prices were read in another currency than the shop's.

    `counts` says what a plain quantity, such as "Qty", means. Raises UnavailableError if the outcome depends on
    committed copies that cannot be read now. A Shop without `queue_nodes` takes every total for the available copies,
    and raises NotConfiguredError for `Counts.ON_HAND` and for the On hand cells of an export.

    `corrects` is the id of the delivery that the list corrects, or "" if it is a new delivery. Raises NotFoundError for
    an unknown id.
    """
    requested = ImportProgress(
        again=again,
        restore=restore,
        counts=_checked_answer(rows, counts),
        delivery_id=_delivery_id(rows, counts, corrects),
    )
    start = find_start(shop, rows.rows, requested, is_correction=bool(corrects))
    delivery_id = start.progress.delivery_id
    delivery = deliveries.read(shop, delivery_id, must_exist=bool(corrects) and delivery_id == corrects)
    counts = start.progress.counts
    if counts is Counts.ON_HAND or any(row.copies_on_hand is not None for row in rows.rows):
        totals.require_queue(shop)
    inventory = catalogue.read_for_rows(shop, start.rows, delivery.copies)
    _check_currency(rows, inventory.currency)

    has_counts = shop.has_queue and _states_copies_on_hand(rows)
    compared, levels = _compare(shop, rows, start, inventory, delivery, are_plain=not has_counts)
    catalogue.check_limit(inventory.books, compared.changes)

    counted = compared.listed_books() if has_counts or counts is Counts.ON_HAND else []
    problems = sorted((*rows.problems, *compared.problems), key=lambda problem: problem.row)
    unclear = [compared.needs_committed[key] for key in compared.unclear]
    is_meaning_settled = counts or start.is_repeat or start.progress.rows_done
    plain_totals = () if is_meaning_settled else compared.totals
    is_resumed = start.progress.rows_done or delivery.parts
    question = None
    if is_delivery(rows.rows) and corrects is None and not start.progress.again and not is_resumed:
        question = deliveries.question_about(shop, compared.delivered, is_repeat=start.is_repeat)
    return ImportPreview(
        changes=compared.changes,
        unchanged=compared.unchanged,
        problems=problems,
        notes=[*rows.notes, *compared.notes],
        warnings=_warnings(shop, start, compared),
        needs_again=start.is_repeat and _changes_stock(compared, restore=restore),
        plan=_plan(start, inventory, compared, counted, delivery),
        unclear=totals.describe_unclear(shop, unclear, compared.unclear, levels),
        on_hand=_on_hand(compared, levels),
        shortages=totals.describe_shortages(shop, counted),
        totals=plain_totals,
        lacks_titles=compared.lacks_titles,
        may_be_delivery=_has_plain_quantities(rows) and any(not book.sample_id for book, _ in plain_totals),
        delivery_question=question,
    )


def _delivery_id(rows: BookRows, counts: Counts | None, corrects: str | None) -> str:
    """Returns "" if the list cannot be a delivery."""
    if any(row.copies_added is not None for row in rows.rows):
        return corrects or deliveries.new_id()
    if corrects:
        raise InvalidInputError("the list has no received copies, so it cannot correct a delivery", argument="corrects")
    # Nobody is asked what the quantities of new books mean, so only its correction may reveal a list as a delivery.
    return deliveries.new_id() if not counts and _has_plain_quantities(rows) else ""


def _has_plain_quantities(rows: BookRows) -> bool:
    """Returns whether neither the owner, the kind of file nor the heading says that the quantities are the stock."""
    if rows.layout or "copies" in rows.choices.columns:
        return False
    if not any(question.field == "copies" and question.may_add for question in rows.questions):
        return False
    headings = [column.heading for column in rows.columns if column.field == "copies"]
    # "Copies" is the shop's own heading for the stock.
    return not any(each.casefold() == "copies" or is_certain(each) or counts_of(each) for each in headings)


def _checked_answer(rows: BookRows, counts: Counts | None) -> Counts | None:
    """Refuses an answer that contradicts the headers, because either of the two may be the mistake."""
    if counts is None:
        return None
    counts = Counts(counts)
    stated = {row.counts for row in rows.rows if row.copies is not None}
    meaning = stated.pop() if len(stated) == 1 else None
    if meaning and meaning is not counts:
        raise InvalidInputError(
            f"the list says that its quantities are {meaning.phrase}: correct its header if they are {counts.phrase}"
        )
    return counts


def _check_currency(rows: BookRows, currency: str) -> None:
    if rows.currency != currency and any(row.price_cents for row in rows.rows):
        raise RefusedError(
            f"the list was read in {rows.currency}, but the shop's currency is {currency}: "
            "read the list again in that currency"
        )


def _states_copies_on_hand(rows: BookRows) -> bool:
    return any(row.copies_on_hand is not None or row.counts is Counts.ON_HAND for row in rows.rows)


def _compare(
    shop: Shop, rows: BookRows, start: Start, inventory: storage.Inventory, delivery: StockDelivery, *, are_plain: bool
) -> tuple[Comparison, dict[str, Level]]:
    """Compares the rows with the inventory. Also returns the levels that were read for it, by book key."""
    compare = partial(
        Comparison,
        start.rows,
        other_keys=inventory.other_keys,
        again=start.progress.again,
        restore=start.progress.restore,
        rows_done=start.progress.rows_done,
        layout=rows.layout,
        currency=inventory.currency,
        export_is_old=is_own_export(start.rows) and export_is_old(shop),
        counts=start.progress.counts,
        already_delivered=delivery.copies,
        has_rejected_rows=bool(rows.problems),
    )
    books = inventory.books
    if not shop.has_queue:
        return compare(books), {}

    # Only a comparison shows which levels are needed. So assume that no copy is committed, and compare again if the
    # levels turn out differently.
    compared = compare(books, committed={})
    levels: dict[str, Level] = {}
    while True:
        unread = [book for key, book in compared.needs_committed.items() if key not in levels]
        if not unread:
            return compared, levels
        levels |= totals.read_levels(shop, unread, are_plain=are_plain)
        are_as_assumed = all(
            levels[book.key] == Level(book.copies, committed=0, missing=book.missing) for book in unread
        )
        if not are_as_assumed:
            books = [_at_level(book, levels.get(book.key)) for book in books]
            compared = compare(books, committed={key: level.committed for key, level in levels.items()})


def _at_level(book: ShopBook, level: Level | None) -> ShopBook:
    """Gives the book the stock that was read together with its committed copies. It keeps its versions."""
    if level is None:
        return book
    return msgspec.structs.replace(book, copies=level.available, missing=level.missing)


def _warnings(shop: Shop, start: Start, compared: Comparison) -> list[str]:
    warnings = [*start.warnings, *compared.warnings]
    if compared.needs_committed and not shop.has_queue:
        warnings.append(totals.QUEUE_UNKNOWN)
    if compared.counts_ignored:
        warnings.append(f"Outdated counts that are not applied: {compared.counts_ignored:,}.")
    return warnings


def _plan(
    start: Start,
    inventory: storage.Inventory,
    compared: Comparison,
    counted: Sequence[ShopBook],
    delivery: StockDelivery,
) -> ImportPlan:
    progress = start.progress
    writes = compared.writes
    if start.is_repeat:
        # When a completed import is repeated, keep it marked as complete. Otherwise a later run could mistake it for an
        # interrupted import, resume it, and change the stock.
        progress = msgspec.structs.replace(start.stored, rows_done=len(start.rows))
        writes = [_without_count(change) for change in compared.changes]
    keys_with_movement = [change.after.key for change in writes if change.copies_added]
    return ImportPlan(
        writes=writes,
        positions=compared.positions,
        rows=len(start.rows),
        progress=progress,
        progress_key=start.key,
        progress_version=start.version,
        identities_version=inventory.identities_version,
        settings_version=inventory.settings_version,
        is_own_export=is_own_export(start.rows),
        kinds={key: compared.kinds.get(key) for key in keys_with_movement},
        counted_keys=frozenset(book.key for book in counted),
        confirmed_keys=_confirmed_keys(compared).difference(keys_with_movement),
        delivery=delivery,
        delivered=_unrecorded(compared.delivered, delivery) if delivery.delivery_id and not start.is_repeat else {},
    )


def _confirmed_keys(compared: Comparison) -> frozenset[str]:
    counted = (key for key, kind in compared.kinds.items() if kind is MovementKind.COUNT)
    return frozenset(counted).union(book.key for book, total in compared.totals if total == book.copies)


def _unrecorded(delivered: Mapping[str, int], delivery: StockDelivery) -> dict[str, int]:
    return {book_id: copies for book_id, copies in delivered.items() if copies != delivery.copies.get(book_id, 0)}


def _on_hand(compared: Comparison, levels: Mapping[str, Level]) -> dict[str, tuple[int, int]]:
    on_hand = {}
    for change in compared.changes:
        key = change.after.key
        if key in levels and change.copies_added and compared.kinds[key] is MovementKind.COUNT:
            before = levels[key].on_hand
            on_hand[key] = (before, before + change.copies_added)
    return on_hand


def _changes_stock(compared: Comparison, *, restore: bool) -> bool:
    offers_a_book = not restore and any(change.is_new for change in compared.changes)
    return offers_a_book or compared.counts_ignored > 0 or any(change.copies_added for change in compared.changes)


def _without_count(change: BookChange) -> BookChange:
    """Returns a copy of the change that leaves `counted` alone, so that an old list cannot overwrite a newer count."""
    counted = change.before.details.counted if change.before else None
    return BookChange(change.before, change.after.with_details(counted=counted))
