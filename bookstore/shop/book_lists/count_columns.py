"""Recognises the columns that hold counts of copies, and what their headings say about those."""

import re
from collections.abc import Sequence
from typing import Final

from bookstore.shop.book_lists.cells import Row
from bookstore.shop.book_lists.columns import Column, texts_of, values_of
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.headings import has_phrase, meaning_of, words_of
from bookstore.shop.book_lists.layouts import DATA, is_listed

# Longer numbers are more likely to be years or codes.
_COUNT: Final = re.compile(r"([0-9]{1,3})(?:[.,]0+)?")


def counts_of(heading: str) -> Counts | None:
    """Returns None for a plain quantity, such as "Qty", which could mean either."""
    words = DATA.qualifiers["copies"]
    found = [
        counts
        for counts, phrases in ((Counts.ON_HAND, words.on_hand), (Counts.AVAILABLE, words.available))
        if is_listed(heading, phrases) or has_phrase(words_of(heading), phrases)
    ]
    return found[0] if len(found) == 1 else None


def may_be_counts(column: Column, body: Sequence[Row]) -> bool:
    """Returns whether the column holds mostly whole numbers, and neither its heading nor their order explains them."""
    words, values = DATA.qualifiers["copies"], values_of(column, body)
    other_numbers = f"{words.other}, {words.unrelated}, {DATA.documents.figures}"
    if not values or meaning_of(column.name) or has_phrase(words_of(column.name), other_numbers):
        return False
    is_numbering = column.index == 0 and values == {str(number + 1) for number in range(len(values))}
    return not is_numbering and 2 * sum(bool(_COUNT.fullmatch(value)) for value in values) >= len(values)


def is_recount(column: Column, other: Column, body: Sequence[Row]) -> bool:
    """Returns whether most rows have numbers of a similar size in both columns, as two counts of one stock do."""
    cells = zip(*(map(_COUNT.fullmatch, texts_of(each, body)) for each in (column, other)), strict=True)
    pairs = [sorted((int(first[1]), int(second[1]))) for first, second in cells if first and second]
    # Small numbers, such as those of editions, often agree by chance.
    alike = [2 * low >= high for low, high in pairs if high > 2]
    return 3 * sum(alike) > 2 * len(alike) and not has_phrase(words_of(column.name), DATA.qualifiers["price"].other)
