"""Tests how the image files in a folder are matched to books."""

from pathlib import Path

import pytest

from bookstore.shop.books.cover_files import list_files, match_files
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.shop_book import ShopBook
from tests.support.wording import Containing
from utils.catalogue.details import BookDetails

BOOKS = [
    ShopBook(key, BookDetails(title=title, isbn=isbn, sku=sku), 900, 1)
    for key, title, isbn, sku in (
        ("new", "Dune", "9780340960196", ""),
        ("used", "Dune", "9780340960196", "U-17.b"),
        ("kelp", "Kelp", "9780804429573", "k1"),
        ("mill", "The Quiet Mill", "", "9780156027601"),
        ("solaris", "Solaris", "9780156027601", ""),
    )
]


def matched(*names: str) -> tuple[dict[str, list[str]], list[str]]:
    files, problems = match_files([Path("/covers", name) for name in names], BOOKS)
    books = {file.path.name: [book.key for book in file.books] for file in files}
    return books, [f"{problem.kind} {problem}" for problem in problems]


@pytest.mark.parametrize(
    ("name", "keys"),
    [
        ("9780340960196.jpg", ["new", "used"]),
        ("978-0-340-96019-6.JPEG", ["new", "used"]),
        ("0340960191.png", ["new", "used"]),
        ("0-8044-2957-x.png", ["kelp"]),
        ("u-17.B.jpg", ["used"]),
        ("9780156027601.jpg", ["mill"]),
    ],
)
def test_an_isbn_names_all_its_items_and_an_sku_names_one(name: str, keys: list[str]) -> None:
    assert matched(name) == ({name: keys}, [])


def test_a_file_named_by_sku_wins_over_a_file_named_by_isbn() -> None:
    assert matched("9780340960196.jpg", "U-17.b.jpg", "9780804429573.jpg", "k1.jpg") == (
        {"9780340960196.jpg": ["new"], "U-17.b.jpg": ["used"], "k1.jpg": ["kelp"]},
        [Containing("duplicate 9780804429573.jpg", "named by its SKU")],
    )


def test_of_two_files_for_one_book_neither_is_used() -> None:
    assert matched("k1.jpg", "k1.png", "9780340960196.jpg", "0340960191.jpg") == (
        {},
        [
            Containing("duplicate k1.jpg", "2 files", "SKU", "“Kelp”"),
            Containing("duplicate k1.png", "2 files", "SKU", "“Kelp”"),
            Containing("duplicate 9780340960196.jpg", "2 files", "ISBN", "“Dune”"),
            Containing("duplicate 0340960191.jpg", "2 files", "ISBN", "“Dune”"),
        ],
    )


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("0306406152.jpg", "no book on sale has the ISBN 9780306406157"),
        ("9780340960197.jpg", "“9780340960197” is neither a valid ISBN nor the SKU of a book on sale"),
        ("Dune.jpg", "“Dune” is neither a valid ISBN nor the SKU of a book on sale"),
    ],
)
def test_an_unmatched_file_is_reported_with_the_cause(name: str, cause: str) -> None:
    assert matched(name) == ({}, [f"unmatched {name}: {cause}"])


def test_hidden_and_system_files_are_ignored_but_a_subfolder_is_reported(tmp_path: Path) -> None:
    for name in (".DS_Store", "._k1.jpg", "Thumbs.db", "desktop.ini"):
        (tmp_path / name).touch()
    for name in ("__MACOSX", "k1"):
        (tmp_path / name).mkdir()
    files, problems = match_files(list_files(tmp_path), BOOKS)
    assert (files, list(map(str, problems))) == ([], ["k1: subfolders are not searched"])


def test_a_missing_folder_is_refused(tmp_path: Path) -> None:
    with pytest.raises(InvalidInputError, match="nowhere cannot be read: No such file or directory"):
        list_files(tmp_path / "nowhere")
