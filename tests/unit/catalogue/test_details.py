"""Tests how a book is built from its key, its stored BookDetails and the matching sample book."""

from msgspec.structs import replace

from utils.catalogue import load_catalogue
from utils.catalogue.details import BookDetails, book_of, decode, details_of, encode


def test_an_own_book_keeps_its_released_id_when_its_title_is_corrected() -> None:
    before, after = (book_of("Solaris", BookDetails("Stanisław Lem", title=title)) for title in ("", "Solaris (1961)"))
    assert (before.title, after.title, after.author) == ("Solaris", "Solaris (1961)", "Stanisław Lem")
    assert before.book_id == after.book_id == "own-98dc766e32c38c402a4f8943"


def test_an_edited_sample_keeps_its_id_and_its_other_fields() -> None:
    sample = load_catalogue()[0]
    edited = replace(details_of(sample), title="Book Alpha", year=1999)
    assert book_of(sample.key, edited, sample) == replace(sample, title="Book Alpha", year=1999)


def test_a_removal_is_readable_by_the_previous_release() -> None:
    assert encode(BookDetails(title="Kelp", removed=True)) == '{"removed":true,"title":"Kelp"}'


def test_details_that_are_too_deep_to_decode_are_unreadable() -> None:
    assert decode("Kelp", '{"shelves": ' + "[" * 16_000) is None
