"""Compares a book list with the catalogue to find new books, changed books and rows that must be rejected."""

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from bookstore.shop.book_lists import names
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.problems import RowProblem
from bookstore.shop.book_lists.rows import BookRow
from bookstore.shop.books.matching import MatchError, MatchIndex, corrected_title
from bookstore.shop.shop_book import BookChange, ShopBook, suffixed_key
from utils.catalogue.attributes import DETAIL_FIELDS
from utils.catalogue.details import BookDetails, own_book_id
from utils.domain.lab_orders import is_lab_key
from utils.domain.money import CURRENCY_CODE
from utils.domain.movements import MovementKind
from utils.domain.order import QUANTITY_MAX


class Comparison:
    """Computes the changes that the rows would make to a catalogue, without writing anything.

    A new book never gets a key from `other_keys`. With `again`, a stock count is applied even if it looks outdated.
    With `restore`, a removed book that matches a row goes back on sale. `rows_done` is the number of rows that an
    interrupted import has already written. `layout` names the kind of file in messages. `currency` is the shop's.
    `export_is_old` means that an export of the shop was imported, and that no export has been made since.

    `counts` is what a plain quantity means. `committed` has the committed copies by book key. If it is None, they
    cannot be known, and every total sets the available copies.

    If the list corrects a delivery, `already_delivered` has that delivery's copies by book id, and only the difference
    is added. `has_rejected_rows` means that the list had further rows, which could not be read.
    """

    def __init__(
        self,
        rows: Sequence[BookRow],
        shop: Sequence[ShopBook],
        *,
        other_keys: Collection[str] = (),
        again: bool = False,
        restore: bool = False,
        rows_done: int = 0,
        layout: str = "",
        currency: str = CURRENCY_CODE,
        export_is_old: bool = False,
        counts: Counts | None = None,
        committed: Mapping[str, int] | None = None,
        already_delivered: Mapping[str, int] = {},
        has_rejected_rows: bool = False,
    ) -> None:
        self._other_keys = other_keys
        self._again = again
        self._restore = restore
        self._layout = layout
        self._currency = currency
        self._export_is_old = export_is_old
        self._counts = counts
        self._committed = committed
        self._already_delivered = already_delivered
        self._index = MatchIndex(shop, rows)
        self._rows_by_key: dict[str, int] = {}
        self._left_out = 0

        self.changes: list[BookChange] = []
        # `writes` holds everything in `changes`, plus the changes that only record an imported stock count. For each
        # book key in `writes`, `positions` says how many rows of the import are complete after that write.
        self.writes: list[BookChange] = []
        self.positions: dict[str, int] = {}
        self.problems: list[RowProblem] = []
        self.notes: list[str] = []
        self.unchanged = 0
        self.lacks_titles = False
        # The number of rows whose stock figure looked outdated and was ignored.
        self.counts_ignored = 0
        # The books whose outcome depends on their committed copies, by book key.
        self.needs_committed: dict[str, ShopBook] = {}
        # The quantities that are not applied, by book key. Each could mean the available copies or those on hand.
        self.unclear: dict[str, int] = {}
        # The existing books for which the list has a total, with that total. An export's On hand cells are left out.
        self.totals: list[tuple[ShopBook, int]] = []
        # How to record each change of stock. A new book with a plain quantity has no entry.
        self.kinds: dict[str, MovementKind] = {}
        # The copies that the list says were delivered, by book id. They include all the copies of a new book.
        self.delivered: dict[str, int] = {}
        self.warnings: list[str] = []

        self._plan_all(rows, rows_done)
        if already_delivered and not rows_done:
            self._plan_unlisted(has_rejected_rows=has_rejected_rows or bool(self.problems))

    def listed_books(self) -> list[ShopBook]:
        """Returns the books of the accepted rows, as they will be after the import."""
        return [self._index.by_key[key] for key in self._rows_by_key]

    def _plan_all(self, rows: Sequence[BookRow], rows_done: int) -> None:
        # Rows that are not for sale are processed last. Otherwise the row of a sold copy could withdraw a similar copy
        # that is still on sale.
        ordered = sorted(rows, key=lambda row: row.for_sale is False)
        for position, row in enumerate(ordered, start=1):
            if position <= rows_done:
                self._note_written(row)
                continue
            try:
                self._plan(position, row)
            except MatchError as error:
                self.problems.append(RowProblem(row.row, "", str(error)))
        if self._left_out:
            rows_are = "1 row is" if self._left_out == 1 else f"{self._left_out:,} rows are"
            self.notes.insert(0, f"{rows_are} left out because the status is not “for sale”.")

    def _plan_unlisted(self, *, has_rejected_rows: bool) -> None:
        """Removes the delivered copies of the books that the corrected list no longer has.

        These writes come first, so an import that has completed any row has also completed them.
        """
        others = (book for key, book in self._index.by_key.items() if key not in self._rows_by_key)
        unlisted = [book for book in others if book.book_id in self._already_delivered]
        if has_rejected_rows:
            self.warnings += (
                f"“{book.title}” keeps its delivered copies, because a row with a problem may be about it."
                for book in unlisted
            )
            return
        changes = [BookChange(book, self._with_delivery(book, 0)) for book in unlisted]
        changes = [change for change in changes if change.is_visible]
        self.delivered |= {book.book_id: 0 for book in unlisted}
        self.positions |= {change.after.key: 0 for change in changes}
        self.changes = changes + self.changes
        self.writes = changes + self.writes

    def _note_written(self, row: BookRow) -> None:
        """Notes the book of a row that an interrupted import has written, so that a later duplicate is detected."""
        try:
            book = self._index.find(row)
        except MatchError:
            return
        if book:
            self._rows_by_key.setdefault(book.key, row.row)

    def _plan(self, position: int, row: BookRow) -> None:
        before = self._index.find(row)
        earlier = self._rows_by_key.get(before.key) if before else None
        if row.for_sale is False:
            if before is None or earlier is not None:
                self._left_out += 1
                return
            after = before.with_details(removed=True)
        elif earlier is not None:
            raise MatchError(f"is the same book as row {earlier}: add them up in one row, or give each its own SKU")
        elif before is None:
            after = self._new(row)
        else:
            after = self._updated(_without_needless_defaults(row, before), before)
        self._rows_by_key[after.key] = row.row
        if before is None:
            self.delivered[after.book_id] = after.copies
        elif row.copies_added is not None and row.for_sale is not False:
            self.delivered[after.book_id] = row.copies_added
        change = BookChange(before, after)
        if change.is_visible:
            self.changes.append(change)
            self._index.put(after)
        else:
            self.unchanged += 1
        if after != before:
            self.writes.append(change)
            self.positions[after.key] = position

    def _new(self, row: BookRow) -> ShopBook:
        total, counts = self._total(row)
        is_delivery = row.copies_added is not None
        copies = row.copies_added if is_delivery else total
        similar = self._index.similar(row)
        if not row.title:
            self.lacks_titles = True
        if not row.title or row.price_cents is None or copies is None:
            raise MatchError(self._why_incomplete(row, copies, similar))
        _check_stock(copies)
        if similar:
            self.notes.append(f"Row {row.row} is added as a separate item beside {similar.describe()}.")

        key = self._free_key(row)
        if is_delivery:
            self.kinds[key] = MovementKind.DELIVERY
        elif counts is Counts.ON_HAND:
            self.kinds[key] = MovementKind.COUNT
        book = ShopBook(key, BookDetails(counted=total), price_cents=0, copies=copies, currency=self._currency)
        return _with_cells(book, row, title=row.title)

    def _why_incomplete(self, row: BookRow, copies: int | None, similar: ShopBook | None) -> str:
        """Says what the row lacks for a new book, and which existing book it may have meant."""
        needed = {"a title": row.title or None, "a price": row.price_cents, "copies": copies}
        missing = [name for name, value in needed.items() if value is None]
        message = f"is not in the shop, and a new book needs {' and '.join(missing)}"
        if self._layout:
            message += f", which this {self._layout} record lacks"
        if similar:
            message += f". The shop has {similar.describe()}"
            if not row.condition and names.condition_key(similar.details.condition):
                message += ". If you mean that copy, add its condition or SKU"
        return message

    def _free_key(self, row: BookRow) -> str:
        # A book's id is derived from its key. If the file is another shop's export, a later row may own the id that
        # this row's plain title would produce. So a row with a different id gets a suffixed key.
        key = row.title if row.book_id in ("", own_book_id(row.title)) else suffixed_key(row.title)
        while key in self._index.by_key or key in self._other_keys or is_lab_key(key):
            key = suffixed_key(row.title)
        return key

    def _updated(self, row: BookRow, book: ShopBook) -> ShopBook:
        stays_removed = book.details.removed and not self._restore
        after = _with_cells(book, row, title=corrected_title(row, book), removed=stays_removed)
        if row.price_cents:
            after = replace(after, currency=self._currency)
        if not stays_removed and (objection := after.why_not_restorable(self._currency)):
            raise MatchError(f"has no price: {objection}")
        after = self._with_stock(row, book, after)
        if stays_removed:
            self.notes.append(f"Row {row.row}: “{book.title}” was removed, and stays off sale (--restore).")
        elif not row.condition and not row.sku and not row.book_id and names.condition_key(book.details.condition):
            self.notes.append(f"Row {row.row} has no condition, and is taken for {book.describe()}.")
        return after

    def _total(self, row: BookRow) -> tuple[int | None, Counts | None]:
        if row.copies_on_hand is not None:
            return row.copies_on_hand, Counts.ON_HAND
        return row.copies, row.counts or self._counts

    def _with_delivery(self, book: ShopBook, copies: int) -> ShopBook:
        earlier = self._already_delivered.get(book.book_id, 0)
        difference = copies - earlier
        if earlier and book.copies + difference < 0:
            self.warnings.append(
                f"The correction lowers the stock of “{book.title}” by {-difference:,}, but only {book.copies:,} "
                "can be removed, because the rest were sold or ordered. Count this book."
            )
            difference = -book.copies
        _check_stock(book.copies + difference)
        self.kinds[book.key] = MovementKind.CORRECTION if earlier else MovementKind.DELIVERY
        return book.with_copies_added(difference)

    def _with_stock(self, row: BookRow, book: ShopBook, after: ShopBook) -> ShopBook:
        if row.copies_added is not None:
            return self._with_delivery(after, row.copies_added)
        total, counts = self._total(row)
        knows_orders = self._committed is not None
        has_count = row.copies_on_hand is not None or (knows_orders and row.counts is Counts.ON_HAND)
        if total is None or (total == row.copies_exported and not has_count):
            return after
        if row.copies_on_hand is None:
            self.totals.append((book, total))
        committed = (self._committed or {}).get(book.key, 0)
        if counts is Counts.ON_HAND and knows_orders:
            self.needs_committed[book.key] = book
            on_hand = book.copies + committed - book.missing
            if self._is_outdated(row, book, total, on_hand, is_count=True):
                return after
            self.kinds[book.key] = MovementKind.COUNT
            return after.with_details(counted=total).with_copies_added(total - on_hand)
        if self._is_outdated(row, book, total, book.copies, is_count=False):
            return after
        if counts is not Counts.AVAILABLE:
            self.needs_committed[book.key] = book
            if knows_orders and (committed or book.missing):
                self.unclear[book.key] = total
                return after
        self.kinds[book.key] = MovementKind.CORRECTION
        return after.with_details(counted=total).with_available(total)

    def _is_outdated(self, row: BookRow, book: ShopBook, total: int, now: int, *, is_count: bool) -> bool:
        """`now` is the book's stock, in the same sense as `total`. Raises MatchError if the row's export is stale."""
        if total == now or self._again:
            return False
        unit = " on hand" if is_count else ""
        # An export that shows the current stock is taken to be newer than the sales. An older export looks the same if
        # the stock has since returned to that value. For a count it proves nothing, because a parcel leaves without
        # changing the available copies.
        is_fresh = row.copies_exported == book.copies and not self._export_is_old and not is_count
        if total == book.details.counted and is_fresh:
            self.notes.append(
                f"Row {row.row}: the stock of “{book.title}” goes back to {total}, as an earlier import "
                "stated it. If this export is older than that import, export again."
            )
        # An export's On hand cell starts empty, so somebody typed its number. Ignoring one that is below the stock
        # would leave copies on sale that the count did not find.
        elif total == book.details.counted and (row.copies_on_hand is None or total > now):
            self.counts_ignored += 1
            self.notes.append(
                f"Row {row.row}: the stock of “{book.title}” stays at {now}{unit}, because it has changed since "
                f"an earlier import stated the same count of {total} (--again)."
            )
            return True
        # Orders that were placed since the export lower the available copies, but not those on hand.
        committed = now - book.copies + book.missing if is_count else 0
        if row.copies_exported is not None and not book.copies <= row.copies_exported <= book.copies + committed:
            raise MatchError(
                f"sets the copies of “{book.title}” to {total}{unit}, but the stock has gone from "
                f"{row.copies_exported} to {book.copies} since the export: export again, or confirm with --again"
            )
        return False


def _without_needless_defaults(row: BookRow, book: ShopBook) -> BookRow:
    """A default never replaces a value that the book already has, such as its stock."""
    has = {"price_cents", "copies", *(name for name in DETAIL_FIELDS if getattr(book.details, name))}
    blank = BookRow(row.row)
    return replace(row, **{name: getattr(blank, name) for name in row.defaulted if name in has})


def _with_cells(book: ShopBook, row: BookRow, **details: object) -> ShopBook:
    """Returns the book with the row's values. An empty cell leaves the book's current value unchanged."""
    details |= {name: value for name in DETAIL_FIELDS if (value := getattr(row, name))}
    return replace(book.with_details(**details), price_cents=row.price_cents or book.price_cents)


def _check_stock(copies: int) -> None:
    if not 0 <= copies <= QUANTITY_MAX:
        raise MatchError(f"would leave {copies:,} copies, but a book has from 0 to {QUANTITY_MAX:,}")
