"""The stored form of an encrypted text: a prefix and base64, in the field of the plain text.

The queue encrypts and decrypts texts (order_queue/texts.py). In release 1.1 its clients did, with the addresses'
key. The queue may lack that key, so clients still pass each record through `open_texts`.
"""

import base64

import msgspec
from msgspec.structs import replace

from utils.domain.delivery import Delivery
from utils.domain.order_record import AnyRecord
from utils.domain.personal import SEALED_PREFIX, UNREADABLE, is_sealed, may_have_sealed_texts, with_personal_texts
from utils.storage.sealing import CannotOpenError, Sealer


def seal_text(text: str, order_id: str, sealer: Sealer, prefix: str = SEALED_PREFIX) -> str:
    # The state machine recognises a repeated change by comparing its texts.
    ciphertext = sealer.seal_deterministically(text.encode(), _owner(order_id))
    return prefix + base64.b64encode(ciphertext).decode()


def open_text(text: str, order_id: str, sealer: Sealer, prefix: str = SEALED_PREFIX) -> str:
    """Raises CannotOpenError."""
    try:
        return sealer.open(base64.b64decode(text.removeprefix(prefix)), _owner(order_id)).decode()
    except ValueError:
        raise CannotOpenError from None


def open_texts(record: AnyRecord, sealer: Sealer) -> AnyRecord:
    """Decrypts the texts that a client of release 1.1 encrypted. A plain text stays as it is."""

    def opened(text: str) -> str:
        try:
            return open_text(text, record.order_id, sealer) if is_sealed(text) else text
        except CannotOpenError:
            return UNREADABLE

    return with_personal_texts(record, opened) if may_have_sealed_texts(record) else record


def with_discount_code(record: AnyRecord, sealer: Sealer) -> AnyRecord:
    """Copies the code into an order of release 1.1, which stored it only with the address."""
    if record.order is None or record.order.discount_code:
        return record
    try:
        code = Delivery.decoded(sealer.open(record.delivery, record.order_id)).discount_code
    except (CannotOpenError, msgspec.DecodeError):
        return record
    return replace(record, order=replace(record.order, discount_code=code)) if code else record


def _owner(order_id: str) -> str:
    return f"text of {order_id}"
