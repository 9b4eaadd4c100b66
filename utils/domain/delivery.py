"""The personal data that is needed only to pack and ship an order."""

import re
from typing import Final

import msgspec

from utils.domain import spelling
from utils.domain.order import Address, Confidential, Customer

# How each field of an Address is normalized, whether the customer or the owner typed it.
ADDRESS_SPELLING: Final = dict.fromkeys(Address.__struct_fields__, spelling.line) | {"zip": spelling.code}
TRACKING_URL_LENGTH_MAX: Final = 1_000
# A user name before the host is refused, because it can make a link look like a carrier's.
_TRACKING_URL: Final = re.compile(r"https?://\w[\w.-]*(:[0-9]{1,5})?([/?#]\S*)?", re.IGNORECASE)
# A number may name its carrier. It has no colon or slash, so a mistyped link is not taken for a number.
_TRACKING_NUMBER: Final = re.compile(r"(?=.*[0-9])[\w .,%#()+-]{1,100}")


class Delivery(Confidential, frozen=True):
    """Encrypt a Delivery (utils/storage/sealing.py) before it leaves the process.

    A new field needs a default, because stored orders do not have it.
    """

    customer: Customer
    address: Address
    shipping_method: str
    gift_wrapping: bool = False
    gift_message: str = ""
    comment: str = ""
    # The name on the parcel. If it is empty, the parcel goes to the customer.
    recipient: str = ""
    # Set only if it differs from `address`, which is where the parcel goes.
    billing_address: Address | None = None
    # True if the customer collects the books in the shop.
    collect: bool = False

    def encoded(self) -> bytes:
        return msgspec.msgpack.encode(self)

    @classmethod
    def decoded(cls, data: bytes) -> "Delivery":
        return msgspec.msgpack.decode(data, type=cls)


def is_tracking_url(text: str) -> bool:
    """Returns whether the text is an http or https address, and so is safe to use as a link."""
    return len(text) <= TRACKING_URL_LENGTH_MAX and text.isprintable() and _TRACKING_URL.fullmatch(text) is not None


def is_tracking(text: str) -> bool:
    """Returns whether the text is a tracking link or a tracking number. Fields named `tracking_url` hold either."""
    return is_tracking_url(text) or _TRACKING_NUMBER.fullmatch(text) is not None
