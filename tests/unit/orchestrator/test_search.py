"""Tests the catalogue's index: words, typos, filters with their counts, sort orders, and changes to books."""

from typing import Any

import pytest

from orchestrator.catalogue.catalogue_cache import CatalogueCache, Listing
from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.catalogue.index.book_index import BookIndex, IndexedOffer
from orchestrator.catalogue.index.book_query import BookQuery, Sort
from orchestrator.catalogue.index.facets import Facet, language_code
from orchestrator.clients.database import Stock
from tests.support.orchestrator.fakes import FakeDatabase
from utils.catalogue import CatalogueBook, load_catalogue
from utils.catalogue.authors import authors_of
from utils.catalogue.details import own_book_id

SUBJECT, AUTHOR, LANGUAGE, FORMAT, CONDITION = Facet


class SearchOnFakes:
    def __init__(self, *samples: CatalogueBook) -> None:
        self.database = FakeDatabase(
            {book.key: book.price_cents for book in samples}, {book.key: Stock(book.stock, 1, 0) for book in samples}
        )
        self.add = self.database.add
        self.follower = CatalogueFollower(self.database, samples)
        self.cache = CatalogueCache(self.follower)

    def search(self, text: str = "", part: range = range(50), **query: Any) -> Listing:
        self.follower.refresh()
        return self.cache.search(BookQuery(text=text, **query), part)

    def titles(self, text: str = "", part: range = range(50), **query: Any) -> list[str]:
        return [book["title"] for book in self.search(text, part, **query).books]

    def counts(self, facet: Facet, text: str = "", **query: Any) -> dict[str, int]:
        return {choice.value: choice.count for choice in self.search(text, **query).counts.choices[facet]}


@pytest.fixture(scope="module")
def samples() -> SearchOnFakes:
    shop = SearchOnFakes(*load_catalogue())
    shop.add("Die Blechtrommel", author="Günter Grass", isbn="9780340960196", sku="U-17")
    shop.add("Katz und Maus", author="Grass, Guenter")
    shop.add("Háry János")
    shop.add("The Lizard")
    shop.add("ノルウェイの森", author="村上春樹")
    shop.add("红楼梦", author="曹雪芹")
    shop.add("गोदान", author="प्रेमचंद")
    shop.add("Effective C++")
    shop.add("قصه\u200cهای مجید")
    shop.add("L’Étranger étonné")
    return shop


@pytest.fixture
def shop() -> SearchOnFakes:
    shop = SearchOnFakes()
    shop.add("Éclair", 1250, year=2001, subjects=("Cuisine", "cuisine"), language="French", format="Paperback")
    shop.add("apples", 300, 0, year=-50, subjects=("CUISINE", "Gärten"), language="de", format="Hardcover")
    shop.add("Zinnia", 900, subjects=("garten",), language="Deutsch", format="paperback", condition="Used - Good")
    shop.add("Moss", 900, year=2020, subjects=("garten",), language="ger; Elvish", condition="Neu")
    return shop


def test_a_word_is_not_found_inside_another_word(samples: SearchOnFakes) -> None:
    books = samples.search("war").books
    assert books[0]["title"] in {"The Art of War", "War and Peace", "The War of the Worlds"}
    for book in books:
        assert "war" in f"{book['title']} {' '.join(book['subjects'])}".lower().split()
    assert "Clean Code" in samples.titles("programming")
    assert samples.titles("soft") == []


@pytest.mark.parametrize(
    ("text", "title", "corrected"),
    [
        ("hary poter", "Harry Potter", "harry potter"),
        ("frankenstien", "Frankenstein", "frankenstein"),
        ("dostojevski crime", "Crime and Punishment", "dostoevsky crime"),
        ("Dune by Frank Herbert", "Dune", ""),
        ("jrr tolkien hobbit", "The Hobbit", ""),
        ("J.K. Rowling", "Harry Potter", ""),
        ("hitchhikers guide", "The Hitchhiker's Guide to the Galaxy", ""),
        ("Hitchhiker’s", "The Hitchhiker's Guide to the Galaxy", ""),
        ("etranger ETONNE", "L’Étranger étonné", ""),
        ("effective c++", "Effective C++", ""),
        ("ノルウェイ", "ノルウェイの森", ""),
        ("村上 森", "ノルウェイの森", ""),
        ("红楼", "红楼梦", ""),
        ("प्रेमचंद", "गोदान", ""),
        ("قصه\u200cهای", "قصه\u200cهای مجید", ""),
        ("قصههای", "قصه\u200cهای مجید", ""),
        ("978-0-340-96019-6", "Die Blechtrommel", ""),
        ("ISBN 0340960191", "Die Blechtrommel", ""),
        ("u-17", "Die Blechtrommel", ""),
    ],
)
def test_a_book_is_found_as_people_type_it(samples: SearchOnFakes, text: str, title: str, corrected: str) -> None:
    found = samples.search(text)
    assert (found.books[0]["title"], found.corrected) == (title, corrected)


@pytest.mark.parametrize("text", ["Guenter Grass", "Günter Grass"])
def test_an_umlaut_equals_its_transcription(samples: SearchOnFakes, text: str) -> None:
    assert {"Die Blechtrommel", "Katz und Maus"} <= set(samples.titles(text))
    assert samples.search(text).corrected == ""


@pytest.mark.parametrize("text", ["1985", "978-0-340-96019-7", "bizard", "hary potter", "?!", "森林", "x " * 100])
def test_numbers_first_letters_and_known_words_are_not_corrected(samples: SearchOnFakes, text: str) -> None:
    assert samples.titles(text) == []


def test_an_exact_word_finds_no_similar_word(samples: SearchOnFakes) -> None:
    assert samples.titles("hary") == ["Háry János"]


def test_a_whole_title_comes_before_words_in_titles_authors_and_subjects() -> None:
    shop = SearchOnFakes()
    shop.add("About Roses", subjects=("rose",))
    shop.add("Beds", author="Ann Rose")
    shop.add("A Rose Garden", stock=0)
    shop.add("One Rose")
    shop.add("The Rose")
    assert shop.titles("rose") == ["The Rose", "One Rose", "A Rose Garden", "Beds", "About Roses"]


def shop_of(*books: tuple[str, str]) -> SearchOnFakes:
    """Each book is a title and its author."""
    shop = SearchOnFakes()
    for number, (title, author) in enumerate(books):
        shop.add(f"{title} [{number}]", title=title, author=author)
    return shop


@pytest.mark.parametrize("text", ["tolkien", "Tolkein", "jrr tolkien", "J. R. R. Tolkien", "by tolkien"])
def test_an_authors_books_come_before_books_about_the_author(text: str) -> None:
    shop = shop_of(
        ("A Guide to J.R.R. Tolkien", "Ann Bell"),
        ("The Hobbit", "J. R. R. Tolkien"),
        ("The Silmarillion", "Tolkien, J.R.R., 1892-1973"),
    )
    assert shop.titles(text) == ["The Hobbit", "The Silmarillion", "A Guide to J.R.R. Tolkien"]


@pytest.mark.parametrize("biography", ["Jane Austen (Penguin Lives)", "Jane Austen"])
def test_a_whole_name_finds_the_author_and_then_that_exact_title(biography: str) -> None:
    about = [biography, "At Home with Jane Austen", "Jane Austen's Gardens"]
    shop = shop_of(*((title, "Ann Bell") for title in about), ("Persuasion", "Jane Austen"))
    assert shop.titles("jane austen") == ["Persuasion", *about]


def test_an_author_and_a_title_find_the_work_before_a_guide_to_it() -> None:
    shop = shop_of(("Notes on Austen's Persuasion", "Ann Bell"), ("Persuasion", "Jane Austen"))
    assert shop.titles("austen persuasion") == ["Persuasion", "Notes on Austen's Persuasion"]


@pytest.mark.parametrize(
    "author",
    [
        "Kurt Vonnegut Jr.",
        "Vonnegut, Kurt, Jr.",
        "Kurt Vonnegut (Editor)",
        "Kurt Vonnegut, M.D.",
        "Kurt Vonnegut and Ann Bell",
    ],
)
def test_a_surname_is_recognised_wherever_it_stands(author: str) -> None:
    shop = shop_of(("Reading Vonnegut", "Cy Dale"), ("Slapstick", author))
    assert shop.titles("vonnegut") == ["Slapstick", "Reading Vonnegut"]


@pytest.mark.parametrize(
    ("title", "editions", "author", "books", "first"),
    [
        ("Emma", 1, "Emma Bell", 9, "Emma"),
        ("Emma at Sea", 1, "Emma Bell", 9, "Emma at Sea"),
        ("Babbitt", 1, "Natalie Babbitt", 9, "Babbitt"),
        ("Tolkien", 1, "J. R. R. Tolkien", 3, "Tolkien"),
        ("Van Gogh", 1, "Vincent van Gogh", 3, "Van Gogh"),
        ("David Copperfield", 2, "David Copperfield", 1, "David Copperfield"),
    ],
)
def test_a_title_that_is_also_a_name_comes_before_that_author(
    title: str, editions: int, author: str, books: int, first: str
) -> None:
    shop = shop_of(*[(title, "Cy Dale")] * editions, *((f"Tale {number}", author) for number in range(books)))
    assert shop.titles(title.removesuffix(" at Sea"))[0] == first


@pytest.mark.parametrize("title", ["Twilight (Twilight, #1)", "Twilight, Vol. 1", "Twilight / Dusk Bd.1"])
def test_a_title_is_exact_without_its_series(title: str) -> None:
    others = ["After Twilight", "Twilight (Mediator, #6)", "Twilight Companion"]
    assert shop_of(*((each, "Ann Bell") for each in (*others, title))).titles("twilight")[:2] == [title, others[1]]


@pytest.mark.parametrize("text", ["tides 2", "tides 02", "tides book 2", "Tides Vol. II", "tides T2", "tidse band 2"])
def test_a_volume_is_found_however_its_number_is_written(text: str) -> None:
    titles = ["Flood (Tides, #2)", "Tides 02", "Tides T02", "Tides, Book Two"]
    assert set(shop_of(*((title, "Ann Bell") for title in (*titles, "Tides 12"))).titles(text)) == set(titles)


def test_a_series_and_a_number_find_that_volume_first() -> None:
    titles = ["The Hunger Games (The Hunger Games, #1)", "Catching Fire (The Hunger Games, #2)"]
    shop = shop_of(*((title, "Suzanne Collins") for title in titles))
    assert shop.titles("hunger games book 2")[0] == titles[1]


def test_volumes_are_listed_by_their_numbers() -> None:
    titles = ["Tides 1", "Tides, Vol. 2", "Tides 03", "Tides 10"]
    shop = shop_of(*((title, "Ann Bell") for title in reversed(titles)))
    assert shop.titles() == shop.titles(sort=Sort.TITLE) == titles
    titles = ["Neap (Tides, #1)", "Flood (Tides, #2)", "Ebb (Tides, #10)"]
    assert shop_of(*((title, "Ann Bell") for title in titles)).titles("tides") == titles


def test_a_code_comes_before_an_author_of_that_name() -> None:
    shop = shop_of(*((f"Tale {number}", "Ann Bell") for number in range(3)))
    shop.add("Moss", sku="BELL")
    assert shop.titles("bell")[0] == "Moss"


@pytest.mark.parametrize(
    "spellings",
    [
        ("Ursula Le Guin", "Ursula LeGuin"),
        ("DeLillo", "De Lillo"),
        ("le Carré", "LECARRE"),
        ("Daphne du Maurier", "Daphne DuMaurier"),
        ("McEwan", "Mc Ewan"),
        ("O'Brien", "O Brien", "OBrien"),
        ("de la Mare", "Delamare", "De LaMare", "Dela Mare"),
    ],
    ids=lambda spellings: spellings[0],
)
def test_a_name_is_the_same_written_together_or_apart(spellings: tuple[str, ...]) -> None:
    shop = shop_of(*((f"Tale {number}", author) for number, author in enumerate(spellings)))
    for text in spellings:
        found = shop.search(text)
        assert (found.total, found.corrected) == (len(spellings), ""), text


@pytest.mark.parametrize(
    ("text", "author", "corrected"),
    [
        ("ursula leguin", "Ursula K. Le Guin", ""),
        ("dumaurier", "Maurier, Daphne du", ""),
        ("lecare", "John le Carré", "lecarre"),
        ("mc ewen", "Ian McEwan", "mcewan"),
        ("garciamarquez", "Gabriel García Márquez", "garcia marquez"),
        ("conandoyle tale", "Arthur Conan Doyle", "conan doyle tale"),
    ],
)
def test_a_name_is_found_with_other_spaces_and_typos(text: str, author: str, corrected: str) -> None:
    found = shop_of(("A Tale", author)).search(text)
    assert (found.total, found.corrected) == (1, corrected)


def test_ordinary_words_are_not_joined_into_a_name() -> None:
    shop = shop_of(("A Good Man Abroad", "Cy Dale"), ("Later", "Ann Goodman"))
    assert shop.titles("good man") == ["A Good Man Abroad"]
    assert shop.titles("la mer") == []


def test_the_placeholder_books_come_last() -> None:
    titles = SearchOnFakes(*load_catalogue()[:30]).titles()
    assert (titles[0], titles[24:]) == ("Harry Potter", [f"Book {letter}" for letter in "ABCDEF"])


def test_spellings_of_a_value_are_counted_together(shop: SearchOnFakes) -> None:
    assert shop.counts(SUBJECT) == {"garten": 3, "CUISINE": 2}
    assert shop.counts(LANGUAGE) == {"ger": 3, "Elvish": 1, "French": 1}
    assert shop.counts(CONDITION) == {"Neu": 3, "Used - Good": 1}
    assert shop.titles(chosen=((LANGUAGE, "allemand"), (SUBJECT, "GÄRTEN"), (FORMAT, "Paperback"))) == ["Zinnia"]


def test_a_count_applies_every_filter_but_its_own(shop: SearchOnFakes) -> None:
    chosen = (FORMAT, "paperback"), (SUBJECT, "cuisine")
    assert shop.titles(chosen=chosen) == ["Éclair"]
    assert shop.counts(FORMAT, chosen=chosen) == {"paperback": 1, "Hardcover": 1}
    assert shop.counts(FORMAT, chosen=chosen, in_stock=True) == {"paperback": 1}
    assert shop.counts(SUBJECT, "zinnia", chosen=chosen) == {"CUISINE": 0, "garten": 1}
    assert shop.titles(chosen=(*chosen, (FORMAT, "hardcover"))) == ["Éclair", "apples"]
    assert shop.search(chosen=chosen[1:]).counts.in_stock == 1
    assert shop.counts(AUTHOR, chosen=((AUTHOR, "Nobody"),)) == {"Nobody": 0}


def test_a_price_range_includes_its_ends(shop: SearchOnFakes) -> None:
    assert shop.titles(min_cents=900, max_cents=1249) == ["Moss", "Zinnia"]
    assert shop.titles(max_cents=300) == ["apples"]


def test_price_limits_are_round_and_ignore_the_chosen_range(shop: SearchOnFakes) -> None:
    assert shop.search(min_cents=1000).counts.up_to == {300: 1, 1000: 3}
    assert shop.search("moss").counts.up_to == shop.search("nothing").counts.up_to == {}


def test_a_list_is_scanned_again_only_after_a_change_that_affects_lists(shop: SearchOnFakes) -> None:
    counts = shop.search().counts
    shop.database.stocks["Moss"] = Stock(1, 2, 0)
    assert shop.search().counts is counts
    shop.database.stocks["Moss"] = Stock(0, 3, 0)
    assert (counts.in_stock, shop.search().counts.in_stock) == (3, 2)


@pytest.mark.parametrize(
    ("sort", "titles"),
    [
        (Sort.RELEVANCE, ["Éclair", "Moss", "Zinnia", "apples"]),
        (Sort.TITLE, ["apples", "Éclair", "Moss", "Zinnia"]),
        (Sort.CHEAPEST, ["apples", "Moss", "Zinnia", "Éclair"]),
        (Sort.DEAREST, ["Éclair", "Moss", "Zinnia", "apples"]),
        (Sort.NEWEST, ["Moss", "Éclair", "apples", "Zinnia"]),
    ],
)
def test_pages_follow_the_sort_order(shop: SearchOnFakes, sort: Sort, titles: list[str]) -> None:
    assert [title for start in (0, 2, 4) for title in shop.titles("", range(start, start + 2), sort=sort)] == titles


def test_a_sold_one_off_leaves_the_lists_until_it_is_back(shop: SearchOnFakes) -> None:
    shop.add("Zinnia [2]", title="Zinnia", author="A. Bell")
    shop.add("Zinnia", stock=0, author="A. Bell", condition="Used - Good")
    assert shop.titles(sort=Sort.TITLE) == ["apples", "Éclair", "Moss", "Zinnia"]
    assert shop.counts(CONDITION) == {"new": 4}
    assert own_book_id("Zinnia") not in shop.cache.book_ids(0, 10)[0]
    assert shop.cache.book(own_book_id("Zinnia [2]"))["editions"] == []
    assert shop.cache.book(own_book_id("Zinnia"))["stock"] == 0
    shop.database.stocks["Zinnia"] = Stock(1, 2, 0)
    assert shop.titles("zinnia") == ["Zinnia", "Zinnia"]


def test_edits_and_removals_reach_words_counts_and_order(shop: SearchOnFakes) -> None:
    for number in range(300):
        shop.add("Moss", title=f"Algae {number}", subjects=(f"sea {number}",))
        shop.follower.refresh()
    shop.add("Zinnia", removed=True)
    assert shop.titles(sort=Sort.TITLE) == ["Algae 299", "apples", "Éclair"]
    assert (shop.titles("moss"), shop.titles("298"), shop.titles("algae sea 299")) == ([], [], ["Algae 299"])
    assert shop.counts(SUBJECT) == {"CUISINE": 2, "garten": 1, "sea 299": 1}
    shop.add("Zinnia")
    assert shop.titles("zinnia") == ["Zinnia"]


def test_candidates_obey_the_filters_and_do_not_repeat_matches(shop: SearchOnFakes) -> None:
    shop.follower.refresh()
    candidates = [own_book_id(key) for key in ("Zinnia", "unknown", "Éclair", "apples", "Moss")]
    found = shop.cache.search(BookQuery(text="moss", chosen=((SUBJECT, "garten"),)), range(9), candidates)
    assert [book["title"] for book in found.others] == ["Zinnia", "apples"]


def test_a_stock_change_does_not_wait_for_a_running_query() -> None:
    book = load_catalogue()[0]
    index = BookIndex([book])
    index.put(0, book)
    with index._lock:
        index.put(0, IndexedOffer(100, in_stock=True))
    assert index.search(BookQuery(), range(1), exact=[], candidates=[], with_counts=False).books == [0]


@pytest.mark.parametrize(
    ("text", "authors"),
    [
        ("Gene Kim, Kevin Behr and George Spafford", ["Gene Kim", "Kevin Behr", "George Spafford"]),
        ("Herbert, Frank; Le Guin, Ursula K.", ["Herbert, Frank", "Le Guin, Ursula K."]),
        ("Arkady and Boris Strugatsky", ["Arkady and Boris Strugatsky"]),
        ("Le Guin, Ursula Kroeber", ["Le Guin, Ursula Kroeber"]),
        ("Saint Exupéry, Antoine de", ["Saint Exupéry, Antoine de"]),
        ("Vargas Llosa, Mario P", ["Vargas Llosa, Mario P"]),
        ("García Márquez, Gabriel José", ["García Márquez, Gabriel José"]),
        ("José Saramago, María Dueñas", ["José Saramago", "María Dueñas"]),
        ("Conan Doyle, Sir Arthur", ["Conan Doyle, Sir Arthur"]),
        ("García Márquez, Gabriel José; Ann Bell", ["García Márquez, Gabriel José", "Ann Bell"]),
        ("Henry Louis Gates, Jr., Cornel West", ["Henry Louis Gates, Jr.", "Cornel West"]),
        ("E. B. White, William Strunk Jr.", ["E. B. White", "William Strunk Jr."]),
        ("Tolkien, J.R.R., Christopher Tolkien", ["Tolkien, J.R.R.", "Christopher Tolkien"]),
        ("Pratchett, Terry & Gaiman, Neil", ["Pratchett, Terry", "Gaiman, Neil"]),
        ("", []),
    ],
)
def test_each_of_several_authors_is_a_value(text: str, authors: list[str]) -> None:
    assert authors_of(text) == authors


def test_languages_are_recognised_by_code_and_name() -> None:
    names = ("en-GB", "ENG", "Englisch", "fre", "Français", "日本語", "Eesti", "Elvish")
    assert [language_code(name) for name in names] == ["en", "en", "en", "fr", "fr", "ja", "et", ""]
