"""Says in the shop's language, and in a customer's words, what a reason or a problem means.

Other services word the reasons, and the queue stores them, in English. So a message is chosen by its code when the
response is built. An English shop's responses keep the original messages, which clients may rely on.
"""

import re
from collections.abc import Iterable
from typing import Final

from orchestrator.model import problems
from utils.domain.order import ITEMS_MAX, QUANTITY_MAX, Reason
from utils.i18n.translation import ENGLISH, N_, _, language_of, use_locale
from utils.settings.schema import ShopSettings

_QUOTED_TITLE: Final = re.compile("“(.+)”")
# The database has one code for too few copies and for none. Only its message tells them apart.
_SOLD_OUT: Final = re.compile("“(.+)” is sold out[.]")
_SUSPECTED_FRAUD: Final = N_("We cannot accept this order, because we suspect fraud. Please contact the shop.")
_UNAVAILABLE: Final = N_("The shop is temporarily unavailable. Please try again in a moment.")

# A live shop reports every fraud rule with this code, and accuses nobody: most of these customers are honest.
_LIVE_FRAUD_CODE: Final = "fraud_suspected"
_FIELDS_OF_FRAUD_RULES: Final = {
    "fraud_bulk_order": "/items",
    "fraud_disposable_contact": "/user/contact",
    "fraud_suspicious_contact": "/user/contact",
}
# The advice for each of those fields. No other rule is revealed, because that would show a fraudster what to change.
_LIVE_FRAUD_ADVICE: Final = {
    "/items": N_("This many copies of one book cannot be ordered online. Please call us or write to us."),
    "/user/contact": N_("We cannot accept this email address. Please use another one, or give a phone number."),
    "": N_("We cannot accept this order online. Please contact the shop."),
}

_REASONS: Final = {
    "name_missing": N_("Tell us your name."),
    "contact_missing": N_("Tell us your email address or phone number."),
    "contact_invalid": N_("Enter an email address, such as name@example.com, or a phone number."),
    "street_missing": N_("Enter the street and house number."),
    "city_missing": N_("Enter the city."),
    "zip_missing": N_("Enter the postal code."),
    "zip_invalid": N_("Enter a valid postal code for this country."),
    "country_missing": N_("Tell us the country."),
    "country_unknown": N_("We do not recognise this country. Please give its name or its two-letter code."),
    "country_not_served": N_("This delivery option does not serve this country. Choose another option or address."),
    "collection_required": N_("You can pay on collection only if you collect the books in the shop."),
    "terms_not_accepted": N_("Accept the terms and conditions to order."),
    "items_missing": N_("Your basket is empty."),
    "book_unknown": N_("The basket has a book that we do not sell."),
    "out_of_stock": N_("We do not have enough copies of one of your books. Please check your basket."),
    "amount_not_accepted": N_("This amount cannot be paid by card. Change your basket or the payment method."),
    "payment_method_unavailable": N_("Card payment is temporarily unavailable."),
    "payment_declined": N_("The payment was declined. Please try again, or pay in another way."),
    "card_number_missing": N_("Tell us the number of your card."),
    "card_number_invalid": N_("This is not a valid card number. Please check its digits."),
    "card_expiry_missing": N_("Tell us when your card expires."),
    "card_expiry_invalid": N_("Write the expiry date as MM/YY, as on the card."),
    "card_expired": N_("This card has expired."),
    "card_cvv_missing": N_("Tell us the security code of your card."),
    "card_cvv_invalid": N_("Check the security code of your card."),
    "iban_missing": N_("Tell us the IBAN of your bank account."),
    "iban_invalid": N_("This is not a valid IBAN. Please check it."),
    "cancelled": N_("The shop has cancelled this order."),
    "withdrawn": N_("We did not receive this order. Please order again."),
}
# A list of mistakes must tell the two addresses apart.
_SHIPPING_REASONS: Final = {
    "street_missing": N_("Enter the street and house number of the delivery address."),
    "city_missing": N_("Enter the city of the delivery address."),
    "zip_missing": N_("Enter the postal code of the delivery address."),
    "country_missing": N_("Tell us the country to deliver to."),
}
# These apply if the original message names the book.
_REASONS_WITH_TITLE: Final = {
    "book_unknown": N_("We do not sell a book called “%(title)s”."),
    "out_of_stock": N_("We do not have enough copies of “%(title)s”. Please order fewer, or remove the book."),
}
# The other problems have reasons, or are mistakes of a programmer, who needs the exact message.
_PROBLEMS: Final[dict[type[problems.Problem], str]] = {
    problems.BodyInvalid: N_("Your entries have a character that we cannot accept. Please type them again."),
    problems.BodyTooLarge: N_("Your entries are too long. Please shorten them."),
    problems.BodyTooSlow: N_("Your connection is too slow at the moment. Please try again."),
    problems.TotalTooHigh: N_("The order total exceeds the limit for a single payment."),
    problems.TotalRaised: N_("The order total is higher than the one shown; nothing was ordered."),
    problems.CurrencyChanged: N_("The shop’s currency has changed, so nothing was ordered. Please reload the page."),
    problems.OrderNotFound: N_("We cannot find this order."),
    problems.NotCancellable: N_("Only the shop can cancel this order. Please contact the shop."),
    problems.TooManyRequests: _UNAVAILABLE,
    problems.Overloaded: _UNAVAILABLE,
    problems.ComponentUnavailable: _UNAVAILABLE,
    problems.QueueFull: _UNAVAILABLE,
}


def advice(reason: Reason) -> str:
    """Returns what the customer should know or do, in the current language. Every code gets a message."""
    if reason.code == _LIVE_FRAUD_CODE and reason.field in _LIVE_FRAUD_ADVICE:
        return _(_LIVE_FRAUD_ADVICE[reason.field])
    if reason.code.startswith("fraud_"):
        return _(_SUSPECTED_FRAUD)
    if reason.code == "field_invalid":
        return _field_advice(reason.field)
    if reason.code == "out_of_stock" and (title := _SOLD_OUT.fullmatch(reason.message)):
        return _("“%(title)s” is sold out. Please remove it from your basket.", title=title[1])
    if reason.code in _REASONS_WITH_TITLE and (title := _QUOTED_TITLE.search(reason.message)):
        return _(_REASONS_WITH_TITLE[reason.code], title=title[1])
    if reason.code in _SHIPPING_REASONS and reason.field.startswith("/shippingAddress/"):
        return _(_SHIPPING_REASONS[reason.code])
    if reason.code in _REASONS:
        return _(_REASONS[reason.code])
    return _("We cannot accept this order. Please check it, or contact the shop.")


def without_accusation(reason: Reason) -> Reason:
    """Returns the reason as a live shop reports it, in English."""
    if not reason.code.startswith("fraud_"):
        return reason
    field = _FIELDS_OF_FRAUD_RULES.get(reason.code, "")
    return Reason(_LIVE_FRAUD_CODE, _LIVE_FRAUD_ADVICE[field], field)


def translated_reasons(reasons: Iterable[Reason], settings: ShopSettings | None) -> tuple[Reason, ...]:
    if settings is None or language_of(settings.locale) == ENGLISH:
        return tuple(reasons)
    with use_locale(settings.locale):
        return tuple(Reason(reason.code, advice(reason), reason.field) for reason in reasons)


def problem_message(problem: problems.Problem, settings: ShopSettings | None) -> str:
    # Clients look for the word "fraud" in a demonstration's rejection. The storefront shows its reasons instead.
    if settings is None or language_of(settings.locale) == ENGLISH or isinstance(problem, problems.OrderRejected):
        return problem.message
    with use_locale(settings.locale):
        if isinstance(problem, problems.OrdersPaused):
            return pause_notice(settings)
        if isinstance(problem, problems.TooManyUnpaid):
            return _(problem.template, most=problem.copies_max)
        if problem.reasons:
            return " ".join(dict.fromkeys(map(advice, problem.reasons)))
        return _(_PROBLEMS[type(problem)]) if type(problem) in _PROBLEMS else problem.message


def pause_notice(settings: ShopSettings) -> str:
    with use_locale(settings.locale):
        return "\n".join((_("Online orders are paused."), settings.pause_message)).strip()


def _field_advice(pointer: str) -> str:
    if pointer == "/paymentMethod":
        return _("Choose one of the payment methods.")
    if pointer == "/shippingMethod":
        return _("Choose one of the delivery options.")
    if pointer == "/items":
        return _("One order can have at most %(most)s different books.", most=ITEMS_MAX)
    if pointer.endswith("/quantity"):
        return _("Order from 1 to %(most)s copies of this book.", most=QUANTITY_MAX)
    return _("This entry is too long, or has a character that we cannot accept. Please type it again.")
