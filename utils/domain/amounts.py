"""What an order costs. All amounts are in the minor unit of the order's currency, and include tax."""

from fractions import Fraction
from functools import lru_cache
from typing import Any, Self

import msgspec

from utils.domain.money import AMOUNT_CENTS_MAX


def tax_in(gross_cents: int, tax_percent: str) -> int:
    """Returns the tax that an amount includes. Halves are rounded away from 0, so a credit mirrors its charge."""
    share = _share_of_gross(tax_percent)
    tax_cents, remainder = divmod(abs(gross_cents) * share.numerator, share.denominator)
    if 2 * remainder >= share.denominator:
        tax_cents += 1
    return -tax_cents if gross_cents < 0 else tax_cents


# Arithmetic with fractions is slow, and a shop has few rates.
@lru_cache
def _share_of_gross(tax_percent: str) -> Fraction:
    rate = Fraction(tax_percent or 0)
    return rate / (100 + rate)


class AmountLine(msgspec.Struct, frozen=True):
    """One part of a total. It is negative if it lowers the total."""

    # A lower-case word, such as "delivery". It is not an enum, so that a node can store and show a kind that only a
    # later version knows.
    kind: str
    # What the customer reads.
    label: str
    cents: int


class Amounts(msgspec.Struct, frozen=True):
    """The lines, total and tax of an order. Whatever shows them walks `lines`."""

    shipping_cents: int
    total_cents: int
    # The tax that the total includes, and its rate as a decimal number. The rate is empty in a shop without tax.
    tax_cents: int
    tax_percent: str
    # The lines other than the books and the delivery.
    adjustments: tuple[AmountLine, ...] = ()

    @classmethod
    def of(cls, books_cents: int, adjustments: tuple[AmountLine, ...], shipping_cents: int, tax_percent: str) -> Self:
        """All lines are taxed at one rate. The tax is rounded once, on the total."""
        total_cents = books_cents + sum(line.cents for line in adjustments) + shipping_cents
        return cls(shipping_cents, total_cents, tax_in(total_cents, tax_percent), tax_percent, adjustments)

    @property
    def books_cents(self) -> int:
        return self.total_cents - sum(line.cents for line in self.adjustments) - self.shipping_cents

    @property
    def lines(self) -> tuple[AmountLine, ...]:
        """The parts of the total, in the sequence in which they are shown."""
        books = AmountLine("books", "Books", self.books_cents)
        return (books, *self.adjustments, AmountLine("delivery", "Delivery", self.shipping_cents))

    def check(self, items_cents: int) -> None:
        """Raises ValueError unless these can be the amounts of an order whose items cost `items_cents`."""
        if self.total_cents > AMOUNT_CENTS_MAX:
            raise ValueError(f"amount_cents must be at most {AMOUNT_CENTS_MAX}")
        if any(abs(line.cents) > AMOUNT_CENTS_MAX for line in self.adjustments):
            raise ValueError(f"an adjustment must be at most {AMOUNT_CENTS_MAX}")
        if any(line.kind in ("", "books", "delivery") for line in self.adjustments):
            raise ValueError("an adjustment must have a kind of its own")
        if self.books_cents != items_cents:
            raise ValueError("amount_cents must be the sum of the items and the shipping")
        if self.tax_cents > self.total_cents:
            raise ValueError("tax_cents must not exceed amount_cents")

    def order_fields(self) -> dict[str, Any]:
        """Returns the constructor arguments of a class with `HasAmounts`."""
        fields = msgspec.structs.asdict(self)
        fields["amount_cents"] = fields.pop("total_cents")
        return fields


class HasAmounts:
    """A mixin for an order. Its amounts are separate fields, because its constructor and stored forms are released."""

    __slots__ = ()
    shipping_cents: int
    amount_cents: int
    tax_cents: int
    tax_percent: str
    adjustments: tuple[AmountLine, ...]

    @property
    def amounts(self) -> Amounts:
        return Amounts(self.shipping_cents, self.amount_cents, self.tax_cents, self.tax_percent, self.adjustments)
