"""Writes a synthetic book list from the words of the sample books."""

import csv
import random
import re
from collections import Counter
from collections.abc import Callable, Sequence
from itertools import accumulate
from pathlib import Path
from typing import Final

from stdnum import ean

from utils.catalogue import load_catalogue

_DESCRIPTION_WORDS: Final = 60
_COLUMNS: Final = (
    "Title", "Author", "ISBN", "SKU", "Price", "Copies", "Year", "Subjects", "Description", "Format", "Language",
    "Condition",
)  # fmt: skip
_BOOKS_PER_AUTHOR: Final = 3
_BOOKS_PER_RARE_SUBJECT: Final = 100
# Each list starts with its most common value.
_FORMATS: Final = ("Paperback", "Hardcover", "Mass market paperback", "", "Board book", "Spiral-bound", "Leather")
_LANGUAGES: Final = ("English", "German", "French", "Spanish", "", "Italian", "Dutch", "Russian", "Polish", "Japanese")
_CONDITIONS: Final = ("", "Used - Good", "Used - Very good", "Used - Like new", "Used - Acceptable", "Ex-library")


def write_list(path: Path, books: int) -> None:
    """Writes a CSV file of synthetic books, a quarter of which are sold out.

    Words have the same frequencies as in the sample books, so a search for a common word matches many books. Authors,
    subjects, formats, languages and conditions follow power laws: a few values are very common, and most are rare.
    """
    chance, samples = random.Random(books), load_catalogue()
    words = [word for book in samples for word in re.findall(r"[a-z]+", book.description.lower())]
    title_words = sorted({word.capitalize() for word in words if len(word) > 3})
    names = sorted({name for book in samples for name in book.author.split() if name.isalpha()})
    common = [subject for subject, _ in Counter(each for book in samples for each in book.subjects).most_common()]
    rare = [" ".join(chance.sample(title_words, 2)).lower() for _ in range(books // _BOOKS_PER_RARE_SUBJECT)]
    authors = [" ".join(chance.sample(names, 2)) for _ in range(1 + books // _BOOKS_PER_AUTHOR)]
    author, subject = _power_law(chance, authors, 0.6), _power_law(chance, common + rare, 1)
    attributes = [_power_law(chance, values, 1.6) for values in (_FORMATS, _LANGUAGES, _CONDITIONS)]
    with path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(_COLUMNS)
        for number in range(books):
            digits = f"9798{number:08d}"
            writer.writerow((
                " ".join(chance.sample(title_words, chance.randint(2, 4))),
                author(),
                digits + ean.calc_check_digit(digits),
                f"S{number}",
                f"{chance.randint(3, 60)}.{chance.choice(('00', '50', '99'))}",
                chance.randint(0, 3),
                chance.randint(1900, 2025),
                "; ".join(dict.fromkeys(subject() for _ in range(chance.randint(1, 4)))),
                " ".join(chance.choices(words, k=_DESCRIPTION_WORDS)).capitalize() + ".",
                *(attribute() for attribute in attributes),
            ))  # fmt: skip


def _power_law(chance: random.Random, values: Sequence[str], exponent: float) -> Callable[[], str]:
    """Returns a function that draws the nth value with a probability proportional to 1 / n ** exponent."""
    weights = list(accumulate(rank**-exponent for rank in range(1, len(values) + 1)))
    return lambda: chance.choices(values, cum_weights=weights)[0]
