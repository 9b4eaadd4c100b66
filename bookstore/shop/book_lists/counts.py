"""What a total of copies in a book list means. docs/shop/stock.md defines the terms."""

import enum


class Counts(enum.StrEnum):
    ON_HAND = "on-hand"
    AVAILABLE = "available"

    @property
    def phrase(self) -> str:
        return "copies on hand" if self is Counts.ON_HAND else "available copies"
