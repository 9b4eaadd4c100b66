"""Finds the books that have every word of a query in their title, author or subjects, and corrects typos."""

import re
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

import numpy as np
from numpy.typing import NDArray
from rapidfuzz import process
from rapidfuzz.distance import OSA

from orchestrator.shop.index.postings import Mask, Postings
from orchestrator.shop.index.words import folded, indexed_words, query_words
from shop_rules.catalogue import CatalogueBook

# Further words of a query are ignored, because each takes a scan of the index.
WORDS_MAX: Final = 16
# A query with more unknown words than this is a description, not a misspelt name.
_MISSPELT_MAX: Final = 4
_CORRECTIONS_MAX: Final = 12
# A word may have one typo from the first length, and two from the second.
_TYPO_LENGTHS: Final = (4, 8)
# The scores of a word in the subjects, the author and the title.
_WEIGHTS: Final = (1, 2, 3)
# If no book has every word, these are not required, so that "Dune by Frank Herbert" finds Dune.
_STOP_WORDS: Final = frozenset(
    "a an and by of the s das der die und von d de du et l la le les par el las los por y".split()  # noqa: SIM905
)

Scores = NDArray[np.uint8]


class WordIndex:
    """Not thread-safe."""

    def __init__(self) -> None:
        self._terms: dict[str, int] = {}
        self._words_by_length: defaultdict[int, list[str]] = defaultdict(list)
        self._fields = [Postings() for _ in _WEIGHTS]

    def put(self, row: int, book: CatalogueBook, *, replaces: bool) -> None:
        texts = " ".join(book.subjects), book.author, " ".join((book.title, *book.also_called))
        for field, text in zip(self._fields, texts, strict=True):
            field.put(row, [self._term(word) for word in indexed_words(text)], replaces=replaces)

    def match(self, query: str, shown: Mask) -> tuple[Scores, str]:
        """Returns each row's score, which is 0 for no match, and the corrected query if it had a typo.

        Only the `shown` rows are searched. If one of them has each word of the query, no word is taken for a typo.
        """
        words = {spellings[0]: self._scores(spellings, shown) for spellings in query_words(query)[:WORDS_MAX]}
        required = list(words)
        if not _having(words.values(), shown).any():
            required = [word for word in words if word not in _STOP_WORDS] or required
        corrections: dict[str, str] = {}
        unknown = [word for word in required if not words[word].any()]
        # In a large catalogue, one typo of a misspelt query may happen to be a word, as in "hary poter" and "Háry".
        for suspects in (unknown, required) if unknown else ():
            if not corrections and len(suspects) <= _MISSPELT_MAX:
                rows = _having((words[word] for word in required if word not in suspects), shown)
                corrections = self._corrections(suspects, rows, is_alone=len(required) == 1)
        words |= {word: self._scores((correction,), shown) for word, correction in corrections.items()}
        total = sum(words.values(), np.zeros(len(shown), np.uint8))
        scores = total * _having((words[word] for word in required), shown)
        if not corrections:
            return scores, ""
        return scores, re.sub(r"\w+", lambda word: corrections.get(word[0], word[0]), folded(query))

    def _corrections(self, suspects: list[str], rows: Mask, *, is_alone: bool) -> dict[str, str]:
        """Returns the nearest word for each suspect, such that one of the rows has them all. Otherwise returns {}."""
        near = {word: self._near(word, is_alone=is_alone) for word in suspects}
        for others in near.values():
            rows = rows & (self._scores(others, rows) > 0)
        corrections = {}
        for word, others in near.items():
            if not rows.any():
                return {}
            having = {other: self._scores((other,), rows) > 0 for other in others}
            counts = {other: np.count_nonzero(mask) for other, mask in having.items()}
            _, _, best = min((others[other], -count, other) for other, count in counts.items() if count)
            corrections[word], rows = best, having[best]
        return corrections

    def _near(self, word: str, *, is_alone: bool) -> dict[str, int]:
        """Returns the words that may be meant, each with its edit distance."""
        typos = sum(len(word) >= length for length in _TYPO_LENGTHS) if word.isalpha() else 0
        if not typos:
            return {word: 0}
        near = [
            (int(distance), other)
            for length in range(len(word) - typos, len(word) + typos + 1)
            for other, distance, _ in process.extract(
                word, self._words_by_length.get(length, ()), scorer=OSA.distance, score_cutoff=typos, limit=None
            )
            # Typos in the first letter are rare. Without other words to confirm it, "wizard" must not find "lizard".
            if other[0] == word[0] or not is_alone
        ]
        near.sort(key=lambda pair: (pair[0], pair[1][0] != word[0], pair[1]))
        return {other: distance for distance, other in near[:_CORRECTIONS_MAX]}

    def _scores(self, spellings: Iterable[str], rows: Mask) -> Scores:
        scores = np.zeros(len(rows), np.uint8)
        if terms := [self._terms[word] for word in spellings if word in self._terms]:
            for field, weight in zip(self._fields, _WEIGHTS, strict=True):
                scores[field.rows_with(terms)] = weight
        return scores * rows

    def _term(self, word: str) -> int:
        if (term := self._terms.get(word)) is None:
            term = self._terms[word] = len(self._terms)
            self._words_by_length[len(word)].append(word)
        return term


def _having(words: Iterable[Scores], rows: Mask) -> Mask:
    for scores in words:
        rows = rows & (scores > 0)
    return rows
