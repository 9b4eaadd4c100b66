"""Writes a synthetic book list from the words of the sample books."""

import csv
import random
import re
from pathlib import Path
from typing import Final

from stdnum import ean

from utils.catalogue import load_catalogue

_DESCRIPTION_WORDS: Final = 60
_COLUMNS: Final = ("Title", "Author", "ISBN", "SKU", "Price", "Copies", "Year", "Subjects", "Description", "Format")


def write_list(path: Path, books: int) -> None:
    """Writes a CSV file of synthetic books, a quarter of which are sold out.

    Words have the same frequencies as in the sample books, so a search for a common word matches many books.
    """
    chance, samples = random.Random(books), load_catalogue()
    words = [word for book in samples for word in re.findall(r"[a-z]+", book.description.lower())]
    title_words = sorted({word.capitalize() for word in words if len(word) > 3})
    names = sorted({name for book in samples for name in book.author.split() if name.isalpha()})
    subjects = [subject for book in samples for subject in book.subjects]
    with path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file)
        writer.writerow(_COLUMNS)
        for number in range(books):
            digits = f"9798{number:08d}"
            writer.writerow((
                " ".join(chance.sample(title_words, chance.randint(2, 4))),
                " ".join(chance.sample(names, 2)),
                digits + ean.calc_check_digit(digits),
                f"S{number}",
                f"{chance.randint(3, 60)}.{chance.choice(('00', '50', '99'))}",
                chance.randint(0, 3),
                chance.randint(1900, 2025),
                "; ".join(chance.sample(subjects, 2)),
                " ".join(chance.choices(words, k=_DESCRIPTION_WORDS)).capitalize() + ".",
                chance.choice(("Paperback", "Hardcover")),
            ))  # fmt: skip
