"""Keeps what a customer typed out of the stored reasons of a rejection.

An order that verification rejects is stored without its contact, so erasing the customer cannot find it.
"""

from collections.abc import Iterable
from typing import Final

from utils.domain.order import Reason

# The message to store for each code whose own message quotes the request.
_STORED_MESSAGES: Final = {
    "book_unknown": "The basket has a book that we do not sell.",
    "zip_invalid": "Enter a valid postal code for this country.",
    "fraud_disposable_contact": "We suspect fraud: the email address is disposable; please use another address.",
    "fraud_suspicious_contact": "We suspect fraud: we do not accept orders from this email domain.",
}


def may_quote_request(reason: Reason) -> bool:
    return reason.code in _STORED_MESSAGES


def without_typed_text(reasons: Iterable[Reason]) -> tuple[Reason, ...]:
    return tuple(Reason(it.code, _STORED_MESSAGES.get(it.code, it.message), it.field) for it in reasons)
