"""Reads the forms for finding an order and for withdrawing from it, as people fill them in."""

import re
from collections.abc import Mapping
from typing import Final

from bookstore.shop.rules.record.withdrawal import COMMENT_LENGTH_MAX, NAME_LENGTH_MAX, Statement
from utils.domain import spelling
from utils.domain.mailbox import mailbox
from utils.domain.order import Confidential
from utils.domain.order_number import order_number, position_of
from utils.i18n.translation import _
from utils.verification.rules import is_contact

# Longer text is refused before any pattern sees it.
_CODE_LENGTH_MAX: Final = 500
# People copy the words around a number, as in "Order no. 001-041". An invoice's number, "INV-000041", does not match.
_NUMBER: Final = re.compile(r"(?:[^\W\d]|[\s.:#°])*([0-9][0-9\s./_-]*)")
# Mail programs copy an address as "Ada <ada@example.com>" or "mailto:ada@example.com".
_EMAIL: Final = re.compile(r"(?:[^<]*<)?(?:mailto:)?([^<>]*)>?", re.IGNORECASE)
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class TypedForm(Confidential, frozen=True):
    """A value is normalized if it is valid, and is otherwise kept, so that the customer can correct it."""

    name: str = ""
    number: str = ""
    email: str = ""
    comment: str = ""
    # It verifies a withdrawal from an order that has no email address, and is not stored.
    phone: str = ""

    @classmethod
    def read(cls, fields: Mapping[str, str]) -> "TypedForm":
        name, number, email, comment, phone = (fields.get(field, "") for field in cls.__struct_fields__)
        return cls(
            " ".join(_text(name).split()),
            _number(number) or _text(number),
            _email(email) or _text(email),
            _text(comment),
            _phone(phone) or _text(phone),
        )

    @property
    def statement(self) -> Statement:
        return Statement(self.name, self.comment, self.email)

    def lookup_errors(self) -> dict[str, str]:
        """Returns a message for each wrong field. None depends on the shop's orders."""
        errors = {}
        if not self.number:
            errors["number"] = _("Enter your order number.")
        elif not _number(self.number):
            errors["number"] = _("This is not a valid order number. Please check its digits.")
        if not self.email:
            errors["email"] = _("Enter your email address.")
        elif not _email(self.email):
            errors["email"] = _("Enter an email address, such as name@example.com.")
        return errors

    def withdrawal_errors(self) -> dict[str, str]:
        errors = {}
        if not self.name:
            errors["name"] = _("Tell us your name.")
        elif len(self.name) > NAME_LENGTH_MAX:
            errors["name"] = _("Shorten your name to %(most)s characters.", most=NAME_LENGTH_MAX)
        errors |= self.lookup_errors()
        if self.phone and not _phone(self.phone):
            errors["phone"] = _("Check the phone number, or leave this field empty.")
        if len(self.comment) > COMMENT_LENGTH_MAX:
            errors["comment"] = _("Shorten your comment to %(most)s characters.", most=COMMENT_LENGTH_MAX)
        return errors


def _text(typed: str) -> str:
    # A browser sends each line break as two characters, but counts it as one.
    return spelling.line(_CONTROL.sub("", typed))


def _number(typed: str) -> str | None:
    found = _NUMBER.fullmatch(spelling.code(typed)) if len(typed) <= _CODE_LENGTH_MAX else None
    position = position_of(re.sub("[^0-9]", "", found[1])) if found else None
    return order_number(position) if position else None


def _phone(typed: str) -> str | None:
    text = " ".join(spelling.code(_text(typed)).split()) if len(typed) <= _CODE_LENGTH_MAX else ""
    return text if "@" not in text and is_contact(text) else None


def _email(typed: str) -> str | None:
    found = _EMAIL.fullmatch(spelling.code(typed)) if len(typed) <= _CODE_LENGTH_MAX else None
    text = "".join(found[1].split()).rstrip(".,;") if found else ""
    return text if "." in (mailbox(text) or "").rpartition("@")[2] else None
