"""Encrypts the `Personal` texts of a change before it reaches the queue, and decrypts those of an order's record.

The ciphertext is a text in the same field. The queue only copies and compares it, so its rules need no key.
"""

import base64
from typing import TypeVar

import msgspec

from shop_rules.record.order_record import OrderRecord
from utils.domain.personal import SEALED_PREFIX, is_sealed, with_personal_texts
from utils.storage.sealing import CannotOpenError, Sealer

_T = TypeVar("_T")


def seal_texts(change: _T, order_id: str, sealer: Sealer) -> _T:
    def seal(text: str) -> str:
        # The queue recognises a repeated change by comparing its texts.
        ciphertext = sealer.seal_deterministically(text.encode(), _owner(order_id))
        return SEALED_PREFIX + base64.b64encode(ciphertext).decode()

    return with_personal_texts(change, seal)


def open_texts(record: OrderRecord, sealer: Sealer, *, if_unreadable: str = "") -> OrderRecord:
    """Decrypts the texts for display. A text that was stored unencrypted stays as it is."""

    def open_text(text: str) -> str:
        if not is_sealed(text):
            return text
        try:
            ciphertext = base64.b64decode(text.removeprefix(SEALED_PREFIX))
            return sealer.open(ciphertext, _owner(record.order_id)).decode()
        except (CannotOpenError, ValueError):
            return if_unreadable

    # Most records have no such text, and encoding one is much faster than visiting its fields.
    if SEALED_PREFIX.encode() not in msgspec.msgpack.encode(record):
        return record
    return with_personal_texts(record, open_text)


def _owner(order_id: str) -> str:
    return f"text of {order_id}"
