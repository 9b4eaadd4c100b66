"""What a total of copies in a book list means. docs/stock.md defines the terms."""

import enum

from bookstore.shop.book_lists.headings import has_phrase, words_of
from bookstore.shop.book_lists.layouts import DATA, is_listed


class Counts(enum.StrEnum):
    ON_HAND = "on-hand"
    AVAILABLE = "available"

    @property
    def phrase(self) -> str:
        return "copies on hand" if self is Counts.ON_HAND else "available copies"


def counts_of(heading: str) -> Counts | None:
    """Returns None for a plain quantity, such as "Qty", which could mean either."""
    words = DATA.qualifiers["copies"]
    found = [
        counts
        for counts, phrases in ((Counts.ON_HAND, words.on_hand), (Counts.AVAILABLE, words.available))
        if is_listed(heading, phrases) or has_phrase(words_of(heading), phrases)
    ]
    return found[0] if len(found) == 1 else None
