"""The labels, choices and messages of the settings pages."""

import re
from collections.abc import Collection, Iterator
from functools import cache, partial
from itertools import groupby
from typing import Final

import msgspec
import pycountry
from babel import Locale, localedata
from babel.languages import get_official_languages

from bookstore.shop.books.publishers import books_by_publisher
from bookstore.shop.checks import delivery_prices, duties
from bookstore.shop.checks.settings_checklist import checklist, stripe_problem
from bookstore.shop.connection import Shop
from bookstore.shop.settings import SettingsPreview
from bookstore.shop.settings_file import form, values
from bookstore.shop.settings_file.problems import SettingsProblem
from utils.domain import spelling
from utils.i18n.countries import CODES, country_name
from utils.i18n.translation import ENGLISH, LANGUAGES
from utils.settings.schema import SETTINGS, OnCollection, Prepayment, Setting, ShopSettings, Stripe, settings_in

# The values that a payment method's fields show before it is switched on.
USUAL: Final = form.fields_of(
    ShopSettings(stripe=Stripe(), prepayment=Prepayment(""), on_collection=OnCollection()), "payments"
)
SECTIONS: Final = {
    "details": "Shop details",
    "storefront": "Storefront",
    "delivery": "Currency and delivery",
    "tax": "Tax",
    "policies": "Policies",
    "publishers": "Publishers",
    "payments": "Payments",
    "pause": "Holiday",
}
STEPS: Final = {
    "details": "Enter your shop’s details",
    "delivery": "Choose your currency and delivery prices",
    "tax": "Enter your tax rate",
    "books": "Add your books",
    "terms": "Write your terms",
    "email": "Check that email works",
    "backup": "Take a backup",
}
# The step for each check of a duty, and the section in which it is done.
DUTIES: Final[dict[duties.Check, tuple[str, str]]] = {
    "country": ("Choose your home country", "tax"),
    "tax_number": ("Enter your tax number", "tax"),
    "tax_note": ("Say why your invoices have no tax", "tax"),
    "texts": ("Write your legal texts", "policies"),
    "time_zone": ("Choose your time zone", "details"),
    "notice": ("Upload the notice for your checkout", "policies"),
    "publishers": ("Enter your publishers’ addresses", "publishers"),
    "delivery_price": ("Charge the minimum for delivery", "delivery"),
}
# These fields exist only in the forms.
_FORM_FIELDS: Final = {
    "delivery.kind": Setting("Available for"),
    "tax.new_country": Setting("Add a country"),
    "tax.new_percent": Setting("Its rate (%)", "percent"),
}


def setting(field: str) -> Setting:
    """Describes a field of a form, or a key of the file."""
    if field == form.REST_OF_WORLD:
        return Setting("Rest of the world (%)", "percent", "If it is empty, the standard rate applies.")
    if field.startswith(form.RATE_PREFIX):
        return Setting(f"{country_name(field.removeprefix(form.RATE_PREFIX))} (%)", "percent")
    if option := re.fullmatch(r"delivery\[([0-9]+)\]", field):
        return Setting(f"Delivery option {option[1]}", "table")
    if publisher := re.fullmatch(r"publishers\[(.+)\]", field):
        return Setting(f"Addresses of {publisher[1]}", "table")
    return (SETTINGS | _FORM_FIELDS).get(re.sub(r"\[[0-9]+\]", "", field)) or Setting(field)


def rows(table: str, but: Collection[str] = ()) -> Iterator[list[str]]:
    """Yields the fields of a table, such as "texts" or "delivery[2]", row by row."""
    listed = settings_in(table.partition("[")[0])
    for is_narrow, keys in groupby((key for key in listed if key not in but), lambda key: listed[key].is_narrow):
        names = [f"{table}.{key}" if table else key for key in keys]
        yield from [names] if is_narrow else ([name] for name in names)


def problem(field: str, cause: SettingsProblem, section: str) -> str:
    """The message also appears at the top of the page, so it names its field, and its section if that is another."""
    text = cause.in_form(f"“{setting(field).label}”")
    home = form.section_of(field)
    return text if home == section else f"{text} See {SECTIONS[home]}."


def saved(preview: SettingsPreview, section: str) -> str:
    if preview.goes_live:
        return "Your shop is live."
    if preview.before.is_paused != preview.after.is_paused:
        return "Paused online orders." if preview.after.is_paused else "Your shop takes online orders again."
    labels = [setting(change.key).label for change in preview.changes]
    changed = ", ".join(labels[:10]) + "…" * (len(labels) > 10)
    return f"Saved {SECTIONS[section]}" + (f": {changed}." if changed else ".")


def warnings(shop: Shop, preview: SettingsPreview) -> Iterator[str]:
    """Yields the consequences that the owner must confirm."""
    before = preview.before
    after = preview.after
    if preview.repairs:
        yield "All other settings return to their defaults, including your payment methods."
    if preview.changes_currency and (preview.own_books or preview.sample_books):
        advice = " Correct your prices right after you save." if preview.own_books else ""
        yield f"The prices of your books are not converted. {preview.price_example('becomes')}.{advice}"
    if preview.goes_live:
        yield from _about_going_live(shop, preview)
    known = delivery_prices.warnings(before)
    yield from (warning for warning in delivery_prices.warnings(after) if warning not in known)
    yield from duties.warnings(before, after, partial(books_by_publisher, shop))
    if before.payment_methods and not after.payment_methods:
        yield "Without a payment method, your shop takes no online orders."
    if preview.needs_stripe_check:
        cause = stripe_problem(shop, after.currency)
        if cause:
            yield f"Stripe is not connected, so customers cannot pay by card yet. {cause}"


def _about_going_live(shop: Shop, preview: SettingsPreview) -> Iterator[str]:
    yield "Your shop goes live: customers pay with real money. It cannot return to test mode, but you can pause it."
    yield (
        "Orders and sales so far were tests, and are refunded. Their copies return to your stock, unless you have set "
        "that book's stock since."
    )
    if preview.sample_books:
        yield f"Sample books are still on sale ({len(preview.sample_books):,}), and customers can order them."
    steps = msgspec.structs.asdict(checklist(shop, preview.after))
    for step, is_done in steps.items():
        if not is_done:
            yield f"Still to do: {STEPS[step].lower()}."


@cache
def currencies() -> list[tuple[str, str]]:
    spendable = (each for each in pycountry.currencies if each.alpha_3 not in values.NOT_SPENDABLE)
    return sorted((each.alpha_3, f"{each.alpha_3} – {each.name}") for each in spendable)


@cache
def countries() -> list[tuple[str, str]]:
    named = ((code, country_name(code)) for code in CODES)
    return [("", "Choose a country"), *sorted(named, key=lambda country: spelling.key(country[1]))]


def locales(current: str) -> list[tuple[str, str]]:
    """Returns the languages to choose from, by their English names. A settings file may have named another one."""
    other = {current: Locale.parse(current, sep="-").get_display_name(ENGLISH) or current} if current else {}
    return sorted((other | _locales()).items(), key=lambda it: spelling.key(it[1]))


@cache
def _locales() -> dict[str, str]:
    """Has the translated languages, and each country's official ones."""
    names = Locale(ENGLISH).languages
    found = {language: names[language] for language in (ENGLISH, *LANGUAGES)}
    for code in CODES:
        for language in {*get_official_languages(code, de_facto=True), ENGLISH} & names.keys():
            if localedata.exists(f"{language}_{code}"):
                found[f"{language}-{code}"] = f"{names[language]} ({country_name(code)})"
    return found


@cache
def time_zones() -> list[str]:
    return sorted(values.time_zones())
