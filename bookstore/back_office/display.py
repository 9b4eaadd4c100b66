"""The filters, functions and macros that every template can use."""

from datetime import datetime
from typing import Final
from urllib.parse import quote, urlencode

from babel import Locale
from babel.dates import format_date
from flask import Flask, g, request, url_for

from bookstore.back_office import forms
from bookstore.back_office.context import config, display_settings
from bookstore.back_office.stock_display import claims_on, levels_of
from bookstore.shop import owner_money
from bookstore.shop.books.browsing import is_one_off
from bookstore.shop.rules.record.order_states import TEMPLATE_STATES
from bookstore.shop.sales.accounts import kind_label, method_label
from bookstore.shop.sales.order_facts import local_datetime
from utils.catalogue.attributes import ATTRIBUTES, PER_COPY_FIELDS, TEXT_FIELDS
from utils.domain.delivery import is_tracking_url
from utils.domain.money import format_cents
from utils.domain.order import Tender
from utils.domain.order_number import order_number
from utils.text.display import english_locale

# Each entry of the menu has a label, and the blueprints that belong to it. It links to the first one's index.
_MENU: Final = {
    "Today": ("today",),
    "Orders": ("orders",),
    "Books": ("books", "imports"),
    "Counter": ("counter", "telephone"),
    "Accounts": ("accounts",),
    "Settings": ("settings",),
    "Activity": ("activity",),
}
_HOW: Final[dict[str, str]] = {
    Tender.CASH: " in cash",
    Tender.TERMINAL: " by card terminal",
    Tender.TRANSFER: " by bank transfer",
}


def install(app: Flask) -> None:
    app.before_request(_select_locale)
    app.teardown_request(_reset_locale)
    app.jinja_env.trim_blocks = app.jinja_env.lstrip_blocks = True
    for function in (money, plain_amount, day, moment, count, order_number, owner_money.with_amounts):
        app.add_template_filter(function)
    for helper in (forms.open_form, forms.close_form, forms.typed, forms.is_ticked, forms.field_error):
        app.add_template_global(helper)
    app.jinja_env.globals.update(levels_of=levels_of, claims_on=claims_on)
    app.jinja_env.tests.update(one_off=is_one_off, tracking_url=is_tracking_url)
    app.jinja_env.globals.update(
        TEMPLATE_STATES, menu=_menu, settings=display_settings, shop_url=shop_url, url_with=url_with
    )
    app.jinja_env.globals.update(book_attributes=ATTRIBUTES, text_fields=TEXT_FIELDS, per_copy_fields=PER_COPY_FIELDS)
    tenders = [(tender, method_label(tender)) for tender in Tender]
    app.jinja_env.globals.update(kind_label=kind_label, method_label=method_label, tenders=tenders)
    # The macros see only the globals that exist when they are loaded, so this comes last.
    app.jinja_env.globals["ui"] = app.jinja_env.get_template("macros.html").module


def _select_locale() -> None:
    g.locale_token = owner_money.locale.set(lambda: display_settings().locale)


def _reset_locale(_: BaseException | None) -> None:
    if token := g.pop("locale_token", None):
        owner_money.locale.reset(token)


def money(amount_cents: int, currency: str = "") -> str:
    """Returns "£12.50". The currency defaults to the shop's."""
    return owner_money.amount(amount_cents, currency or display_settings().currency)


def moved(amount_cents: int, currency: str, method: str) -> str:
    """Returns "£12.50 in cash", or only the amount unless `method` is a Tender."""
    return money(amount_cents, currency) + _HOW.get(method, "")


def plain_amount(amount_cents: int, currency: str = "") -> str:
    """Returns "12.50", for a form field."""
    return format_cents(amount_cents, currency or display_settings().currency)


def day(at_ms: int) -> str:
    locale = display_settings().locale
    # The back office is English, so another language's format is used only if it does not name the month.
    if "MMM" in Locale.parse(locale, sep="-").date_formats["medium"].pattern:
        locale = english_locale(locale)
    # English without a region would otherwise get the American order.
    return format_date(_local(at_ms).date(), "d MMM y" if locale == "en" else "medium", Locale.parse(locale, sep="-"))


def moment(at_ms: int) -> str:
    return f"{day(at_ms)}, {_local(at_ms):%H:%M}"


def count(number: int, singular: str, plural: str = "") -> str:
    """Returns "1 order" or "1,200 orders"."""
    return f"{number:,} {singular if number == 1 else plural or singular + 's'}"


def shop_url() -> str:
    """Returns the storefront's address without a trailing slash, or "" if it is unknown."""
    return (config().shop_url or display_settings().url).rstrip("/")


def url_with(**changes: object) -> str:
    """Returns the address of this page with some query parameters changed. None removes a parameter."""
    query = {name: values for name, values in request.args.lists() if name not in changes}
    query |= {name: [str(value)] for name, value in changes.items() if value is not None}
    return f"{quote(request.path)}?{urlencode(query, doseq=True)}".removesuffix("?")


def _local(at_ms: int) -> datetime:
    return local_datetime(at_ms, display_settings().time_zone)


def _menu() -> list[tuple[str, str, bool]]:
    return [(label, url_for(f"{names[0]}.index"), request.blueprint in names) for label, names in _MENU.items()]
