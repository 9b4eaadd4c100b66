"""Finds the books that have every word of a query in their title, author or subjects, and corrects typos."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray
from rapidfuzz import process
from rapidfuzz.distance import OSA

from orchestrator.catalogue.index.name_words import name_words, prefixed_names
from orchestrator.catalogue.index.postings import Mask, Postings
from orchestrator.catalogue.index.words import folded, indexed_words, query_words, words_in_order
from utils.catalogue import CatalogueBook
from utils.catalogue.volumes import volumes_of, with_bare_numbers

# Further words of a query are ignored, because each takes a scan of the index.
WORDS_MAX: Final = 16
# A query with more unknown words than this is a description, not a misspelt name.
_MISSPELT_MAX: Final = 4
_CORRECTIONS_MAX: Final = 12
# A word may have one typo from the first length, and two from the second.
_TYPO_LENGTHS: Final = (4, 8)
# A row has one bit for each of its fields that has a word.
_SUBJECTS, _GIVEN_NAMES, _SURNAMES, _TITLE = _FIELDS = (1, 2, 4, 8)
_AUTHOR: Final = _GIVEN_NAMES | _SURNAMES
# The score of a word for each combination of these bits.
_WEIGHTS: Final = np.array([3 if bits & _TITLE else 2 if bits & _AUTHOR else bits for bits in range(16)], np.uint8)
# This exceeds any score of words. It is added for the books of an author whom the query names.
_AUTHOR_BONUS: Final = 3 * WORDS_MAX + 1
_EXACT_SCORE: Final = 2 * _AUTHOR_BONUS
# If no book has every word, these are not required, so that "Dune by Frank Herbert" finds Dune.
_STOP_WORDS: Final = frozenset(
    "a an and by of the s das der die und von d de du et l la le les par el las los por y".split()  # noqa: SIM905
)

Scores = NDArray[np.uint8]
# The bits of the fields in which each row has a word.
_Hits = NDArray[np.uint8]


class WordIndex:
    """Not thread-safe."""

    def __init__(self) -> None:
        self._terms: dict[str, int] = {}
        self._words_by_length: defaultdict[int, list[str]] = defaultdict(list)
        self._fields = {field: Postings() for field in _FIELDS}

    def put(self, row: int, book: CatalogueBook, *, replaces: bool) -> None:
        author = name_words(book.author)
        words = {
            _SUBJECTS: indexed_words(" ".join(book.subjects)),
            _GIVEN_NAMES: author.others,
            _SURNAMES: author.surnames,
            _TITLE: indexed_words(" ".join((book.title, *book.also_called))) | _volume_words(book.title),
        }
        for field, postings in self._fields.items():
            postings.put(row, [self._term(word) for word in words[field]], replaces=replaces)

    def match(self, query: str, shown: Mask, exact: Sequence[int] = ()) -> tuple[Scores, str]:
        """Returns each row's score, which is 0 for no match, and the corrected query if it had a typo.

        Only the `shown` rows are searched. If one of them has each word of the query, no word is taken for a typo.
        The `exact` rows match whatever their words. They come first, unless the query is an author's full name.
        """
        scores, corrected = self._match(query, shown, exact)
        # Titles write a volume's number in many ways, so "book 2" also finds "#2" and "T02".
        if (bare := with_bare_numbers(query)) != query:
            other_scores, other_corrected = self._match(bare, shown, ())
            if not scores.any() or (corrected and other_scores.any()):
                scores, corrected = other_scores, other_corrected
            elif not other_corrected:
                scores = np.maximum(scores, other_scores)
        if not scores.any() and (respaced := self._respaced(query, shown)):
            other_scores, other_corrected = self._match(respaced, shown, ())
            # Only a name justifies two guesses. Otherwise "la mer" would become "later".
            if (other_scores > _AUTHOR_BONUS).any():
                return other_scores, other_corrected or respaced
        return scores, corrected

    def _match(self, query: str, shown: Mask, exact: Sequence[int]) -> tuple[Scores, str]:
        words = self._hits_by_word(query, shown)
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
        if exact and corrections:
            # What looked like a typo is a book's code, or its title in another spelling.
            corrections = {}
        words |= {word: self._hits((correction,), shown) for word, correction in corrections.items()}
        scores = _ranked(words.values(), [words[word] for word in required], shown, exact)
        if not corrections:
            return scores, ""
        return scores, re.sub(r"\w+", lambda word: corrections.get(word[0], word[0]), folded(query))

    def _hits_by_word(self, query: str, shown: Mask) -> dict[str, _Hits]:
        words = {spellings[0]: self._hits(spellings, shown) for spellings in query_words(query)[:WORDS_MAX]}
        # The author DeLillo has both words of "de lillo".
        for parts in prefixed_names(words_in_order(query)[:WORDS_MAX]):
            joined = self._hits(("".join(parts),), shown, _AUTHOR)
            for part in words.keys() & parts:
                words[part] |= joined
        return words

    def _respaced(self, query: str, shown: Mask) -> str:
        """Returns "garcia marquez" for "garciamarquez", and "mcewen" for "mc ewen". Returns "" if nothing changes."""
        words = words_in_order(query)
        if len(words) > _MISSPELT_MAX:
            return ""
        text = " ".join(self._split_name(word, shown) for word in words)
        for parts in prefixed_names(words):
            text = re.sub(rf"\b{' '.join(parts)}\b", "".join(parts), text)
        return text if text != " ".join(words) else ""

    def _split_name(self, word: str, shown: Mask) -> str:
        """Inserts a space into an unknown word, if one book's author has both parts."""
        for position in range(1, len(word)) if word not in self._terms else ():
            parts = word[:position], word[position:]
            is_known = all(part in self._terms for part in parts)
            if is_known and _having((self._hits((part,), shown, _AUTHOR) for part in parts), shown).any():
                return " ".join(parts)
        return word

    def _corrections(self, suspects: list[str], rows: Mask, *, is_alone: bool) -> dict[str, str]:
        """Returns the nearest word for each suspect, such that one of the rows has them all. Otherwise returns {}."""
        near = {word: self._near(word, is_alone=is_alone) for word in suspects}
        for others in near.values():
            rows = rows & (self._hits(others, rows) > 0)
        corrections = {}
        for word, others in near.items():
            if not rows.any():
                return {}
            having = {other: self._hits((other,), rows) > 0 for other in others}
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

    def _hits(self, spellings: Iterable[str], rows: Mask, fields: int = sum(_FIELDS)) -> _Hits:
        hits = np.zeros(len(rows), np.uint8)
        if terms := [self._terms[word] for word in spellings if word in self._terms]:
            for field, postings in self._fields.items():
                if field & fields:
                    hits[postings.rows_with(terms)] |= field
        return hits * rows

    def _term(self, word: str) -> int:
        if (term := self._terms.get(word)) is None:
            term = self._terms[word] = len(self._terms)
            self._words_by_length[len(word)].append(word)
        return term


def _volume_words(title: str) -> set[str]:
    return {f"{volume.first:.0f}" for volume in volumes_of(title) if volume.first.is_integer()}


def _ranked(words: Iterable[_Hits], required: Collection[_Hits], shown: Mask, exact: Sequence[int]) -> Scores:
    """Scores the rows that have the `required` words. An author's books come before books about that author."""
    scores = np.zeros(len(shown), np.uint8)
    scores[list(exact)] = _EXACT_SCORE
    if not required:
        return scores
    rows = np.flatnonzero(_having(required, shown))
    word_scores = sum(_WEIGHTS.take(hits[rows]) for hits in words)
    fields = np.array([hits[rows] for hits in required])
    has_surname = (fields & _SURNAMES) > 0
    has_whole_name = (fields & _AUTHOR).all(axis=0) & has_surname.any(axis=0)

    # One word may be an ordinary one, such as "stone". Several words of one author's name hardly are.
    is_by_author = has_surname[[_is_mostly_surname(hits) for hits in required]].any(axis=0)
    if len(required) > 1:
        is_by_author |= has_whole_name
    # "Jane Austen" means her novels. "David Copperfield" is a title, with more editions than its namesake has books.
    has_full_name = has_whole_name & ~has_surname.all(axis=0)
    if np.count_nonzero(has_full_name) >= np.count_nonzero(scores):
        scores[list(exact)] = _AUTHOR_BONUS
    scores[rows] = np.maximum(scores[rows], word_scores + is_by_author * np.uint8(_AUTHOR_BONUS))
    return scores


def _is_mostly_surname(hits: _Hits) -> bool:
    """Compares the books by authors of that surname with the books by others that have the word in their title."""
    return bool(np.count_nonzero(hits & _SURNAMES) >= np.count_nonzero((hits & (_TITLE | _AUTHOR)) == _TITLE))


def _having(words: Iterable[_Hits], rows: Mask) -> Mask:
    for hits in words:
        rows = rows & (hits > 0)
    return rows
