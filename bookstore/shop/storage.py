"""Reads books and settings from the database, and writes transactions that cannot overwrite a concurrent change."""

import asyncio
import functools
import itertools
import time
import weakref
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, TypeVar

import msgspec

from bookstore.connection import TIMEOUT_S
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotFoundError, RefusedError
from bookstore.shop.shop_book import BookChange, ShopBook
from utils.catalogue import CatalogueBook, load_catalogue
from utils.catalogue.details import BookDetails, decode, details_of, encode
from utils.db_client import keys
from utils.db_client.client import DatabaseEntry, Operation
from utils.domain.money import CURRENCY_CODE
from utils.domain.movements import MovementCause, MovementKind
from utils.domain.shop_identity import ShopIdentity
from utils.rpc.errors import FailedPrecondition, PermissionDenied
from utils.settings import stored as stored_settings
from utils.settings.schema import ShopSettings
from utils.storage.formats import FormatTooNewError

BOOK_PREFIXES: Final = (keys.DETAILS_PREFIX, keys.PRICE_PREFIX, keys.STOCK_PREFIX, keys.CURRENCY_PREFIX)
# The price's version guards a change of the stock, so it must be read first.
_READ_ORDER: Final = ((keys.DETAILS_PREFIX, keys.PRICE_PREFIX), (keys.STOCK_PREFIX, keys.CURRENCY_PREFIX))
# Every command that changes a book must include this operation in its last transaction. The orchestrator uses the key's
# version to check that its cache is current.
PUBLISH: Final = Operation(keys.DETAILS_CHANGED, put=1)
READ_ALL_TIMEOUT_S: Final = 120.0
_WRITE_TIMEOUT_S: Final = 30.0
_AUTHOR_LENGTH_MAX: Final = 200
_ATTEMPTS: Final = 5
_BATCH_BOOKS: Final = 250
# A transaction is limited to 1 MiB. A batch stays within that even if its last book takes it past this size.
_BATCH_BYTES: Final = 750_000
_T = TypeVar("_T")


class ConflictError(RefusedError):
    """Another writer changed the catalogue after it was read. The transaction had no effect."""


class TooFewCopiesError(RefusedError):
    """A change takes more copies than are available. The transaction had no effect."""


class StoredSettings(msgspec.Struct, frozen=True):
    """`version` is 0 if no settings were imported. `keys` are the database keys that hold settings."""

    settings: ShopSettings
    version: int
    keys: Sequence[str]
    is_damaged: bool = False


class Inventory(msgspec.Struct, frozen=True):
    """Books, including removed ones. The keys of these books and `other_keys` are unavailable for new books.

    The catalogue has at most `unread_max` further books.
    """

    books: Sequence[ShopBook]
    other_keys: frozenset[str]
    identities_version: int
    currency: str = CURRENCY_CODE
    settings_version: int = 0
    unread_max: int = 0


@functools.cache
def samples() -> Mapping[str, CatalogueBook]:
    return {book.key: book for book in load_catalogue()}


class BookEntries:
    """Collects the database entries under BOOK_PREFIXES by book key, and assembles books from them."""

    def __init__(self) -> None:
        # Details and prices are kept with their versions.
        self._details: dict[str, tuple[BookDetails, int | None]] = {}
        self.prices: dict[str, tuple[int, int]] = {}
        # The available and the missing copies.
        self._stock: dict[str, tuple[int, int]] = {}
        self._currencies: dict[str, str] = {}

    def put(self, entry: DatabaseEntry) -> str:
        """Returns the key of the entry's book."""
        key = entry.key.partition(":")[2]
        if entry.key.startswith(keys.DETAILS_PREFIX):
            self._details[key] = _details(key, entry)
        elif entry.key.startswith(keys.PRICE_PREFIX):
            self.prices[key] = int(entry.value), entry.version
        elif entry.key.startswith(keys.STOCK_PREFIX):
            self._stock[key] = int(entry.value), entry.missing
        else:
            self._currencies[key] = str(entry.value)
        return key

    def has_samples(self) -> bool:
        return samples().keys() <= self.prices.keys()

    def book(self, key: str, *, currency: str, has_samples: bool) -> ShopBook | None:
        """Returns None if the key lacks a price or a stock level, or belongs to the lab."""
        stored = self._details.get(key)
        if key not in self.prices or key not in self._stock or (stored is None and key.startswith(keys.LAB_EDITION)):
            return None
        # A sample book's key does not always mean a sample book. If the shop has no samples, an older release may have
        # given that key to one of the shop's own books.
        sample = samples().get(key) if has_samples or stored is None else None
        (details, version), (price_cents, price_version) = stored or _details(key, None), self.prices[key]
        sample_id = sample.book_id if sample else ""
        if details.removed:
            currency = self._currencies.get(key, CURRENCY_CODE)
        copies, missing = self._stock[key]
        return ShopBook(key, details, price_cents, copies, sample_id, version, price_version, currency, missing)

    def books(self, *, currency: str, has_samples: bool) -> list[ShopBook]:
        return list(filter(None, (self.book(key, currency=currency, has_samples=has_samples) for key in self.prices)))

    def inventory(
        self, books: Sequence[ShopBook], settings: StoredSettings, identities: DatabaseEntry | None, unread_max: int = 0
    ) -> Inventory:
        other_keys = {*self._details, *self.prices, *self._stock}.difference(book.key for book in books)
        version, currency = identities.version if identities else 0, settings.settings.currency
        return Inventory(books, frozenset(other_keys.union(samples())), version, currency, settings.version, unread_max)


def read_entry(shop: Shop, key: str, timeout_s: float = TIMEOUT_S) -> DatabaseEntry | None:
    try:
        return shop.run(shop.database.read, key, timeout_s=timeout_s)
    except NotFoundError:
        return None


def read_entries(shop: Shop, wanted: Iterable[str], timeout_s: float = TIMEOUT_S) -> Iterator[DatabaseEntry]:
    """Yields the current entries of those keys that exist. `timeout_s` applies to each page."""
    unread = list(dict.fromkeys(wanted))
    while unread:
        entries, keys_read = shop.run(shop.database.read_many, unread, timeout_s=timeout_s)
        yield from entries
        unread = unread[keys_read:]


def read_json(shop: Shop, key: str, kind: type[_T]) -> tuple[_T, int]:
    """Returns the key's value and version. A missing key has an empty object and version 0."""
    entry = read_entry(shop, key)
    return msgspec.json.decode(str(entry.value) if entry else "{}", type=kind), entry.version if entry else 0


# The settings that each connection read last, with their header.
_last_read: Final[weakref.WeakKeyDictionary[Shop, tuple[DatabaseEntry, StoredSettings]]] = weakref.WeakKeyDictionary()


def read_stored_settings(shop: Shop, *, may_be_damaged: bool = False) -> StoredSettings:
    """Raises RefusedError if the settings cannot be read.

    With `may_be_damaged`, damaged ones count as the defaults, except that a live shop stays live.
    """
    # Every page of the back office needs the settings, and the logo and the texts make them large. Every import changes
    # the header, so the rest is read only after one. A caller that repairs damage must see what is really stored.
    last = None if may_be_damaged else _last_read.get(shop)
    if last and read_entry(shop, stored_settings.HEADER_KEY) == last[0]:
        return last[1]
    entries = {each.key: each for each in shop.run(shop.database.read_all, stored_settings.PREFIX, timeout_s=TIMEOUT_S)}
    version = header.version if (header := entries.get(stored_settings.HEADER_KEY)) else 0
    values = {key: entry.value for key, entry in entries.items()}
    try:
        settings = stored_settings.decode(values)
    except FormatTooNewError as error:
        raise RefusedError(str(error)) from error
    except ValueError as error:
        if not may_be_damaged:
            raise RefusedError(f"{error}. Import the settings again") from error
        identity, _ = read_json(shop, keys.IDENTITY_KEY, ShopIdentity)
        defaults = stored_settings.with_flags(ShopSettings(stays_live=identity.is_live), values)
        return StoredSettings(defaults, version, tuple(entries), is_damaged=True)
    current = StoredSettings(settings, version, tuple(entries))
    if header:
        _last_read[shop] = header, current
    return current


def read_settings(shop: Shop) -> ShopSettings:
    """Returns the defaults if no settings were imported. Raises RefusedError if the stored ones cannot be read."""
    return read_stored_settings(shop).settings


def read_inventory(shop: Shop, settings: StoredSettings | None = None) -> Inventory:
    """Reads the settings too, unless the caller has already read them."""
    # Read each version before the data that it guards. That way, if someone writes during this scan, any transaction
    # based on the scan fails with a conflict.
    settings = settings or read_stored_settings(shop)
    identities, entries = read_entry(shop, keys.BOOK_IDENTITIES), BookEntries()
    for prefixes in _READ_ORDER:
        for entry in shop.run(_read_concurrently, shop, prefixes):
            entries.put(entry)
    books = entries.books(currency=settings.settings.currency, has_samples=entries.has_samples())
    return entries.inventory(books, settings, identities)


def read_books(shop: Shop, book_keys: Collection[str]) -> BookEntries:
    """Reads the entries of a few books, in the order of `read_inventory`."""
    entries = BookEntries()
    prefixes = itertools.chain(*_READ_ORDER)
    for entry in read_entries(shop, (prefix + key for prefix in prefixes for key in sorted(book_keys))):
        entries.put(entry)
    return entries


def with_current_details(shop: Shop, book: ShopBook) -> ShopBook:
    stored = read_entry(shop, keys.details_key(book.key))
    details, version = _details(book.key, stored)
    return msgspec.structs.replace(book, details=details, details_version=version)


def _operations_of(change: BookChange) -> list[Operation]:
    """Returns the operations for a change. Stock is written as a delta, so that a concurrent sale is not undone."""
    before, after = change.before, change.after
    if after.details_version is None:
        raise RefusedError(f"the details of “{after.title}” cannot be read: use the newest version of this program")
    operations = []
    if before is None or before.details != after.details:
        operations.append(Operation(keys.details_key(after.key), encode(after.details), None, after.details_version))
    # To prevent two writers from applying the same stock delta, a stock change also rewrites the price by
    # compare-and-set. The stock's own version cannot serve as the guard, because every sale would cause a conflict.
    if before is None or before.price_cents != after.price_cents or change.copies_added:
        operations.append(Operation(keys.price_key(after.key), after.price_cents, None, after.price_version))
    if after.details.removed and (change.is_withdrawal or before is None or before.currency != after.currency):
        operations.append(Operation(keys.CURRENCY_PREFIX + after.key, put=after.currency))
    if before is None:
        operations.append(Operation(keys.stock_key(after.key), put=after.copies, expected_version=0))
    elif change.copies_added:
        operations.append(Operation(keys.stock_key(after.key), add=change.copies_added))
    return operations


def batches(changes: Iterable[BookChange]) -> Iterator[list[BookChange]]:
    """Splits the changes into batches that each fit into one transaction."""
    batch: list[BookChange] = []
    size = 0
    for change in changes:
        if len(batch) == _BATCH_BOOKS or size > _BATCH_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(change)
        size += len(msgspec.json.encode(change.after.details)) + 4 * len(change.after.key.encode())
    if batch:
        yield batch


def cause_of(kind: MovementKind, operator: str) -> MovementCause:
    return MovementCause(kind, time.time_ns() // 1_000_000, operator[:_AUTHOR_LENGTH_MAX])


class Writer:
    """Writes planned changes. The versions must come from the Inventory on which the plan was based.

    Pass `settings_version` if a change sets a price or puts a book on sale, so that the currency cannot change first.
    Changes of stock are recorded as movements of this `kind`, by this `operator`.
    """

    def __init__(
        self,
        shop: Shop,
        identities_version: int = 0,
        settings_version: int | None = None,
        *,
        kind: MovementKind = MovementKind.CORRECTION,
        operator: str = "",
    ) -> None:
        self._shop = shop
        self._kind, self._operator = kind, operator
        self._settings_version = settings_version
        self._identities_version = identities_version

    def write(self, changes: Sequence[BookChange], *others: Operation, kind: MovementKind | None = None) -> None:
        """Applies everything atomically. Raises ConflictError, or RefusedError if too few copies are left.

        `kind` overrides the writer's own.
        """
        operations = [*others, *(operation for change in changes for operation in _operations_of(change))]
        claims = any(
            c.before is None or c.is_new or c.after.details.sku not in ("", c.before.details.sku) for c in changes
        )
        if claims:
            operations.append(Operation(keys.BOOK_IDENTITIES, put=1, expected_version=self._identities_version))
        if self._settings_version is not None:
            operations.append(Operation(stored_settings.HEADER_KEY, expected_version=self._settings_version))
        is_movement = any(change.before is None or change.copies_added for change in changes)
        cause = cause_of(kind or self._kind, self._operator) if is_movement else None
        transact(self._shop, operations, (change.after for change in changes), cause)
        self._identities_version += claims


def transact(
    shop: Shop, operations: Sequence[Operation], books: Iterable[ShopBook], cause: MovementCause | None = None
) -> None:
    """Applies the operations atomically. `books` supplies the titles for error messages about stock."""

    async def send() -> None:
        try:
            await shop.database.transact(operations, timeout_s=_WRITE_TIMEOUT_S, cause=cause)
        except PermissionDenied as error:
            raise RefusedError(
                f"the database does not accept transactions ({error.message}): use the operator's certificate"
            ) from error
        except FailedPrecondition as error:
            reason, key = error.metadata.get("reason"), error.metadata.get("key", "")
            if reason == "version_conflict":
                changed = "the shop's settings" if key == stored_settings.HEADER_KEY else "the catalogue"
                raise ConflictError(f"another command changed {changed} at the same time") from error
            if reason == "too_few_copies":
                book = next(book for book in books if keys.stock_key(book.key) == key)
                stock = await shop.database.read(key, timeout_s=TIMEOUT_S)
                reserved = f"in stock, of which orders have reserved {stock.reserved}"
                left = f"{stock.value} {reserved if stock.reserved else 'available'}"
                message = f"“{book.title}” has too few copies for this change: {left}"
                raise TooFewCopiesError(message) from error
            raise

    shop.run(send)


def retry_conflicts(attempt: Callable[..., _T], *arguments: object) -> _T:
    """Calls `attempt` again after a ConflictError. Raises ConflictError if every attempt has one."""
    for _ in range(_ATTEMPTS):
        try:
            return attempt(*arguments)
        except ConflictError as error:
            conflict = error
    raise ConflictError(f"{conflict}, in each of {_ATTEMPTS} attempts. Try again") from conflict


async def _read_concurrently(shop: Shop, prefixes: Iterable[str]) -> Iterable[DatabaseEntry]:
    """Each page takes a round trip, so the scans overlap."""
    scans = (shop.database.read_all(prefix, timeout_s=READ_ALL_TIMEOUT_S) for prefix in prefixes)
    return itertools.chain(*await asyncio.gather(*scans))


def _details(key: str, stored: DatabaseEntry | None) -> tuple[BookDetails, int | None]:
    if stored is None:
        return details_of(samples()[key]) if key in samples() else BookDetails(), 0
    if (details := decode(key, str(stored.value))) is None:
        return BookDetails(), None
    # Normalize the format version, so that it does not affect comparisons of book details.
    return msgspec.structs.replace(details, version=1), stored.version
