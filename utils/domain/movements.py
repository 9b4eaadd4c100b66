"""The changes of a book's stock that no order makes. The database records them (docs/shop/stock.md)."""

import enum
from typing import Final

import msgspec

# Earlier movements are added to the opening stock. A history then fits in one response, and in bounded memory.
MOVEMENTS_MAX: Final = 500


class MovementKind(enum.StrEnum):
    SALE = "sale"
    RETURN = "return"
    DELIVERY = "delivery"
    COUNT = "count"
    LOSS = "loss"
    CORRECTION = "correction"


class MovementCause(msgspec.Struct, frozen=True):
    """Why a transaction changes the stock. The time is 0, and the author is empty, if they are unknown."""

    kind: MovementKind = MovementKind.CORRECTION
    at_ms: int = 0
    author: str = ""


class Movement(msgspec.Struct, frozen=True, array_like=True):
    """A change of the stock that no order made. It is never edited: a correction is a new movement."""

    kind: MovementKind
    difference: int
    at_ms: int
    author: str


class StockHistory(msgspec.Struct, frozen=True, array_like=True):
    """Explains a book's stock: `total`, less the copies that the orders from `since_position` on have taken."""

    # The stock before the first of `movements`, plus what orders before `since_position` have done to it since.
    opening: int
    since_position: int
    movements: tuple[Movement, ...] = ()

    @property
    def total(self) -> int:
        return self.opening + sum(movement.difference for movement in self.movements)
