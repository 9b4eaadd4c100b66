"""Keeps what a customer typed out of the stored reasons for rejecting or flagging an order.

These reasons are stored unencrypted, and a rejection has no contact by which an erasure could find it. So a message is
stored only if its code is listed here as safe. The response to the checkout itself always has the rule's own message.
"""

from collections.abc import Iterable
from typing import Final

from utils.domain.order import Reason

# The reason of an undecided order that the owner has ended.
CANCELLED: Final = Reason("cancelled", "The shop has cancelled this order.")

# A fraud signal's code gets this prefix when the signal rejects an order.
_FRAUD: Final = "fraud_"
# The messages of these signals and codes never quote the request.
_SAFE_SIGNALS: Final = (
    "random_contact", "unlike_name", "random_name", "odd_name",
    "bulk_order", "many_copies", "high_amount", "many_books",
    # Fraud detection up to release 1.3 reports "region_mismatch".
    "region_mismatch", "payment_country_mismatch",
    "customer_velocity", "quick_repeat", "payment_velocity",
    "many_cards", "many_cards_at_address", "many_contacts_at_address", "second_opinion",
)  # fmt: skip
_SAFE_CODES: Final = frozenset({
    "items_missing", "title_missing", "quantity_invalid",
    "name_missing", "contact_missing", "contact_invalid", "terms_not_accepted",
    "street_missing", "city_missing", "zip_missing", "country_missing",
    "card_number_missing", "card_number_invalid", "fraud_card_number", "card_cvv_missing", "card_cvv_invalid",
    "card_expiry_missing", "card_expiry_invalid", "card_expired", "iban_missing", "iban_invalid",
    "out_of_stock", "payment_declined", "interrupted", "withdrawn", "vetoed", "cancelled",
    *_SAFE_SIGNALS,
    *(_FRAUD + signal for signal in _SAFE_SIGNALS),
})  # fmt: skip
# These are stored in place of messages that quote the request. Any other code gets a message that only names it.
_REPLACEMENTS: Final = {
    "book_unknown": "The basket has a book that we do not sell.",
    "zip_invalid": "Enter a valid postal code for this country.",
    "fraud_disposable_contact": "We suspect fraud: the email address is disposable; please use another address.",
    "fraud_suspicious_contact": "We suspect fraud: we do not accept orders from this email domain.",
}


def may_quote_request(reason: Reason) -> bool:
    return reason.code not in _SAFE_CODES


def without_typed_text(reasons: Iterable[Reason]) -> tuple[Reason, ...]:
    return tuple(Reason(reason.code, _stored_message(reason), reason.field) for reason in reasons)


def _stored_message(reason: Reason) -> str:
    if not may_quote_request(reason):
        return reason.message
    if reason.code in _REPLACEMENTS:
        return _REPLACEMENTS[reason.code]
    if reason.code.startswith(_FRAUD):
        return f"We suspect fraud: the order did not pass the check “{reason.code.removeprefix(_FRAUD)}”."
    return f"The order did not pass the check “{reason.code}”."
