"""Anybody may ask for recommendations for 100 books, so the work is bounded, and no author is overlooked."""

from unittest.mock import Mock

import pytest

from suggestions import series
from suggestions.listings import Listing, Listings
from utils.catalogue import CatalogueBook


def volumes(name: str, author: str, count: int) -> list[Listing]:
    titles = [f"{name}, Vol. {number}" for number in range(1, count + 1)]
    return [Listing(title, title, title, author) for title in titles]


def test_only_the_latest_volumes_of_a_long_series_are_compared(monkeypatch: pytest.MonkeyPatch) -> None:
    tides, moors = volumes("Tides", "Ann Vale", 110), volumes("Moors", "Bo Bay", 2)
    share_person = Mock(wraps=series.share_person)
    monkeypatch.setattr(series, "share_person", share_person)
    places = series.places_in_series([*tides[99:], moors[1]], [*tides[:99], moors[0]], ())
    assert {key for key, place in places.items() if place.is_next} == {"Tides, Vol. 100", "Moors, Vol. 2"}
    assert share_person.call_count < 10 * len(places)


def test_many_books_by_one_author_do_not_hide_the_next_author() -> None:
    authors = dict.fromkeys("ABCDEFG", "Ann Vale") | dict.fromkeys("YZ", "Bo Bay")
    listings = Listings(
        [CatalogueBook(key.lower(), key, author, 2000, 100, 1, (), "") for key, author in authors.items()]
    )
    assert "Z" in [book.key for book in listings.by_same_authors(listings.of("ABCDEFGY"), ())]
