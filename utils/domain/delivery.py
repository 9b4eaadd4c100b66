"""The ways to deliver an order, and the personal data that is needed only to pack and ship it."""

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


class DeliveryOption(msgspec.Struct, frozen=True):
    """A request names an option in `shippingMethod`. Options for different countries may share a name."""

    name: str
    # ISO 3166 alpha-2 codes. An option without countries serves those that no other option of its name lists.
    countries: tuple[str, ...] = ()
    price_cents: int = 0
    each_further_book_cents: int = 0
    # Delivery is free if the books cost at least this much.
    free_from_cents: int | None = None
    # True if the customer collects the books in the shop.
    collect: bool = False
    # The delivery time in the owner's words, such as "2–4 working days".
    time: str = ""
    # If the books cost at least this much, `flat_price_cents` replaces both prices above. Free delivery comes first.
    flat_from_cents: int | None = None
    flat_price_cents: int = 0

    def cents_for(self, books_cents: int, copies: int) -> int:
        if self.free_from_cents is not None and books_cents >= self.free_from_cents:
            return 0
        if self.flat_from_cents is not None and books_cents >= self.flat_from_cents:
            return self.flat_price_cents
        return self.price_cents + max(0, copies - 1) * self.each_further_book_cents

    @property
    def is_worldwide(self) -> bool:
        return not (self.countries or self.collect)

    @property
    def is_always_free(self) -> bool:
        return self.free_from_cents == 0 or not (
            self.price_cents or self.each_further_book_cents or self.flat_price_cents
        )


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
    discount_code: str = ""

    def encoded(self) -> bytes:
        """Raises msgspec.ValidationError for a field of the wrong type. Once encrypted, nobody could check that."""
        data = msgspec.msgpack.encode(self)
        self.decoded(data)
        return data

    @classmethod
    def decoded(cls, data: bytes) -> "Delivery":
        return msgspec.msgpack.decode(data, type=cls)


def is_tracking_url(text: str) -> bool:
    """Returns whether the text is an http or https address, and so is safe to use as a link."""
    return len(text) <= TRACKING_URL_LENGTH_MAX and text.isprintable() and _TRACKING_URL.fullmatch(text) is not None


def is_tracking(text: str) -> bool:
    """Returns whether the text is a tracking link or a tracking number. Fields named `tracking_url` hold either."""
    return is_tracking_url(text) or _TRACKING_NUMBER.fullmatch(text) is not None
