"""Writes the owner's private note on an order. `CustomerData.note` reads it."""

import hashlib
import unicodedata
from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.rules.changes.personal_data import SetNote, digest
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.orders import get_order
from utils.domain import spelling
from utils.domain.order_result import OrderState

NOTE_LENGTH_MAX: Final = 2_000


def note_version(record: ShopRecord) -> str:
    return hashlib.sha256(record.note).hexdigest()[:16]


def set_note(shop: Shop, order_id: str, text: str, *, version: str, operator: str) -> ShopRecord:
    """Replaces the note, or deletes it if `text` is empty. Idempotent.

    `version` is the `note_version` of the record that the operator saw. Raises RefusedError if it is out of date.
    """
    customers = shop.require_customers()
    lines = [spelling.line(line) for line in text.strip().splitlines()]
    text = "\n".join(lines)
    if len(text) > NOTE_LENGTH_MAX:
        raise InvalidInputError(f"a note can have at most {NOTE_LENGTH_MAX:,} characters", argument="note")
    # A terminal with the wrong encoding yields surrogates.
    if any(unicodedata.category(character) in ("Cc", "Cs") for character in "".join(lines)):
        raise InvalidInputError("a note cannot have control characters or invalid Unicode", argument="note")
    record = get_order(shop, order_id)
    saved = customers.note(record)
    if saved == text:
        return record
    if record.is_erased:
        raise _refused("the customer's data was erased")
    if record.state is OrderState.PENDING:
        raise _refused("the order is still being processed. Try again in a moment")
    if version != note_version(record):
        raise _refused("somebody changed it in the meantime. Read their note, and save yours again to replace it")
    if saved is None and text:
        raise _refused("the order's note was encrypted with another key. Delete it first")
    after = customers.sealed_note(text, order_id)
    return shop.change(order_id, SetNote(digest(record.note), after), operator=operator)


def _refused(cause: str) -> RefusedError:
    return RefusedError(f"the note was not saved, because {cause}", argument="note")
