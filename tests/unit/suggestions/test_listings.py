"""Without embeddings, the service suggests books on the same subjects, at a cost independent of catalogue size."""

from collections.abc import Container

import msgspec

from suggestions import listings as module
from suggestions.listings import Listings
from utils.catalogue import CatalogueBook


def book(title: str, *subjects: str) -> CatalogueBook:
    return CatalogueBook(title.lower(), title, "Somebody", 2000, 100, 1, subjects, "d" * 40)


CATALOGUE = (book("Cooking", "food"), book("Mars", "space", "war"), book("Moon", "space"), book("War", "space", "war"))


def similar(listings: Listings, *keys: str, sold_out: Container[str] = ()) -> list[str]:
    return [found.book.title for found in listings.on_same_subjects(listings.of(keys), sold_out, 40)]


def test_books_that_share_most_subjects_come_first() -> None:
    assert similar(Listings(CATALOGUE), "War") == ["Mars", "Moon"]


def test_ties_keep_the_catalogue_order() -> None:
    assert similar(Listings(CATALOGUE), "Moon") == ["Mars", "War"]
    assert similar(Listings(CATALOGUE), "unknown") == ["Cooking", "Mars", "Moon", "War"]


def test_the_basket_and_sold_out_books_are_never_suggested() -> None:
    assert similar(Listings(CATALOGUE), "Cooking", "Mars", sold_out={"Moon", "War"}) == []


def test_edits_and_removals_change_the_suggestions() -> None:
    listings = Listings(CATALOGUE)
    assert not listings.put(CATALOGUE[0])
    assert listings.put(book("Cooking", "space", "war", "war"))
    assert listings.put(book("Mars", "food"))
    assert listings.remove("Moon")
    assert not listings.remove("Moon")
    assert similar(listings, "War") == ["Cooking"]


def test_an_author_s_books_follow_edits_and_removals() -> None:
    listings = Listings(CATALOGUE)
    listings.put(msgspec.structs.replace(CATALOGUE[0], author="Somebody Else"))
    listings.remove("Moon")
    assert [found.title for found in listings.by_same_authors(listings.of(["War"]), {"War"})] == ["Mars"]
    assert [found.title for found in listings.by_same_authors(listings.of(["Cooking"]), ())] == ["Cooking"]


def test_a_rare_subject_is_found_among_many_books_with_bounded_work() -> None:
    class Counting:
        lookups = 0

        def __contains__(self, _key: object) -> bool:
            self.lookups += 1
            return False

    many = [book(f"Novel {number}", "fiction") for number in range(5_000)]
    listings = Listings([*many, book("Kelp", "fiction", "seaweed"), book("Wrack", "fiction", "seaweed")])
    sold_out = Counting()
    assert similar(listings, "Kelp", sold_out=sold_out) == ["Wrack"]
    assert sold_out.lookups <= 2 * module.COMPARED_PER_SUBJECT_MAX
