"""The labels, choices and messages of the settings pages."""

import re
from collections.abc import Iterator
from functools import cache
from typing import Final

import msgspec
import pycountry

from bookstore.shop.checks.settings_checklist import checklist, stripe_problem
from bookstore.shop.connection import Shop
from bookstore.shop.settings import SettingsPreview
from bookstore.shop.settings_file import form, values
from utils.domain import spelling
from utils.domain.settings import OnCollection, Prepayment, ShopSettings, Stripe
from utils.i18n.countries import CODES, country_name

# The values that a payment method's fields show before it is switched on.
USUAL: Final = ShopSettings(stripe=Stripe(), prepayment=Prepayment(""), on_collection=OnCollection())
SECTIONS: Final = {
    "details": "Shop details",
    "delivery": "Currency and delivery",
    "tax": "Tax",
    "policies": "Policies",
    "payments": "Payments",
}
STEPS: Final = {
    "details": "Enter your shop’s details",
    "delivery": "Choose your currency and delivery prices",
    "books": "Add your books",
    "terms": "Write your terms",
    "email": "Check that email works",
    "backup": "Take a backup",
}
_LABELS: Final = {
    "name": "Shop name",
    "email": "Email address",
    "phone": "Phone",
    "address": "Postal address",
    "url": "Web address",
    "locale": "Number and date format",
    "time_zone": "Time zone",
    "currency": "Currency",
    "delivery": "Delivery",
    "delivery[].name": "Name",
    "delivery[].kind": "Available for",
    "delivery[].countries": "Countries",
    "delivery[].price": "Price",
    "delivery[].each_further_book": "Each further book",
    "delivery[].free_from": "Free from",
    "tax.percent": "Standard rate (%)",
    "tax.new_country": "Add a country",
    "tax.new_percent": "Its rate (%)",
    "texts.terms": "Terms of sale",
    "texts.returns": "Returns policy",
    "texts.privacy": "Privacy policy",
    "payment.stripe.minutes": "Minutes to pay",
    "payment.prepayment.account_holder": "Account holder",
    "payment.prepayment.iban": "IBAN",
    "payment.prepayment.bic": "BIC",
    "payment.prepayment.account": "Other account details",
    "payment.prepayment.days": "Days to pay",
    "payment.onCollection.days": "Days to collect",
    "limits.per_contact": "For one customer",
    "limits.per_client_address": "For one network address",
    "limits.in_total": "For the whole shop",
}


def label(field: str) -> str:
    if field.startswith(form.RATE_PREFIX):
        return f"{country_name(field.removeprefix(form.RATE_PREFIX))} (%)"
    return _LABELS.get(re.sub(r"\[[0-9]+\]", "[]", field)) or re.sub(r"delivery\[(.*)\]", r"Delivery option \1", field)


def problem(field: str, cause: str, section: str) -> str:
    """The message also appears at the top of the page, so it names its field, and its section if that is another."""
    text = cause.replace("This ", f"“{label(field)}” ", 1) if re.match(r"This (is|has|must|looks) ", cause) else cause
    home = form.section_of(field)
    return text if home == section else f"{text} See {SECTIONS[home]}."


def saved(preview: SettingsPreview, section: str) -> str:
    if preview.before.is_live != preview.after.is_live:
        return "Your shop is live." if preview.after.is_live else "Your shop is in test mode again."
    changed = ", ".join(label(change.key) for change in preview.changes[:10]) + "…" * (len(preview.changes) > 10)
    return f"Saved {SECTIONS[section]}" + (f": {changed}." if changed else ".")


def warnings(shop: Shop, preview: SettingsPreview) -> Iterator[str]:
    """Yields the consequences that the owner must confirm."""
    before, after = preview.before, preview.after
    if preview.repairs:
        yield "All other settings return to their defaults, and the shop is in test mode until you choose payments."
    if preview.changes_currency and (preview.own_books or preview.sample_books):
        advice = " Correct your prices right after you save." if preview.own_books else ""
        yield f"The prices of your books are not converted. {preview.price_example('becomes')}.{advice}"
    if after.is_live and not before.is_live:
        yield "Your shop goes live: customers pay with real money."
        yield "Orders placed so far become test orders for good. They are never packed or counted as sales."
        if preview.sample_books:
            yield f"Sample books are still on sale ({len(preview.sample_books):,}), and customers can order them."
        steps = msgspec.structs.asdict(checklist(shop, after))
        yield from (f"Still to do: {STEPS[step].lower()}." for step, is_done in steps.items() if not is_done)
    if before.is_live and not after.is_live:
        yield "Your shop returns to test mode: payments are simulated, so anybody can order without paying."
    if preview.needs_stripe_check and (problem := stripe_problem(shop, after.currency)):
        yield f"Stripe is not connected, so customers cannot pay by card yet. {problem}"


@cache
def currencies() -> list[tuple[str, str]]:
    spendable = (each for each in pycountry.currencies if each.alpha_3 not in values.NOT_SPENDABLE)
    return sorted((each.alpha_3, f"{each.alpha_3} – {each.name}") for each in spendable)


@cache
def countries() -> list[tuple[str, str]]:
    named = ((code, country_name(code)) for code in CODES)
    return [("", "Choose a country"), *sorted(named, key=lambda country: spelling.key(country[1]))]


@cache
def time_zones() -> list[str]:
    return sorted(values.time_zones())
