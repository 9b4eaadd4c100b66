"""The catalogue combines the shopkeeper's own books with the samples, which can be edited and removed."""

import msgspec

from utils.catalogue import load_catalogue
from utils.catalogue.details import BookDetails, catalogue_with, details_of

FIRST, SECOND, THIRD = SAMPLES = load_catalogue()[:3]


def test_own_books_come_first() -> None:
    own, *others = catalogue_with(SAMPLES, {"Solaris": BookDetails("Stanisław Lem", 1961)})
    assert (own.title, own.author, own.year) == ("Solaris", "Stanisław Lem", 1961)
    assert others == list(SAMPLES)
    (again, *_) = catalogue_with((), {"Solaris": BookDetails()})
    assert again.book_id == own.book_id


def test_an_edited_sample_stays_the_same_book_and_a_removed_one_is_gone() -> None:
    edited = msgspec.structs.replace(details_of(FIRST), author="Somebody else")
    removed = msgspec.structs.replace(details_of(SECOND), removed=True)
    books = catalogue_with(SAMPLES, {FIRST.title: edited, SECOND.title: removed, "Emma": BookDetails(removed=True)})
    assert [(book.book_id, book.author) for book in books] == [
        (FIRST.book_id, "Somebody else"),
        (THIRD.book_id, THIRD.author),
    ]
    assert books[0].also_called == FIRST.also_called
