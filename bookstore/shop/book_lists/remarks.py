"""Reads free text, such as a column of notes.

Only a status that fills its cell has a certain meaning. "Sold 12 Dec" and "sold as seen" are hints for the owner.
"""

from collections.abc import Iterable
from typing import Final

from bookstore.shop.book_lists.headings import Fit, has_phrase, meaning_of, phrases_in, words_of
from bookstore.shop.book_lists.layouts import DATA, is_listed, status_of

# A longer text is about the book's content, where anything can be sold or used.
_REMARK_LENGTH_MAX: Final = 120
_HINTS: Final = f"{DATA.withdrawing_remarks}, {DATA.doubtful_remarks}"


def is_for_remarks(heading: str) -> bool:
    meaning = meaning_of(heading)
    return meaning is not None and meaning.role == "remarks" and meaning.fit < Fit.UNCLEAR


def is_withdrawing(text: str) -> bool:
    return is_listed(text, DATA.withdrawing_remarks)


def may_withdraw(text: str) -> bool:
    """Returns whether the text is short, and has a word such as "sold"."""
    return bool(hints_in(text)) and has_phrase(words_of(text), DATA.withdrawing_remarks)


def hints_in(text: str) -> list[str]:
    """Returns the words that may mean that a book is not for sale, or not new."""
    if len(text) > _REMARK_LENGTH_MAX or "://" in text:
        return []
    if status_of(text) == "not for sale":
        return [text.casefold()]
    return phrases_in(words_of(text), _HINTS)


def hint_examples(texts: Iterable[str]) -> dict[str, str]:
    """Maps each kind of hint to a text that has it. A word within a longer text differs from that word alone."""
    examples: dict[str, str] = {}
    for text in sorted(texts):
        for hint in hints_in(text):
            examples.setdefault(hint if hint == text.casefold() else f"{hint} …", text)
    return examples
