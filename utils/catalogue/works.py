"""Decides whether two titles, authors, conditions or books are the same despite differences in spelling."""

import re
from functools import lru_cache
from typing import Final

from utils.domain import spelling

_ARTICLE: Final = re.compile(r"\A\s*(the|an?)\s+", re.IGNORECASE)
_SHARP: Final = re.compile(r"(?<=\w)#")
_BETWEEN_WORDS: Final = re.compile(r"[\W_]+")
_NEW_NAMES: Final = frozenset(
    "new brandnew neu neuware verlagsneu neuf nuevo nuovo nieuw novo nowa nowy ny uus uusi".split()  # noqa: SIM905
)


def is_one_off(condition: str) -> bool:
    """Returns whether a book in this condition is a particular copy, which the shop cannot order again."""
    return bool(condition) and spelling.key(condition) not in _NEW_NAMES


# Indexing a book needs its title's key several times in a row.
@lru_cache(maxsize=16)
def loose_title(title: str) -> str:
    """Drops case, accents, punctuation and a leading article. "C", "C++" and "C#" stay different."""
    title = (_SHARP.sub("sharp", title) if "#" in title else title).replace("++", "plusplus")
    return spelling.key(_ARTICLE.sub("", title).replace("&", " and "))


def author_key(author: str) -> str:
    """Returns the same key for "Herbert, Frank" and "Frank Herbert"."""
    words = _BETWEEN_WORDS.split(spelling.without_accents(author).casefold())
    return "".join(sorted(word for word in words if word != "and"))


def names_of_work(title: str, author: str, isbn: str) -> list[str]:
    """Returns the identifiers of the book's work: one from the ISBN, and one from the author and title, where known.

    Two books that share an identifier are copies or editions of the same work.
    """
    # An earlier release appended the ISBN to the title to distinguish editions, so strip that suffix.
    title = title.removesuffix(f" ({isbn})")
    names = [f"isbn {isbn}"] if isbn else []
    return [*names, f"work {key} {loose_title(title) or title}"] if (key := author_key(author)) else names
