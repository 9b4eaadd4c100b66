"""A customer's withdrawal from an order, under Article 11a of the EU's Consumer Rights Directive."""

from typing import Final

import msgspec

from utils.domain.order import TEXT_LENGTH_MAX, Confidential
from utils.domain.personal import Personal

NAME_LENGTH_MAX: Final = 200
COMMENT_LENGTH_MAX: Final = TEXT_LENGTH_MAX


class Statement(Confidential, frozen=True):
    """What the customer typed. Encrypt it for `statement_owner` before it leaves the process."""

    name: str
    # Which books, or a reason. It is never compulsory.
    comment: str = ""
    email: str = ""
    # True if the customer has replaced the order's email address. Otherwise the acknowledgement follows a correction
    # of that address, and goes to `email` only if the order has none.
    is_other_address: bool = False

    def encoded(self) -> bytes:
        return msgspec.msgpack.encode(self)

    @classmethod
    def decoded(cls, data: bytes) -> "Statement":
        return msgspec.msgpack.decode(data, type=cls)


class Withdrawal(msgspec.Struct, frozen=True, omit_defaults=True):
    """Its place in `OrderRecord.withdrawals` never changes, and identifies it."""

    # When the shop received it, on the clock of the queue's leader.
    at_ms: int = 0
    # False if the sender knew only the order number, which anybody can guess. The owner sees such a withdrawal, but it
    # holds nothing, cancels nothing and queues no email.
    is_verified: bool = False
    # A keyed hash of the statement, by which a repeat is recognised.
    key: Personal[str] = ""
    statement: Personal[bytes] = b""
    # When the owner marked it as dealt with, and who did. A cancellation or a whole refund needs no such mark.
    closed_at_ms: int = 0
    closed_by: str = ""
    # True if the shop had a mail server when it arrived. It then causes email even if the order was placed without one.
    notify: bool = False


def statement_owner(order_id: str) -> str:
    """Differs from the address's owner, so that neither ciphertext can be decrypted in place of the other."""
    return f"withdrawal from {order_id}"
