"""Finds every mistake in a checkout request, with the checkout's own rules. It calls no service and stores nothing."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from orchestrator.api.customer_messages import advice
from orchestrator.api.schemas import CheckoutDraft, read_checkout
from orchestrator.model.problems import NotOffered, OrdersPaused
from utils.domain.order import Address, OrderItem, Reason
from utils.i18n.countries import translated_country_name
from utils.i18n.translation import _, use_locale
from utils.settings.schema import ShopSettings
from utils.settings.territories import separate_territory
from utils.verification import rules
from utils.verification.address_rules import address_rules

# The parts of JSON pointers, in the order of a checkout form.
_FORM_ORDER: Final = (
    "items", "user", "shippingMethod", "billingAddress", "shippingAddress", "paymentMethod",
    "termsAndConditionsAccepted", "name", "contact", "street", "street2", "zip", "city", "state", "country",
)  # fmt: skip


def check_checkout(body: Mapping[str, Any], settings: ShopSettings) -> list[Reason]:
    """Returns one reason for each field with a mistake, in the shop's language. Raises OrdersPaused."""
    if settings.is_paused:
        raise OrdersPaused(settings.pause_notice)
    draft = read_checkout(body, settings)
    by_field: dict[str, Reason] = {}
    with use_locale(settings.locale):
        # The most basic mistake comes first and wins. A malformed country, for example, also counts as missing.
        for reason in (*_malformed(draft), *_broken_rules(draft), *_not_offered(draft)):
            translated = Reason(reason.code, _message(reason, draft, settings), reason.field)
            by_field.setdefault(reason.field, translated)
    return sorted(by_field.values(), key=_position)


def _malformed(draft: CheckoutDraft) -> Iterator[Reason]:
    for error in draft.errors:
        if not isinstance(error, NotOffered):
            yield from error.reasons


def _not_offered(draft: CheckoutDraft) -> list[Reason]:
    reasons: list[Reason] = []
    for error in draft.errors:
        if isinstance(error, NotOffered):
            reasons += error.reasons
    if "shipping" in draft.addresses:
        # While the shipping address is still empty, the checkout mistakes the billing address for the destination.
        return [reason for reason in reasons if not reason.field.startswith("/billingAddress/")]
    return reasons


def _broken_rules(draft: CheckoutDraft) -> Iterator[Reason]:
    request = draft.request
    yield from rules.check_items([OrderItem(item.name or item.book_id, item.quantity) for item in request.items], ())
    yield from rules.check_customer(request.customer)
    if not request.option.collect:
        for kind, address in draft.addresses.items():
            yield from rules.check_address(address, kind)
    yield from rules.check_terms(accepted=request.terms_accepted)


def _message(reason: Reason, draft: CheckoutDraft, settings: ShopSettings) -> str:
    for kind, address in draft.addresses.items():
        if (reason.code, reason.field) == ("zip_invalid", f"/{kind}Address/zip"):
            return _postal_code_advice(address, settings)
    return advice(reason)


def _postal_code_advice(address: Address, settings: ShopSettings) -> str:
    expected = address_rules(address.country)
    if other := expected.foreign_country_of(address.zip) or separate_territory(address, settings):
        return _(
            "This postal code belongs to another country or territory: %(country)s. Choose that, or correct the code.",
            country=translated_country_name(other),
        )
    return _("Enter a valid postal code for this country, for example %(example)s.", example=expected.example)


def _position(reason: Reason) -> list[int]:
    return [_FORM_ORDER.index(part) if part in _FORM_ORDER else len(_FORM_ORDER) for part in reason.field.split("/")]
