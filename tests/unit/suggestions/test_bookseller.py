"""The recommender suggests what a bookseller would, by vector and by subject alike."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from unittest.mock import AsyncMock, Mock

import pytest

from suggestions import listings as limits
from suggestions.book_store import BookStore
from suggestions.chooser import Chooser
from suggestions.listings import Candidate, Listings, listing_of
from suggestions.recommender import NEAR_COUNTS, Recommender
from suggestions.sales import SalesWatcher, WorkSales
from utils.catalogue import CatalogueBook
from utils.domain.order import Book

pytestmark = pytest.mark.usefixtures("without_fillers")

CUSTOMER = "c" * 32


def book(title: str, author: str, subject: str = "Fiction") -> CatalogueBook:
    return CatalogueBook(title.lower(), title, author, 2000, 100, 1, (subject,), "It is about the sea. " * 2)


def bare(title: str, author: str = "Ada Marsh", *subjects: str) -> CatalogueBook:
    return CatalogueBook(title.lower(), title, author, 2000, 100, 1, subjects, "")


@dataclass
class Store(BookStore):
    """Finds the books in `near`, each a little less similar than the one before."""

    near: Sequence[CatalogueBook]
    earlier: Collection[CatalogueBook]
    orders: Mapping[str, int]
    also: list[Collection[str]] = field(default_factory=list)

    async def nearest_to_taste(
        self, basket: Collection[str], bought: Collection[str], limit: int, *, also: Collection[str] = (), **_: float
    ) -> list[Candidate]:
        self.also.append(also)
        return [Candidate(listing_of(each), 0.9 - 0.05 * rank) for rank, each in enumerate(self.near[:limit])]

    async def bought(self, customer_hash: str, *, timeout_s: float) -> frozenset[str]:
        return frozenset(each.key for each in self.earlier)

    async def orders_by_book(self, **_: object) -> dict[str, int]:
        return dict(self.orders)


class EchoingChooser(Chooser):
    def __init__(self) -> None: ...

    async def choose(
        self, titles: Sequence[str], candidates: Sequence[Book], limit: int, *, timeout_s: float
    ) -> tuple[Book, ...]:
        return tuple(candidates[:limit])


@dataclass
class RecommenderOnFakes:
    source: str

    async def suggests(
        self,
        basket: Sequence[CatalogueBook],
        near: Sequence[CatalogueBook],
        far: Sequence[CatalogueBook] = (),
        *,
        earlier: Collection[CatalogueBook] = (),
        orders: Mapping[CatalogueBook, int] = {},
        sold_out: Collection[CatalogueBook] = (),
    ) -> list[CatalogueBook]:
        books = {each.book_id: each for each in (*basket, *near, *far, *earlier)}
        listings = Listings(books.values())
        self.store = Store([] if self.source == "static" else near, earlier, {b.key: n for b, n in orders.items()})
        sales = SalesWatcher(self.store, listings)
        await sales.refresh()
        chooser = EchoingChooser() if self.source == "ai" else None
        recommender = Recommender(self.store, listings, lambda: {each.key for each in sold_out}, chooser, sales.sales)
        suggestions = await recommender.suggest([each.key for each in basket], 3, customer_hash=CUSTOMER)
        assert suggestions.source == self.source or not suggestions.books
        return [books[each.book_id] for each in suggestions.books]


@pytest.fixture(params=["vectors", "static", "ai"])
def shop(request: pytest.FixtureRequest) -> RecommenderOnFakes:
    return RecommenderOnFakes(request.param)


OTHERS = [book("Kelp", "Ida Quill"), book("Wrack", "Tom Reed"), book("Dulse", "Eva Stone")]
BASKET = book("The Salt Road", "Ada Marsh")


async def test_no_other_edition_of_the_basket_or_of_an_earlier_purchase_and_no_work_twice(
    shop: RecommenderOnFakes,
) -> None:
    basket = book("The Handmaid's Tale : A Novel", "Margaret Atwood")
    earlier = book("Xenocide (Ender Wiggins Saga (Paperback))", "Orson Scott Card")
    near = [
        book("The Handmaid's Tale", "MARGARET ATWOOD"),
        book("Xenocide (The Enders Series, Volume 3)", "Card, Orson S."),
        OTHERS[0],
        book("Kelp (Large Print)", "I. Quill"),
        *OTHERS[1:],
    ]
    assert await shop.suggests([basket], near, earlier=[earlier]) == OTHERS


async def test_the_author_counts_more_than_a_shared_word(shop: RecommenderOnFakes) -> None:
    near = [book("The Rules of Attraction", "Bret Easton Ellis"), book("Four Blondes", "Candace Bushnell")]
    same_author = book("The Fifth Gospel", "Caldwell, Ian", "Thrillers")
    namesake = book("Lakeside", "Iris Caldwell", "Thrillers")
    found = await shop.suggests([book("The Rule of Four", "Ian Caldwell")], near, [namesake, same_author])
    assert found == [same_author, *near]


async def test_the_author_of_an_earlier_purchase_counts_less_than_the_basket_s(shop: RecommenderOnFakes) -> None:
    by_earlier_author, by_basket_author = book("Ebb", "Leo Fern"), book("Flood", "Ada Marsh")
    near = [*OTHERS, by_earlier_author]
    found = await shop.suggests([BASKET], near, [by_basket_author], earlier=[book("Neap", "Leo Fern")])
    assert found == [by_basket_author, by_earlier_author, OTHERS[0]]


def potter(name: str, number: int) -> CatalogueBook:
    return book(f"Harry Potter and the {name} (Book {number})", "J. K. Rowling", "Juvenile Fiction")


async def test_the_next_volume_comes_first_if_it_is_in_stock(shop: RecommenderOnFakes) -> None:
    guide = book("A Guide to Harry Potter", "Ida Quill", "Juvenile Fiction")
    first, second = potter("Sorcerer's Stone", 1), potter("Chamber of Secrets", 2)
    basket, fifth = [potter("Goblet of Fire", 4)], potter("Order of the Phoenix", 5)
    near = [guide, second, first]
    assert await shop.suggests(basket, near, [fifth]) == [fifth, second, first]
    assert await shop.suggests(basket, near, [fifth], sold_out=[fifth]) == [second, first, guide]


async def test_the_next_volume_is_of_the_same_series_and_is_found_among_many_books(shop: RecommenderOnFakes) -> None:
    many = [book(f"Harbour {number}", "Ada Marsh") for number in range(5 * limits.COMPARED_PER_AUTHOR_MAX)]
    other_series = book("Gale (The Mage Winds, Book 2)", "Ada Marsh")
    second = book("Flood : Book Two of The Mage Storms", "Ada Marsh", "Fantasy")
    found = await shop.suggests([book("Ebb (Mage Storms Trilogy #1)", "Ada Marsh")], [other_series], [*many, second])
    assert found == [second, *many[:2]]


@pytest.mark.parametrize("titles", [("Gale (Winds, #2)", "Calm (Winds, #1)"), ("Winds 2: Gale", "Winds 1: Calm")])
async def test_another_series_is_offered_from_its_first_volume(
    shop: RecommenderOnFakes, titles: tuple[str, str]
) -> None:
    near = [book(title, "Ada Marsh") for title in titles]
    assert await shop.suggests([BASKET], near) == near[::-1]


@pytest.mark.parametrize("with_it", [[], [BASKET]])
async def test_only_books_for_children_follow_one_even_if_they_are_too_few(
    shop: RecommenderOnFakes, with_it: list[CatalogueBook]
) -> None:
    basket = [book("Charlie and the Chocolate Factory", "Roald Dahl", "Juvenile Fiction"), *with_it]
    for_adults = [book("Candy", "Luke Davies"), book("My Uncle Oswald", "Roald Dahl")]
    for_children = book("Stuart Little", "E. B. White", "Juvenile Fiction")
    assert await shop.suggests(basket, [*for_adults, for_children], orders={for_adults[0]: 99}) == [for_children]
    assert await shop.suggests(basket, for_adults) == []


async def test_an_earlier_purchase_for_a_child_restricts_nothing(shop: RecommenderOnFakes) -> None:
    assert await shop.suggests([BASKET], OTHERS, earlier=[potter("Goblet of Fire", 4)]) == OTHERS


async def test_sales_raise_a_book_but_not_above_the_author_s(shop: RecommenderOnFakes) -> None:
    same_author = book("Flood", "Ada Marsh")
    found = await shop.suggests([BASKET], OTHERS, [same_author], orders={OTHERS[2]: 500})
    assert found == [same_author, OTHERS[2], OTHERS[0]]


async def test_the_sales_of_a_work_s_editions_add_up_even_if_those_are_sold_out(shop: RecommenderOnFakes) -> None:
    copies = [book(f"Dulse ({binding})", "Eva Stone") for binding in ("Paperback", "Hardcover")]
    orders = {OTHERS[1]: 6, **dict.fromkeys(copies, 5)}
    assert await shop.suggests([BASKET], OTHERS, copies, orders=orders, sold_out=copies) == OTHERS[::-1]


@pytest.mark.parametrize("shelf", ["Pappbilderbuch", "Kinderbuch ab 6", "Enfants", "Ages 5-8", "Picture storybooks"])
async def test_the_author_s_books_for_adults_never_follow_one_from_a_children_s_shelf(
    shop: RecommenderOnFakes, shelf: str
) -> None:
    near = [bare("Velvet Nights", "Ada Marsh", "Erotica"), bare("Little Crab", "Ada Marsh", shelf)]
    assert await shop.suggests([bare("Little Seal", "Ada Marsh", shelf)], near) == near[1:]


async def test_the_first_sale_makes_no_best_seller() -> None:
    near = [book(f"Harbour {number}", f"Ada {surname}") for number, surname in enumerate("BCDEFGHIJ")]
    shop = RecommenderOnFakes("vectors")
    assert await shop.suggests([BASKET], near, orders={near[-1]: 1}) == near[:3]
    assert await shop.suggests([BASKET], near, orders={near[-1]: 10}) == [near[-1], *near[:2]]
    assert shop.store.also == [[near[-1].book_id]]


async def test_a_shared_subject_decides_between_similar_books(shop: RecommenderOnFakes) -> None:
    near = [book("Salt Mining", "Leo Fern", "Technology"), book("Kelp", "Ida Quill", "Fiction")]
    # Without vectors, nothing relates a book on another subject.
    assert await shop.suggests([BASKET], near) == (near[1:] if shop.source == "static" else near[::-1])


async def test_neither_a_shared_word_nor_sales_are_a_reason(shop: RecommenderOnFakes) -> None:
    basket, same_author = bare("Gone with the Wind", "Margaret Mitchell"), bare("Lost Laysen", "Margaret Mitchell")
    near = [bare("Gone Girl", "Gillian Flynn"), book("Goodnight Moon", "Margaret Wise Brown")]
    assert await shop.suggests([basket], near, orders={near[0]: 30}) == []
    assert await shop.suggests([basket], near, [same_author], orders={near[0]: 30}) == [same_author]


async def test_without_descriptions_only_a_narrow_subject_is_a_reason(shop: RecommenderOnFakes) -> None:
    novels = [bare(f"Harbour {number}", f"Leo Fern{'s' * number}", "Novel") for number in range(30)]
    near = [novels[0], bare("Air Law", "Tom Reed", "Air"), bare("Kelp", "Ida Quill", "Sailing")]
    basket = bare("Thin Air", "Ada Marsh", "Novel", "Air", "Sailing")
    assert await shop.suggests([basket], near, novels) == near[2:]


async def test_a_best_seller_must_be_about_as_similar_as_the_nearest_books() -> None:
    nearest = [book(f"Harbour {number}", f"Leo Fern{'s' * number}") for number in range(NEAR_COUNTS[0])]
    close, distant = OTHERS[:2]
    found = [*((each, 0.8) for each in nearest), (close, 0.75), (distant, 0.6)]
    store = Mock(nearest_to_taste=AsyncMock(return_value=[Candidate(listing_of(b), cosine) for b, cosine in found]))
    sales = WorkSales({listing_of(close): 30, listing_of(distant): 30})
    recommender = Recommender(store, Listings([BASKET]), frozenset, sales=lambda: sales)
    assert (await recommender.recommend([BASKET.key], 2)).books == (close.book, nearest[0].book)


async def test_a_weak_match_has_no_reason_and_follows_the_strong_ones_even_if_it_sells_well() -> None:
    basket = CatalogueBook("ebb", "Ebb", "Ada Marsh", 2000, 100, 1, ("Sailing",), BASKET.description)
    close, weak, unrelated = OTHERS
    same_subject = book("Knots", "Leo Fern", "Sailing")
    found = [(close, 0.7), (weak, 0.6), (same_subject, 0.3), (unrelated, 0.2)]
    store = Mock(nearest_to_taste=AsyncMock(return_value=[Candidate(listing_of(b), cosine) for b, cosine in found]))
    sales = WorkSales({listing_of(weak): 30, listing_of(unrelated): 90})
    listings = Listings([basket, same_subject, *OTHERS])
    suggested = await Recommender(store, listings, frozenset, sales=lambda: sales).recommend([basket.key], 4)
    assert suggested.books == (close.book, same_subject.book, weak.book)
    assert suggested.reasons == ("similar", "similar")


async def test_a_translator_is_not_the_author_but_a_coauthor_is(shop: RecommenderOnFakes) -> None:
    far = [bare("Kelp", "Ida Quill"), bare("Wrack", "Tom Reed, Ida Quill"), bare("Flood", "Ada Marsh, Leo Fern")]
    assert await shop.suggests([bare("Ebb", "Ada Marsh, Ida Quill")], far) == far[2:]
    assert await shop.suggests([bare("Ebb", "Eva Stone and Ida Quill")], far) == far[:1]


@pytest.mark.parametrize("author", ["Kugane Maruyama; so-bin", "Kugane Maruyama, so-bin"])
async def test_an_illustrator_with_one_name_does_not_hide_the_author(shop: RecommenderOnFakes, author: str) -> None:
    other = bare("Flood", "Kugane Maruyama")
    assert await shop.suggests([bare("Ebb", author)], [other]) == [other]


async def reasons(basket: str, *titles: str, author: str = "Ada Marsh") -> list[tuple[str, str]]:
    listings = Listings(bare(title, author) for title in (basket, *titles))
    found = await Recommender(Store([], (), {}), listings, frozenset).recommend([basket], 5)
    return [(each.title, reason) for each, reason in zip(found.books, found.reasons, strict=True)]


@pytest.mark.parametrize(
    ("basket", "others", "next_volume"),
    [
        ("The Royal Tutor 5", ["The Royal Tutor 15", "The Royal Tutor 4"], "The Royal Tutor. Bd.6"),
        ("Percy Jackson 2: Im Bann des Zyklopen", ["Percy Jackson 7: Zorn"], "Percy Jackson 03. Der Fluch"),
        ("Frieren - Nach dem Ende der Reise Bd.1", ["Frieren 9"], "Frieren - Nach dem Ende der Reise Bd.2"),
        ("Naruto T01", ["Naruto T11", "Boruto T02"], "Naruto - Tome 2"),
        ("Naruto nº 01/72", ["Naruto nº 11/72"], "Naruto nº 02/72"),
        ("Tides, deel 1", ["Tides, deel 3"], "Tides, deel 2"),
        ("Marées, I : Le Sel", ["Marées, III : Le Port"], "Marées, II : Le Varech"),
        ("Astérix - Le Sel - n°1", ["Astérix - Le Port - n°3"], "Astérix - Le Varech - n°2"),
        ("Ebbe - Gezeiten 1", ["Sturm - Winde 2"], "Flut - Gezeiten 2"),
        ("Tides - Novel 01", ["Winds - Novel 02"], "Flood / Tides - Novel Bd.2"),
        ("Kaiju No. 8 Bd.2", ["Kaiju No. 8 - Band 9"], "Kaiju No. 8 - Band 3"),
        ("One Piece Vol 1", ["One Piece Omnibus Vol 2"], "One Piece Vol 2"),
        ("Tides 01 Hardcover", ["Tides 02"], "Tides 02 Hardcover"),
        ("Ebb (Tides Saga, #1)", ["Gale (Tides Shadow, #2)"], "Flood (Tides Saga, #2)"),
        ("Ebb (Salt Tides, #1)", ["Neap (Salt Tides, #3)"], "Flood (The Salt Tides of Marsh, #2)"),
        ("Ebb (Tides, #3)", ["Neap (Tides, #3.5)", "Box (Tides, #4-6)"], "Flood (Tides, #4)"),
        ("N°7 L'île noire - Tintin", ["N°11 Le secret de la Licorne - Tintin"], "N°8 Le sceptre d'Ottokar - Tintin"),
        ("N°7 Le Sel - Marées", ["N°8 La Bise - Vents", "N°6 Le Port - Marées"], "Marées T08 : Le Varech"),
        ("Marées, tome 7", ["Marées, tome 9"], "n° 8 - Le Varech (Marées)"),
        ("7 Le Sel - Marées", ["11 Le Port - Marées"], "8 Le Varech - Marées"),
        ("1 - Gezeiten", ["3 - Gezeiten"], "2 - Gezeiten"),
        ("03. Ebbe / Gezeiten", ["04. Sturm / Winde"], "04. Flut / Gezeiten"),
        ("2. Band: Ebbe - Gezeiten", ["3. Band: Sturm - Winde"], "3. Band: Flut - Gezeiten"),
        ("[4] La sal - Mareas", ["[14] El puerto - Mareas"], "[5] Las algas - Mareas"),
        ("Deel 1: Eb - Getijden", ["Deel 2: Storm - Winden"], "Deel 2: Vloed - Getijden"),
        ("II - Il sale - Maree", ["IV - Il porto - Maree"], "III - Le alghe - Maree"),
        ("#1 Tides Low Water", ["#2 Winds Gale", "#3 Tides Neap"], "#2 Tides Flood"),
        ("Lili à la mer T1", ["Zoé au port T2", "Lili au cirque T3"], "Lili en voyage T2"),
        ("Tomo 1: La sal", ["Tomo 3: El puerto"], "Tomo 2: Las algas"),
        ("Le Sel N°7 - Marées", ["La Bise N°8 - Vents"], "Le Varech N°8 - Marées"),
        ("Marées - Le Sel - 7", ["Vents - La Bise - 8"], "Marées - Le Varech - 8"),
        ("Mareas: La sal, tomo 7", ["Mareas: El puerto, tomo 9"], "Mareas: Las algas, tomo 8"),
        ("09. Les vendanges", ["08. Le gel", "11. La grêle"], "10. Le retour"),
        ("09. Les vendanges", ["08. Le gel"], "10. Adieu, Paris"),
        ("09 Les vendanges", ["08 Le gel", "7 Contes"], "10 Le retour"),
        ("10 Le retour", ["09 Les vendanges", "12 Le gel"], "11 La grêle"),
        ("10. Le retour", ["12. Le gel"], "11. La grêle"),
        ("1 - Le sel", ["3 - Le port", "2 Contes"], "2 - Le varech"),
        ("II. Le sel", ["I. Le port"], "III. Le varech"),
        ("Marées, 1er tome", ["Marées, 3e tome"], "Marées, 2e tome"),
    ],
)
async def test_the_next_volume_of_the_same_edition_comes_first(
    basket: str, others: list[str], next_volume: str
) -> None:
    first, *rest = await reasons(basket, *others, next_volume)
    assert first == (next_volume, "next_in_series")
    assert "next_in_series" not in [reason for _, reason in rest]


@pytest.mark.parametrize(
    "box", ["The Tides Trilogy (Tides, #1-3)", "Tides Box Set (Books 1-3)", "Coffret Tides T1 à 3"]
)
async def test_a_box_is_followed_by_the_next_volume_and_never_by_its_own(box: str) -> None:
    assert await reasons(box, "Flood (Tides, #2)", "Neap (Tides, #4)") == [("Neap (Tides, #4)", "next_in_series")]
    assert await reasons("Flood (Tides, #2)", box) == []


async def test_a_series_is_in_reading_order_and_a_lone_number_is_no_volume() -> None:
    assert await reasons("Tides 2", "Fahrenheit 3", "Tides 1", "Tides 10", "Tides 4") == [
        ("Tides 4", "same_series"),
        ("Tides 10", "same_series"),
        ("Tides 1", "same_series"),
        ("Fahrenheit 3", "same_author"),
    ]
    assert await reasons("Fahrenheit 451", "Harbour 452") == [("Harbour 452", "same_author")]


@pytest.mark.parametrize(
    "titles",
    [
        ("1984", "1985"),
        ("Catch-22: A Novel", "Route 23: A Novel"),
        ("Fahrenheit 451 - Sea Tales", "Apollo 13 - Sea Tales"),
        ("20,000 Leagues", "20,001 Leagues", "21,000 Leagues"),
        ("20 000 lieues sous les mers", "21 000 lieues sous les mers"),
        ("7 Habits", "8 Habits"),
        ("50 Kuchen", "100 Kuchen", "200 Kuchen"),
        ("3 deseos: novela", "4 amigas: novela"),
        ("3-Minute Tales", "4-Minute Tales", "5-Minute Tales"),
        ("No One Knows", "No Two Alike"),
        ("Marées T1 - Édition collector", "Vents T2 - Édition collector"),
        ("Sea Tales: Tides 1", "Sea Tales: Winds 2", "Sea Tales: Winds 3"),
        ("Ebb (Tides, #1) (Heron Books)", "Gale (Winds, #2) (Heron Books)"),
        ("Mathematik. Band 1. Analysis", "Sekundarstufe II. Grundfach Band 1 - Analysis"),
        ("Tome 1 : Le Sel", "Tome 1 : La Bise", "Tome 2 : Le Mistral"),
    ],
)
async def test_these_numbers_make_no_series(titles: tuple[str, ...]) -> None:
    assert {reason for _, reason in await reasons(*titles)} == {"same_author"}


async def test_nobody_has_no_other_books_but_can_have_a_series() -> None:
    assert await reasons("Tides 1", "Kelp", "Winds 2", "Tides 2", author="Collectif") == [("Tides 2", "next_in_series")]
    assert await reasons("N°1 Ebb - Tides", "N°2 Flood - Tides", author="") == [("N°2 Flood - Tides", "next_in_series")]
