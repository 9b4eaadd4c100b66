"""Compares what the owner types with the decrypted phone number, names and postcodes of an order."""

import re
from typing import Final

from utils.domain import spelling
from utils.domain.delivery import Delivery

_WORD_BREAK: Final = re.compile(r"[\s,.'’-]+")


def mentions(delivery: Delivery, text: str) -> bool:
    addresses = filter(None, (delivery.address, delivery.billing_address))
    return (
        any(_is_name(name, text) for name in (delivery.customer.name, delivery.recipient))
        or any(_is_postcode(address.zip, text) for address in addresses)
        or has_phone(delivery, text)
    )


def has_phone(delivery: Delivery, text: str) -> bool:
    from bookstore.shop.rules import phones  # noqa: PLC0415 - slow, and only a search by customer needs it

    return phones.has_phone(delivery, text)


def _is_name(name: str, text: str) -> bool:
    """Each typed word must start a word of the name, so "berg", "vanderberg" and "ann" find "Anna van der Berg"."""
    words, parts = _words(text), _words(name)
    starts = ["".join(parts[first:]) for first in range(len(parts))]
    # Some scripts have no spaces between the parts of a name.
    return bool(words and parts) and all(
        any(start.startswith(word) for start in starts) if word.isascii() else word in starts[0] for word in words
    )


def _is_postcode(postcode: str, text: str) -> bool:
    """The first part of a postcode is enough: "78701" finds "78701-1234"."""
    parts = _words(postcode)
    return bool(parts) and spelling.key(spelling.code(text)) in ("".join(parts), parts[0])


def _words(text: str) -> list[str]:
    return list(filter(None, map(spelling.key, _WORD_BREAK.split(text))))
