"""Reads the shop's settings, and imports new ones in three steps: `read_file`, `preview_settings`, `apply_settings`.

The settings are in the database, but the order queue must also know that the shop is live. It is told first, so it
treats simulated orders as test orders whenever the stored settings are live. A live shop stays live.

| what happens | outcome |
|---|---|
| The queue is unavailable. | Nothing is written. |
| The database is unavailable, or the process dies. | The settings are all old or all new. Repeat the import. |
| Another import, or a change of the catalogue that matters, comes first. | ConflictError, and no setting is written. |
| Going live stops after the queue's step. | The queue makes the old settings live, without a payment method. |
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec
from babel import Locale
from msgspec.structs import replace

from bookstore.connection import TIMEOUT_S
from bookstore.operation.confirmation import require_confirmation
from bookstore.shop import catching_up, going_live, owner_money, storage
from bookstore.shop.books import catalogue_cache
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError
from bookstore.shop.settings_file import featured
from bookstore.shop.settings_file.problems import problem
from bookstore.shop.settings_file.reading import InvalidSettingsError, read_file
from bookstore.shop.settings_file.writing import Difference, differences, export_settings
from bookstore.shop.shop_book import ShopBook
from bookstore.shop.storage import read_settings
from utils.cluster.upgrades import require_active
from utils.db_client import keys
from utils.db_client.client import Operation
from utils.i18n.translation import ENGLISH, LANGUAGES
from utils.pb.billing_pb2 import SetLiveRequest
from utils.settings import stored
from utils.settings.schema import EVERYWHERE, ShopSettings
from utils.storage.format_levels import Stored

__all__ = [
    "SettingsPreview", "apply_settings", "check_settings", "export_settings", "preview_settings", "read_file",
    "read_settings", "reopen",
]  # fmt: skip

_CONFLICT: Final = "another command changed the settings or the catalogue at the same time"


class SettingsPreview(msgspec.Struct, frozen=True):
    before: ShopSettings
    after: ShopSettings
    changes: Sequence[Difference]
    # The books on sale are read only if the currency changes or real payments start. A sample book whose price was
    # edited counts as one of the shop's own.
    own_books: Sequence[ShopBook]
    sample_books: Sequence[ShopBook]
    # True if the stored settings are damaged. `before` then holds the defaults.
    repairs: bool
    # The database version of the settings that are replaced.
    version: int
    operations: Sequence[Operation]

    @property
    def changes_currency(self) -> bool:
        return self.before.currency != self.after.currency

    @property
    def goes_live(self) -> bool:
        return self.after.is_live and not self.before.is_live

    @property
    def starts_real_payments(self) -> bool:
        """Also true for a shop that is live without a payment method, as after a loss of its database."""
        return _starts_real_payments(self.before, self.after)

    @property
    def needs_stripe_check(self) -> bool:
        """Whether Stripe will be asked for payment pages of a kind that it has not yet made for this shop."""
        return bool(self.after.stripe) and (not self.before.stripe or self.changes_currency)

    @property
    def lacks_tax_rate(self) -> bool:
        """An invoice cannot be corrected, so no rate is guessed. A shop that already sells without one may go on."""
        needs_rate = self.starts_real_payments or bool(self.before.tax.percent)
        return self.after.is_live and needs_rate and not self.after.tax.percent

    def price_example(self, verb: str) -> str:
        """Returns, for example, "Dune: €12.50 would become ¥1,250". There must be a book on sale."""
        book = (self.own_books or self.sample_books)[0]
        old, new = (owner_money.amount(book.price_cents, each.currency) for each in (self.before, self.after))
        return f"{book.title}: {old} {verb} {new}"


def preview_settings(shop: Shop, settings: ShopSettings) -> SettingsPreview:
    """Returns what replacing all settings would change, without writing anything.

    `settings.featured` may name books by ISBN, SKU or title. The preview's `after` has their ids.
    """
    # A program can build settings without `read_file`, and a wrong rate would go unnoticed.
    if EVERYWHERE in settings.tax.by_country and not settings.tax.home_country:
        raise InvalidInputError(f"tax.home_country: {problem('no_home_country')}")
    current = storage.read_stored_settings(shop, may_be_damaged=True)
    settings = replace(settings, stays_live=False, is_catching_up=current.settings.is_catching_up)
    return _preview(shop, current, settings.kept_live() if current.settings.is_live else settings)


def preview_change(shop: Shop, change: Callable[[ShopSettings], ShopSettings]) -> SettingsPreview:
    """Returns a preview of the stored settings after `change`, which may also set what the shop notes itself."""
    current = storage.read_stored_settings(shop)
    return _preview(shop, current, change(current.settings))


def _preview(shop: Shop, current: storage.StoredSettings, settings: ShopSettings) -> SettingsPreview:
    titles: dict[str, str] = {}
    if settings.featured != current.settings.featured:
        listed = catalogue_cache.read_inventory(shop).books
        settings = replace(settings, featured=featured.ids_of(settings.featured, listed))
        titles = {book.book_id: book.title for book in listed}
    try:
        # Keys cannot be deleted, so the leftover parts of longer settings are emptied.
        entries = dict.fromkeys(current.keys, "") | stored.encode(settings)
    except ValueError as error:
        raise InvalidInputError(str(error)) from None
    operations = [
        Operation(key, value, None, current.version if key == stored.HEADER_KEY else None)
        for key, value in entries.items()
    ]
    before, books = current.settings, []
    if before.currency != settings.currency or _starts_real_payments(before, settings):
        published = storage.read_entry(shop, keys.DETAILS_CHANGED)
        inventory = storage.read_inventory(shop, current)
        books = [book for book in inventory.books if not book.details.removed]
        if before.currency != settings.currency:
            # A book that goes on sale after this preview must not get the new currency unnoticed.
            operations += [
                Operation(keys.DETAILS_CHANGED, expected_version=published.version if published else 0),
                Operation(keys.BOOK_IDENTITIES, expected_version=inventory.identities_version),
            ]
    own, samples = [book for book in books if not _is_sample(book)], list(filter(_is_sample, books))
    changes = [_with_titles(each, titles) for each in differences(before, settings)]
    return SettingsPreview(before, settings, changes, own, samples, current.is_damaged, current.version, operations)


def _starts_real_payments(before: ShopSettings, after: ShopSettings) -> bool:
    return bool(after.real_payment_methods) and not before.real_payment_methods


def check_settings(preview: SettingsPreview, *, keep_prices: bool = False) -> None:
    """Raises InvalidSettingsError or RefusedError if `apply_settings` would refuse the preview."""
    if preview.lacks_tax_rate:
        cause = problem("no_tax_rate")
        raise InvalidSettingsError(f"tax.percent: {cause}", {"tax.percent": cause})
    if preview.changes_currency and preview.own_books and not keep_prices:
        raise RefusedError(
            f"currency: prices are not converted from {preview.before.currency} to {preview.after.currency}, and the "
            f"shop sells {len(preview.own_books):,} of your own books. {preview.price_example('would become')}",
            argument="keep_prices",
        )


def apply_settings(shop: Shop, preview: SettingsPreview, *, keep_prices: bool = False, confirm: str = "") -> int:
    """Stores the settings, and returns their version. The Shop needs both `database_nodes` and `queue_nodes`.

    With `keep_prices`, a new currency is accepted although the prices of the shop's own books keep their digits.
    Starting real payments with sample books on sale raises UnconfirmedError unless `confirm` is the shop's new name.
    Going live refunds the test orders and practice sales, and returns their copies to the stock.
    After UnavailableError, repeat the import. It also repairs an import that was interrupted.
    """
    check_settings(preview, keep_prices=keep_prices)
    if preview.starts_real_payments and preview.sample_books:
        consequence = (
            f"Sample books are still on sale ({len(preview.sample_books):,}), so customers would pay real money for "
            "books that you may not have. Remove them first, or start a new shop without them."
        )
        require_confirmation(confirm, name=preview.after.name, consequence=consequence)
    shop.run(require_active, shop.upgrades, Stored.SETTINGS, preview.after.format_version)
    if preview.after.is_live:
        # Going live cannot be undone, so the preview must not be outdated already.
        if _version(shop) != preview.version:
            raise storage.ConflictError(_CONFLICT)
        if preview.goes_live:
            going_live.begin(shop)
        shop.run(shop.bills.SetLive, SetLiveRequest(live=True), timeout=TIMEOUT_S)
    version = _store(shop, preview)
    try:
        going_live.return_copies(shop)
    except ShopError as error:
        raise UnavailableError(
            f"the settings are stored, but the copies of test orders may not be back in stock yet ({error}). The back "
            "office keeps trying to return them",
            code=error.code,
        ) from error
    return version


def _store(shop: Shop, preview: SettingsPreview) -> int:
    """Returns the new version of the settings."""
    try:
        storage.transact(shop, preview.operations, ())
    except storage.ConflictError:
        current = storage.read_stored_settings(shop, may_be_damaged=True)
        was_made_live = preview.goes_live and current.settings == preview.before.kept_live()
        if not was_made_live:
            raise storage.ConflictError(_CONFLICT) from None
        # The queue has just made the old settings live. That changed nothing else, so the preview still holds.
        operations = [
            replace(each, expected_version=current.version) if each.key == stored.HEADER_KEY else each
            for each in preview.operations
        ]
        storage.transact(shop, operations, ())
        return current.version + 1
    return preview.version + 1


def language_notice(locale: str) -> str:
    """Tells the owner what customers read in a shop with this language tag. It is empty for English."""
    language = Locale(Locale.parse(locale, sep="-").language)
    if language.language == ENGLISH:
        return ""
    if language.language in LANGUAGES:
        return f"Customers read {language.english_name}. It is model-translated, so read it before you rely on it."
    return (
        f"There is no {language.english_name} translation, so customers read English, apart from your own texts. "
        "Only German, French and Spanish exist, and they are model-translated."
    )


def _with_titles(change: Difference, titles: Mapping[str, str]) -> Difference:
    if change.key != "featured":
        return change
    sides = ("\n".join(titles.get(each, each) for each in ids.splitlines()) for ids in (change.before, change.after))
    return Difference(change.key, *sides)


def _version(shop: Shop) -> int:
    header = storage.read_entry(shop, stored.HEADER_KEY)
    return header.version if header else 0


def _is_sample(book: ShopBook) -> bool:
    return bool(book.sample_id) and book.price_cents == storage.samples()[book.key].price_cents


def reopen(shop: Shop, *, confirm: str = "") -> bool:
    """Lets the shop sell and pack again. Returns False if it was not waiting. Raises UnconfirmedError."""
    preview = preview_change(shop, lambda current: replace(current, is_catching_up=False))
    if not preview.before.is_catching_up:
        return False
    steps = (f"{number}. {step}" for number, step in enumerate(catching_up.STEPS, 1))
    consequence = "\n".join(("Confirm that the stock and the orders are right, and that you have done this:", *steps))
    require_confirmation(confirm, name=preview.before.name, consequence=consequence)
    apply_settings(shop, preview)
    return True
