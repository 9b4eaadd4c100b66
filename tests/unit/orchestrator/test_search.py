"""Tests the catalogue's index: words, typos, ranking, and changes to books."""

import pytest

from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.clients.database import Stock
from orchestrator.model.book_index import BookIndex, Offer
from tests.unit.orchestrator.fakes import FakeDatabase
from utils.catalogue import CatalogueBook, load_catalogue
from utils.catalogue.details import own_book_id


class Shop:
    def __init__(self, *samples: CatalogueBook) -> None:
        self.database = FakeDatabase(
            {book.key: book.price_cents for book in samples}, {book.key: Stock(book.stock, 1, 0) for book in samples}
        )
        self.add = self.database.add
        self.follower = CatalogueFollower(self.database, samples)
        self.cache = CatalogueCache(self.follower)

    def search(self, text: str) -> list[CatalogueBook]:
        self.follower.refresh()
        return [entry.book() for entry in self.follower.loaded.catalogue.search(text, 50)]

    def titles(self, text: str) -> list[str]:
        return [book.title for book in self.search(text)]


@pytest.fixture(scope="module")
def samples() -> Shop:
    shop = Shop(*load_catalogue())
    shop.add("Die Blechtrommel", author="Günter Grass", isbn="9780340960196", sku="U-17")
    shop.add("Katz und Maus", author="Grass, Guenter")
    shop.add("Háry János")
    shop.add("The Lizard")
    shop.add("ノルウェイの森", author="村上春樹")
    shop.add("红楼梦", author="曹雪芹")
    shop.add("गोदान", author="प्रेमचंद")
    shop.add("Effective C++")
    shop.add("L’Étranger étonné")
    return shop


@pytest.fixture
def shop() -> Shop:
    shop = Shop()
    shop.add("Éclair", subjects=("garden",), condition="Neu")
    shop.add("apples", subjects=("garden",))
    shop.add("Zinnia", subjects=("garden",), condition="Used - Good")
    shop.add("Moss", subjects=("garden",))
    return shop


def test_a_word_is_not_found_inside_another_word(samples: Shop) -> None:
    books = samples.search("war")
    assert books[0].title in {"The Art of War", "War and Peace", "The War of the Worlds"}
    for book in books:
        assert "war" in f"{book.title} {' '.join(book.subjects)}".lower().split()
    assert "Clean Code" in samples.titles("programming")
    assert samples.titles("soft") == []


@pytest.mark.parametrize(
    ("text", "title"),
    [
        ("hary poter", "Harry Potter"),
        ("frankenstien", "Frankenstein"),
        ("dostojevski crime", "Crime and Punishment"),
        ("Dune by Frank Herbert", "Dune"),
        ("jrr tolkien hobbit", "The Hobbit"),
        ("J.K. Rowling", "Harry Potter"),
        ("hitchhikers guide", "The Hitchhiker's Guide to the Galaxy"),
        ("Hitchhiker’s", "The Hitchhiker's Guide to the Galaxy"),
        ("etranger ETONNE", "L’Étranger étonné"),
        ("effective c++", "Effective C++"),
        ("ノルウェイ", "ノルウェイの森"),
        ("村上 森", "ノルウェイの森"),
        ("红楼", "红楼梦"),
        ("प्रेमचंद", "गोदान"),
        ("978-0-340-96019-6", "Die Blechtrommel"),
        ("ISBN 0340960191", "Die Blechtrommel"),
        ("u-17", "Die Blechtrommel"),
    ],
)
def test_a_book_is_found_as_people_type_it(samples: Shop, text: str, title: str) -> None:
    assert samples.titles(text)[0] == title


@pytest.mark.parametrize("text", ["Guenter Grass", "Günter Grass"])
def test_an_umlaut_equals_its_transcription(samples: Shop, text: str) -> None:
    assert {"Die Blechtrommel", "Katz und Maus"} <= set(samples.titles(text))


@pytest.mark.parametrize("text", ["1985", "978-0-340-96019-7", "bizard", "hary potter", "?!", "森林", "x " * 100])
def test_numbers_first_letters_and_known_words_are_not_corrected(samples: Shop, text: str) -> None:
    assert samples.titles(text) == []


def test_an_exact_word_finds_no_similar_word(samples: Shop) -> None:
    assert samples.titles("hary") == ["Háry János"]


def test_a_whole_title_comes_before_words_in_titles_authors_and_subjects() -> None:
    shop = Shop()
    shop.add("About Roses", subjects=("rose",))
    shop.add("Beds", author="Ann Rose")
    shop.add("A Rose Garden", stock=0)
    shop.add("One Rose")
    shop.add("The Rose")
    assert shop.titles("rose") == ["The Rose", "One Rose", "A Rose Garden", "Beds", "About Roses"]


def test_a_sold_one_off_is_not_found_until_it_is_back(shop: Shop) -> None:
    shop.add("Zinnia [2]", title="Zinnia", author="A. Bell")
    shop.add("Zinnia", stock=0, author="A. Bell", condition="Used - Good")
    shop.database.stocks["Éclair"] = Stock(0, 2, 0)
    assert [book.key for book in shop.search("zinnia")] == ["Zinnia [2]"]
    assert shop.titles("garden") == ["apples", "Moss", "Éclair"]
    assert shop.cache.book(own_book_id("Zinnia [2]"))["editions"] == []
    assert shop.cache.book(own_book_id("Zinnia"))["stock"] == 0
    shop.database.stocks["Zinnia"] = Stock(1, 2, 0)
    assert shop.titles("zinnia") == ["Zinnia", "Zinnia"]


def test_edits_and_removals_reach_the_words_and_the_order(shop: Shop) -> None:
    for number in range(300):
        shop.add("Moss", title=f"Algae {number}", subjects=("garden", f"sea {number}"))
        shop.follower.refresh()
    shop.add("Zinnia", removed=True)
    assert shop.titles("garden") == ["Algae 299", "apples", "Éclair"]
    assert (shop.titles("moss"), shop.titles("298"), shop.titles("algae sea 299")) == ([], [], ["Algae 299"])
    shop.add("Zinnia")
    assert shop.titles("zinnia") == ["Zinnia"]


def test_a_stock_change_does_not_wait_for_a_running_query() -> None:
    book = load_catalogue()[0]
    index = BookIndex()
    index.put(0, book)
    with index._current():
        index.put(0, Offer(in_stock=True))
    assert index.search(book.title, 1, exact=[]) == [0]
