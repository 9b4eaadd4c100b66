"""Changes a book's stock by a difference, at most once, so that a concurrent sale is never undone."""

import contextlib
import hashlib
from typing import Final, Self

import msgspec
from msgspec.structs import replace

from bookstore.connection import TIMEOUT_S
from bookstore.shop import storage
from bookstore.shop.books import browsing, checkpoints, levels, recounts
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError, UnavailableError
from bookstore.shop.shop_book import ShopBook
from utils.db_client import keys
from utils.db_client.client import Operation
from utils.domain.movements import MovementKind
from utils.domain.order import QUANTITY_MAX

# Keys cannot be deleted, so a key for each scan at the counter would fill the database. Request ids are therefore
# spread over 4,096 keys, each of which keeps its newest ones.
_REQUESTS_PER_KEY: Final = 32


class StockChange(msgspec.Struct, frozen=True):
    """`book` has the stock after the change. `is_repeat` is True if an earlier call had already applied the change."""

    book: ShopBook
    is_repeat: bool


class StaleStockError(RefusedError):
    """The stock has changed since the editor saw it, and not only through sales."""


class Baseline(msgspec.Struct, frozen=True):
    """The stock that an editor started from: the available copies or, for a count, the copies on hand.

    A count has a `checkpoint`. Without one, only the price's version tells a sale from other changes: every edit and
    every delivery also rewrites the price, and a sale does not.
    """

    copies: int
    price_cents: int
    price_version: int
    checkpoint: checkpoints.Checkpoint | None = None

    @classmethod
    def of(cls, book: ShopBook) -> Self:
        return cls(book.copies, book.price_cents, book.price_version)

    def edits_of(self, book: ShopBook) -> int:
        """Returns how often the stock was edited or delivered since. A second change of the price counts as one."""
        price_changes = 0 if book.price_cents == self.price_cents else 1
        return book.price_version - self.price_version - price_changes

    def holds_for(self, book: ShopBook, *, is_count: bool = False) -> bool:
        """Returns whether the stock is the same, or has fallen only through sales.

        A count also fails after an edit that sales have cancelled out, because the edit may have found the same copies.
        """
        if book.copies == self.copies and not is_count:
            return True
        return book.copies <= self.copies and not self.edits_of(book)


def count_baseline(shop: Shop, book: ShopBook) -> Baseline:
    """Returns what a count of this book starts from. Raises UnavailableError as `levels.exact_levels` does."""
    level, checkpoint = checkpoints.take(shop, book)
    return replace(Baseline.of(book), copies=level.on_hand, checkpoint=checkpoint)


def set_stock(
    shop: Shop,
    book_id: str,
    copies: int,
    seen: Baseline,
    *,
    request_id: str,
    is_count: bool = False,
    operator: str = "",
) -> ShopBook | None:
    """Changes the stock from `seen` to `copies`, less any sales since. Returns None if there is nothing to change.

    With `is_count`, both are copies on hand, and `seen` comes from `count_baseline`. A count below the committed copies
    is recorded too, and the result then has `missing` copies.

    Raises RefusedError if the stock has changed in another way, or if too few copies are left. After UnavailableError,
    repeat the call with the same `seen` and `request_id`. `copies` may differ.
    """

    def attempt() -> ShopBook | None:
        book = browsing.book_with_id(shop, book_id)
        baseline, earlier_changes, record_request = _resume(shop, book, copies, seen, request_id)
        difference = copies - baseline.copies
        if earlier_changes and not difference:
            return _with_current_stock(shop, book)

        if is_count:
            # Even a count that confirms `seen` is checked, because it may include a delivery that has arrived since.
            _check_count(shop, book, copies, baseline, own_movements=earlier_changes)
        elif difference and not baseline.holds_for(book):
            raise _stale(book.copies)
        if not difference:
            recounts.note_counts(shop, [book.key] if is_count else [])
            return None
        if not 0 <= copies <= QUANTITY_MAX:
            raise InvalidInputError(f"a book can have 0 to {QUANTITY_MAX:,} copies", argument="copies")

        if not is_count and difference > 0:
            # Added copies first replace the missing ones, so those must be added too.
            difference += book.missing
        guard = Operation(keys.price_key(book.key), put=book.price_cents, expected_version=book.price_version)
        change = Operation(keys.stock_key(book.key), add=difference)
        cause = storage.cause_of(MovementKind.COUNT if is_count else MovementKind.CORRECTION, operator)
        storage.transact(shop, [*record_request, guard, change], [book], cause)
        return _with_current_stock(shop, book.with_copies_added(difference))

    return storage.retry_conflicts(attempt)


def _resume(
    shop: Shop, book: ShopBook, copies: int, seen: Baseline, request_id: str
) -> tuple[Baseline, int, list[Operation]]:
    """Returns the baseline after the request's earlier changes, their number, and the operations that record the next.

    What is left to do after each change has a request id of its own, so that it can be repeated safely too.
    """
    changes = 0
    while True:
        applied, record_request = marker(shop, book, f"{copies - seen.copies:+}", "", request_id + "+" * changes)
        if not applied:
            return seen, changes, record_request
        seen = replace(seen, copies=seen.copies + int(applied), price_version=seen.price_version + 1)
        changes += 1


def _check_count(shop: Shop, book: ShopBook, copies: int, seen: Baseline, *, own_movements: int) -> None:
    """Raises StaleStockError unless a count of `copies` can still be applied as a difference from `seen`."""
    on_hand = levels.exact_levels(shop, [book])[book.key].on_hand
    if seen.checkpoint:
        departed = checkpoints.departures(shop, book.key, seen.checkpoint, own_movements=own_movements)
        baseline_holds = departed is not None and on_hand <= seen.copies - departed
    else:
        baseline_holds = seen.holds_for(replace(book, copies=on_hand), is_count=True)
    # More copies cannot have left than the count found. A negative count is left to the caller, as invalid input.
    gone_since = seen.copies - on_hand
    if not baseline_holds or 0 <= copies < gone_since:
        raise _stale(on_hand)


def _stale(copies: int) -> StaleStockError:
    message = f"the stock was changed to {copies:,} while you were editing. Save again to replace it"
    return StaleStockError(message, argument="copies")


def adjust_stock(
    shop: Shop,
    book: ShopBook,
    difference: int,
    *,
    reference: str = "",
    request_id: str = "",
    kind: MovementKind | None = None,
    operator: str = "",
) -> StockChange:
    """Adds or removes copies atomically. Raises RefusedError if there are too few available copies to remove.

    A change with a `reference` or a `request_id` is applied to the book at most once, so it is safe to retry after
    UnavailableError. A reference is remembered for ever, and a request id for about 100,000 further changes. Without a
    `kind`, added copies are recorded as a delivery, and removed ones as a sale.
    """
    if not 1 <= abs(difference) <= QUANTITY_MAX:
        raise InvalidInputError(f"the stock can change by 1 to {QUANTITY_MAX:,} copies, not by {difference:,}")
    # Store the stock change as text, because the database cannot store negative integers.
    signed = f"{difference:+}"
    usual_kind = MovementKind.DELIVERY if difference > 0 else MovementKind.SALE

    def attempt() -> StockChange:
        applied, record_request = marker(shop, book, signed, reference, request_id)
        if applied == signed:
            return StockChange(_with_current_stock(shop, book), is_repeat=True)
        if applied:
            name = f"“{reference}”" if reference else "this request"
            raise RefusedError(f"{name} has already changed the stock of “{book.title}” by {applied}")
        if difference > 0 and book.copies + difference > QUANTITY_MAX:
            raise RefusedError(f"“{book.title}” has {book.copies:,} copies, and a book can have {QUANTITY_MAX:,}")

        cause = storage.cause_of(kind or usual_kind, operator)
        try:
            storage.transact(shop, record_request + _adjustment(book, difference), [book], cause)
        except storage.TooFewCopiesError as error:
            claims = levels.claims(shop, book, timeout_s=levels.DISPLAY_TIMEOUT_S)
            raise storage.TooFewCopiesError(f"{error}. {claims}" if claims else str(error)) from error
        except UnavailableError as error:
            if request_id:
                raise
            message = f"{error}. The change may have been applied. {_retry_advice(book, reference)}"
            raise UnavailableError(message, code=error.code, argument="reference") from error
        return StockChange(_with_current_stock(shop, book.with_copies_added(difference)), is_repeat=False)

    return storage.retry_conflicts(attempt)


def _adjustment(book: ShopBook, difference: int) -> list[Operation]:
    change = Operation(keys.stock_key(book.key), add=difference)
    if difference < 0:
        return [change]
    # A new version of the price tells an editor that this change was not a sale. See Baseline.
    touch_price = Operation(keys.price_key(book.key), add=0)
    return [touch_price, change]


def _retry_advice(book: ShopBook, reference: str) -> str:
    if reference:
        return "Repeat it with the same reference, which applies it only once"
    return f"The stock was {book.copies}: check it before you repeat the change. A reference makes repeats safe"


def marker(shop: Shop, book: ShopBook, signed: str, reference: str, request_id: str) -> tuple[str, list[Operation]]:
    """Returns the difference that an earlier call applied, or "", and the operations that record this call."""
    digest = hashlib.sha256(msgspec.json.encode([book.key, reference or request_id])).hexdigest()[:32]
    if reference:
        key = keys.STOCK_REFERENCE_PREFIX + digest
        entry = storage.read_entry(shop, key)
        applied = str(entry.value) if entry else ""
        return applied, [Operation(key, put=signed, expected_version=0)]
    if not request_id:
        return "", []
    key = keys.STOCK_REQUESTS_PREFIX + digest[:3]
    requests, version = storage.read_json(shop, key, dict[str, str])
    newest = [*requests.items(), (digest, signed)][-_REQUESTS_PER_KEY:]
    value = msgspec.json.encode(dict(newest)).decode()
    return requests.get(digest, ""), [Operation(key, put=value, expected_version=version)]


def _with_current_stock(shop: Shop, book: ShopBook) -> ShopBook:
    # The stock has already changed. If this read fails, hide the error so that the caller does not retry the change.
    with contextlib.suppress(UnavailableError):
        entry = shop.run(shop.database.read, keys.stock_key(book.key), timeout_s=TIMEOUT_S)
        return replace(book, copies=int(entry.value), missing=entry.missing)
    return book
