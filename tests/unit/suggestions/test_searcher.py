"""Search uses vectors when it can and full text otherwise, and reports which it used."""

from collections.abc import Sequence

import pytest

from suggestions.book_store import BookStore
from suggestions.listings import Listing, listing_of
from suggestions.postgres import StoreUnavailableError
from suggestions.query_encoder import EncoderBusyError, QueryEncoder
from suggestions.searcher import Found, Searcher
from utils.catalogue import load_catalogue
from utils.domain.order import Book

NEAR = (Book("near", "Near", "Somebody"),)
NAMED = Book("named", "Named", "Somebody")
COPIES = (Listing("first", "own-1", "1984", "George Orwell"), Listing("second", "own-2", "1984", "George Orwell"))
FIRST, SECOND = (copy.book for copy in COPIES)
WORDED = (Book("worded", "Worded", "Somebody"),)
BOOK_A = listing_of(load_catalogue()[0])


class FakeStore(BookStore):
    def __init__(self) -> None:
        self.unavailable = False
        self.has_vectors = True
        self.sku = ""
        self.words: list[str] = []
        self.near: tuple[Book, ...] = NEAR

    async def nearest_to_vector(
        self, vector: Sequence[float], limit: int, *, distance_max: float, timeout_s: float
    ) -> tuple[Book, ...]:
        return self._respond(self.near[:limit] if self.has_vectors else ())

    async def exactly(self, text: str, isbn: str = "", *, timeout_s: float) -> tuple[Listing, ...]:
        if text == "book a":
            return (BOOK_A,)
        return COPIES if isbn == "9780451524935" else COPIES[1:] if text == self.sku else ()

    async def by_name(self, text: str, limit: int, *, timeout_s: float) -> tuple[Book, ...]:
        return self._respond((NAMED, *NEAR) if text == "named" else ())

    async def by_words(
        self, text: str, limit: int, *, only_without_vector: bool = False, timeout_s: float
    ) -> tuple[Book, ...]:
        self.words.append(text)
        return self._respond((WORDED if only_without_vector else (*WORDED, *self.near))[:limit])

    async def names_near(self, word: str, *, timeout_s: float) -> tuple[str, ...]:
        names = ("Leo Tolstoy, Louise Maude", "J.R.R. Tolkien", "Frankenstein", "Puss in Boots")
        return tuple(name for name in names if word[:3] in name.lower())

    def _respond(self, books: tuple[Book, ...]) -> tuple[Book, ...]:
        if self.unavailable:
            raise StoreUnavailableError("simulated outage")
        return books


class FakeEncoder(QueryEncoder):
    def __init__(self) -> None:
        self.loaded = True
        self.busy = False
        self.texts: list[str] = []

    @property
    def is_loaded(self) -> bool:
        return self.loaded

    async def vector_of(self, text: str) -> list[float]:
        self.texts.append(text)
        if self.busy:
            raise EncoderBusyError("busy")
        return [1.0]


class Search:
    def __init__(self) -> None:
        self.store = FakeStore()
        self.encoder = FakeEncoder()
        self.sold_out: set[str] = set()
        self.reported: list[bool] = []
        self.searcher = Searcher(self.store, self.encoder, lambda: self.sold_out, self._record)

    async def _record(self, semantic: bool) -> None:
        self.reported.append(semantic)


@pytest.fixture
def search() -> Search:
    return Search()


async def test_books_without_vector_are_found_by_words_beside_the_others(search: Search) -> None:
    search.store.has_vectors = False
    await search.searcher.set_vectors(False)
    assert await search.searcher.search("whale", 5) == Found((*WORDED, *NEAR), "full-text")
    search.store.has_vectors = True
    assert await search.searcher.search("whale", 5) == Found((*NEAR, *WORDED), "semantic")
    await search.searcher.set_vectors(True)
    assert await search.searcher.search("whale", 5) == Found(NEAR, "semantic")
    assert search.reported == [False, True]


@pytest.mark.parametrize("has_vectors", [False, True])
@pytest.mark.parametrize(
    ("typed", "words"), [("Books about war", "war"), ("Bücher über den Krieg", "krieg"), ("a book", "a book")]
)
async def test_full_text_looks_only_for_the_topic(search: Search, has_vectors: bool, typed: str, words: str) -> None:
    search.store.has_vectors = has_vectors
    await search.searcher.search(typed, 5)
    assert (search.store.words, search.encoder.texts) == ([words], [typed.lower()])


async def test_full_text_is_used_while_the_encoder_is_busy(search: Search) -> None:
    await search.searcher.set_vectors(True)
    search.encoder.busy = True
    assert await search.searcher.search("whale", 5) == Found((*WORDED, *NEAR), "full-text")
    search.encoder.busy = False
    assert await search.searcher.search("whale", 5) == Found(NEAR, "semantic")


@pytest.mark.parametrize(("busy", "others"), [(False, NEAR), (True, (*WORDED, *NEAR))])
async def test_a_placeholder_is_found_only_by_its_title(search: Search, busy: bool, others: tuple[Book, ...]) -> None:
    await search.searcher.set_vectors(True)
    search.encoder.busy = busy
    search.store.near = (BOOK_A.book, *NEAR)
    assert (await search.searcher.search("alphabets", len(others))).books == others
    assert (await search.searcher.search("Book A", 5)).books == (BOOK_A.book, *others)


async def test_full_text_is_used_if_the_encoder_cannot_be_loaded(search: Search) -> None:
    search.encoder.loaded = False
    search.encoder.busy = True
    await search.searcher.set_vectors(True)
    assert search.reported == [False]
    assert (await search.searcher.search("whale", 5)).ranking == "full-text"


@pytest.mark.parametrize("vectors", [False, True])
async def test_search_fails_if_the_store_is_unavailable(search: Search, vectors: bool) -> None:
    await search.searcher.set_vectors(vectors)
    search.store.unavailable = True
    with pytest.raises(StoreUnavailableError):
        await search.searcher.search("whale", 5)


async def test_whitespace_and_case_are_normalised(search: Search) -> None:
    await search.searcher.set_vectors(True)
    await search.searcher.search("  White\t WHALE ", 5)
    assert search.encoder.texts == ["white whale"]


async def test_name_matches_come_first_without_duplicates(search: Search) -> None:
    await search.searcher.set_vectors(True)
    assert await search.searcher.search("named", 5) == Found((NAMED, *NEAR), "semantic")
    assert await search.searcher.search("named", 1) == Found((NAMED,), "semantic")


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("Tolstoi", "tolstoy"),
        ("tolstòj war", "tolstoy war"),
        ("J.R.R. Tolkein", "j.r.r. tolkien"),
        ("frankenstien", "frankenstein"),
        ("tolerance", "tolerance"),
        ("tol", "tol"),
        ("books on war", "books on war"),
        ("tolstoi's", "tolstoi's"),
    ],
)
async def test_misspelt_titles_and_authors_are_corrected(search: Search, typed: str, meant: str) -> None:
    await search.searcher.set_vectors(True)
    await search.searcher.search(typed, 5)
    assert search.encoder.texts == [meant]


@pytest.mark.parametrize(
    "typed",
    ["9780451524935", "978-0-451-52493-5", "978 0451 524935", "ISBN-13: 978-0451524935", "0451524934", "0-451-52493-4"],
)
async def test_an_isbn_finds_only_exact_matches(search: Search, typed: str) -> None:
    await search.searcher.set_vectors(True)
    assert (await search.searcher.search(typed, 5)).books == (FIRST, SECOND)
    assert (await search.searcher.search("978-0-451-52494-2", 5)).books == ()
    assert search.encoder.texts == []


async def test_copies_in_stock_come_before_sold_out_copies(search: Search) -> None:
    search.sold_out.add("first")
    assert (await search.searcher.search("9780451524935", 5)).books == (SECOND, FIRST)


async def test_a_sku_match_comes_first_and_is_not_spell_corrected(search: Search) -> None:
    await search.searcher.set_vectors(True)
    search.store.sku = "tolstoi"
    assert (await search.searcher.search("TOLSTOI", 5)).books == (SECOND, *NEAR)
    assert search.encoder.texts == ["tolstoi"]


async def test_a_sku_may_look_like_an_isbn(search: Search) -> None:
    search.store.sku = "1234567890"
    assert (await search.searcher.search("1234567890", 5)).books == (SECOND,)
