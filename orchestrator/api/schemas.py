"""Parses a checkout request under the shop's settings.

Customers type and paste text in many forms, so `parse_checkout` normalizes each field (utils/domain/spelling.py) before
validating it. The parser refuses a body only if it is malformed, for example if a field has the wrong type. A missing
text field becomes an empty string, which the verification services judge later.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, Literal

import msgspec

from orchestrator.model.problems import NotOffered, RequestInvalid
from orchestrator.model.stages import CheckoutRequest, RequestedItem, payment_method_of
from utils.domain import spelling
from utils.domain.delivery import ADDRESS_SPELLING, Delivery, DeliveryOption
from utils.domain.order import (
    ITEMS_MAX,
    QUANTITY_MAX,
    TEXT_LENGTH_MAX,
    TITLE_LENGTH_MAX,
    Address,
    BankAccount,
    Customer,
    PaymentCard,
    PaymentMethod,
)
from utils.i18n.countries import country_code
from utils.settings.charges import options_named, options_serving, preferred_options
from utils.settings.schema import DEMONSTRATION, ShopSettings
from utils.settings.territories import separate_territory
from utils.verification.rules import wrong_country

_NUMBER_LENGTH_MAX: Final = 64
_PREFERENCES_MAX: Final = 20
_CENTS_MAX: Final = 2**63 - 1

_NO_ADDRESS: Final = Address("", "", "", "", "")
# Multi-line text may contain tabs and line breaks.
_CONTROL_IN_LINES: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]")
_PASTED_CONTACT: Final = re.compile(r"(?:(?:mailto|tel):|[^<>]*<)?([^<>]*)>?[.,;]?", re.IGNORECASE)


class CheckoutDraft(msgspec.Struct, frozen=True):
    """What could be read of a request. If there are errors, `request` has stand-ins, and must not be ordered."""

    request: CheckoutRequest
    # The addresses as they were sent, even if empty. A request without any has an empty billing address.
    addresses: dict[Literal["billing", "shipping"], Address]
    errors: tuple[RequestInvalid, ...]


class QuoteRequest(msgspec.Struct, frozen=True):
    items: tuple[RequestedItem, ...]
    # The requested options that serve the country.
    options: tuple[DeliveryOption, ...]
    # The ISO 3166 code, or empty.
    country: str


class _Object:
    """A JSON object in the request body. Each method reads one member.

    For an invalid member, a method adds an error to `errors`, which all objects of a body share, and returns a
    stand-in. An array is represented as an object with the members "0", "1" and so on.
    """

    def __init__(self, members: Mapping[str, Any], path: str = "", errors: list[RequestInvalid] | None = None) -> None:
        self.members = members
        self.errors = [] if errors is None else errors
        self._path = path

    def object(self, name: str) -> "_Object":
        return _Object(self._member(name, dict, "an object", {}), f"{self._path}/{name}", self.errors)

    def array(self, name: str, length_max: int) -> "_Object":
        elements = self._member(name, list, "an array", [])
        if len(elements) > length_max:
            self.refuse(name, f"should have at most {length_max} elements")
            elements = []
        members = {str(number): element for number, element in enumerate(elements)}
        return _Object(members, f"{self._path}/{name}", self.errors)

    def line(
        self, name: str, normalize: Callable[[str], str] = spelling.line, *, length_max: int = TEXT_LENGTH_MAX
    ) -> str:
        if name not in self.members:
            return ""
        text = normalize(self._member(name, str, "text", ""))
        if problem := spelling.line_problem(text, length_max):
            self.refuse(name, problem)
            return ""
        return text

    def lines(self, name: str) -> str:
        text: str = self._member(name, str, "text", "")
        if len(text) > TEXT_LENGTH_MAX:
            self.refuse(name, f"should have at most {TEXT_LENGTH_MAX} characters")
        elif _CONTROL_IN_LINES.search(text):
            self.refuse(name, "should not contain control characters")
        return text

    def whole_number(self, name: str, least: int, most: int) -> int:
        """Reads an integer. A number such as 1.0 is accepted, because JSON Schema counts it as an integer."""
        number: Any = self.members.get(name)
        is_whole = isinstance(number, int | float) and not isinstance(number, bool) and number == int(number)
        if not is_whole or not least <= number <= most:
            self.refuse(name, f"should be a whole number from {least} to {most}")
            return least
        return int(number)

    def flag(self, name: str, *, default: bool = False) -> bool:
        return bool(self._member(name, bool, "true or false", default))

    def refuse(self, name: str, what: str, kind: type[RequestInvalid] = RequestInvalid) -> None:
        self.errors.append(field_invalid(f"{self._path}/{name}", what, kind))

    def _member(self, name: str, kind: type, what: str, default: Any) -> Any:
        value = self.members.get(name, default)
        if not isinstance(value, kind):
            self.refuse(name, f"should be {what}")
            return default
        return value


def field_invalid(path: str, what: str, kind: type[RequestInvalid] = RequestInvalid) -> RequestInvalid:
    """Builds the error for the field at a JSON pointer. The message never quotes the value, which may be card data."""
    return kind.about(path, "field_invalid", f"{path[1:].replace('/', '.')} {what}")


def parse_checkout(body: Mapping[str, Any], settings: ShopSettings = DEMONSTRATION) -> CheckoutRequest:
    """Parses a body from `decode_object`. Raises RequestInvalid, whose reason names the field.

    The error is a NotOffered if other settings might allow the value.
    """
    draft = read_checkout(body, settings)
    if draft.errors:
        raise draft.errors[0]
    return draft.request


def read_checkout(body: Mapping[str, Any], settings: ShopSettings) -> CheckoutDraft:
    """Reads the whole body, and collects its errors instead of raising the first."""
    checkout = _Object(body)
    _check_unused(checkout)
    user = checkout.object("user")
    shipping = checkout.object("shippingAddress")
    customer = Customer(user.line("name"), user.line("contact", _contact))

    billing = checkout.object("billingAddress")
    billing_address = _address(billing)
    shipping_address = _address(shipping) if shipping.members else None
    addresses: dict[Literal["billing", "shipping"], Address] = {}
    if billing.members or not shipping.members:
        addresses["billing"] = billing_address or _NO_ADDRESS
    if shipping.members:
        addresses["shipping"] = shipping_address or _NO_ADDRESS
    # Either address stands in for the other.
    address = shipping_address or billing_address or _NO_ADDRESS
    billing_address = billing_address or address

    items = tuple(_items(checkout.array("items", ITEMS_MAX)))
    payment_method = _payment_method(checkout, settings)
    card, bank_account = _payment_details(checkout, payment_method)

    country = _destination(address.country, settings)
    kind: Literal["billing", "shipping"] = "shipping" if shipping_address else "billing"
    option = _option(checkout, settings, payment_method, country, f"/{kind}Address/country")
    if option.collect:
        address = billing_address
        country = ""
    elif country and (territory := separate_territory(address, settings)):
        reason = wrong_country(kind, territory)
        checkout.errors.append(NotOffered.about(reason.field, reason.code, reason.message))

    request = CheckoutRequest(
        customer=customer,
        billing_address=billing_address,
        items=items,
        payment_method=payment_method,
        card=card,
        bank_account=bank_account,
        terms_accepted=checkout.flag("termsAndConditionsAccepted", default=checkout.flag("termsAccepted")),
        shown_total_cents=_shown_total_cents(checkout),
        shown_currency=checkout.line("shownCurrency").upper(),
        shipping_method=option.name,
        option=option,
        country=country or "",
        # A live shop's customer must not be able to switch off the model's fraud check.
        is_simulated_customer=checkout.flag("simulatedCustomer") and payment_method.is_simulated,
        delivery=Delivery(
            customer=customer,
            address=address,
            shipping_method=option.name,
            gift_wrapping=checkout.flag("giftWrapping"),
            gift_message=checkout.lines("giftMessage"),
            comment=checkout.lines("userComment"),
            recipient=shipping.line("name"),
            billing_address=None if billing_address == address else billing_address,
            collect=option.collect,
            discount_code=checkout.line("discountCode"),
        ),
    )
    return CheckoutDraft(request, addresses, tuple(checkout.errors))


def parse_quote(body: Mapping[str, Any], settings: ShopSettings) -> QuoteRequest:
    """Raises RequestInvalid."""
    quote = _Object(body)
    written = quote.line("country")
    country = _destination(written, settings) if written else ""
    named = _options_named(quote, settings)
    options = [option for option in options_serving(settings.delivery, country) if not named or option in named]
    items = tuple(_items(quote.array("items", ITEMS_MAX)))
    if quote.errors:
        raise quote.errors[0]
    return QuoteRequest(items, tuple(options), country or "")


def _shown_total_cents(checkout: _Object) -> int | None:
    if checkout.members.get("shownTotalCents") is None:
        return None
    return checkout.whole_number("shownTotalCents", 0, _CENTS_MAX)


def _payment_method(checkout: _Object, settings: ShopSettings) -> PaymentMethod:
    method = payment_method_of(checkout.members)
    if method is not None and method in settings.payment_methods:
        return method
    checkout.refuse("paymentMethod", f"should be one of: {', '.join(settings.payment_methods)}", NotOffered)
    # This stand-in demands nothing of the other fields.
    return PaymentMethod.PREPAYMENT


def _payment_details(checkout: _Object, method: PaymentMethod) -> tuple[PaymentCard, BankAccount]:
    """An order with a real method has no such details, so any that a client sends are not even read."""
    no_card = PaymentCard("", "", "")
    if not method.is_simulated:
        return no_card, BankAccount("")
    card = checkout.object("creditCard")
    payment_card = PaymentCard(
        *(card.line(name, spelling.code, length_max=_NUMBER_LENGTH_MAX) for name in ("number", "expirationDate", "cvv"))
    )
    iban = checkout.object("bankAccount").line("iban", _iban, length_max=_NUMBER_LENGTH_MAX)
    return (payment_card, BankAccount("")) if method is PaymentMethod.CARD else (no_card, BankAccount(iban))


def _address(fields: _Object) -> Address | None:
    """Returns None if every field is empty."""
    address = Address(*(fields.line(name, normalize) for name, normalize in ADDRESS_SPELLING.items()))
    return None if address == _NO_ADDRESS else address


def _destination(country: str, settings: ShopSettings) -> str | None:
    """Returns the country's code, or None if it is not recognized.

    A shop without settings ships anywhere, and leaves the country to verification. Its `url` may come from SHOP_URL.
    """
    is_demonstration = msgspec.structs.replace(settings, url="", pause=DEMONSTRATION.pause) == DEMONSTRATION
    return "" if is_demonstration else country_code(country) or None


def _options_named(request: _Object, settings: ShopSettings) -> list[DeliveryOption]:
    """Returns the options that `shippingMethod` names, or none if it is empty."""
    name = request.line("shippingMethod")
    named = options_named(settings.delivery, name)
    if spelling.key(name) and not named:
        names = dict.fromkeys(option.name for option in settings.delivery)
        request.refuse("shippingMethod", f"should be one of: {', '.join(names)}", NotOffered)
    return named


def _option(
    checkout: _Object, settings: ShopSettings, method: PaymentMethod, country: str | None, country_field: str
) -> DeliveryOption:
    must_collect = method is PaymentMethod.ON_COLLECTION
    # Collection is not a fallback for an unserved country: the customer would wait for a parcel that never comes.
    wanted = (
        _options_named(checkout, settings)
        or [option for option in settings.delivery if option.collect == must_collect]
        or settings.delivery
    )
    if must_collect:
        if collections := [option for option in wanted if option.collect]:
            wanted = collections
        else:
            message = "You can pay on collection only if you collect the books in the shop."
            checkout.errors.append(NotOffered.about("/paymentMethod", "collection_required", message))
    if serving := preferred_options(wanted, country):
        return serving[0]
    checkout.errors.append(_not_served(settings, country, country_field))
    return wanted[0]


def _not_served(settings: ShopSettings, country: str | None, field: str) -> NotOffered:
    if country is None:
        message = "The country is missing, or we do not recognise it. Please give its name or its two-letter code."
        return NotOffered.about(field, "country_unknown", message)
    others = ", ".join(option.name for option in options_serving(settings.delivery, country) if not option.collect)
    message = (
        f"For this country, delivery should be one of: {others}." if others else "We do not deliver to this country."
    )
    return NotOffered.about(field, "country_not_served", message)


def _items(items: _Object) -> Iterator[RequestedItem]:
    for item in map(items.object, items.members):
        book_id = item.line("bookId", length_max=TITLE_LENGTH_MAX)
        name = "" if book_id else item.line("name", length_max=TITLE_LENGTH_MAX)
        if not (book_id or name):
            item.refuse("name", "should not be empty unless bookId is given")
        yield RequestedItem(name, item.whole_number("quantity", 1, QUANTITY_MAX), book_id)


def _check_unused(checkout: _Object) -> None:
    """Validates the fields that the API defines but the shop does not use."""
    preferences = checkout.array("notificationPreferences", _PREFERENCES_MAX)
    device, browser = checkout.object("device"), checkout.object("browser")
    for part, names in (
        (preferences, preferences.members),
        (device, ("type", "model", "os")),
        (browser, ("name", "version")),
        (checkout, ("appVersion", "screenResolution", "referrer", "deviceLanguage")),
    ):
        for name in names:
            part.line(name)


def _contact(text: str) -> str:
    """Extracts the address from a pasted link or recipient list, such as `mailto:...` or `Ada <...>,`."""
    address = _PASTED_CONTACT.fullmatch(spelling.code(text))
    return address[1].strip() if address else text


def _iban(text: str) -> str:
    """Strips the label that is often pasted with the number: `IBAN: EE38 2200 ...`."""
    return re.sub(r"\AIBAN[:\s]*", "", spelling.code(text), flags=re.IGNORECASE)
