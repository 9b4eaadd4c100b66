"""The recommender suggests what a bookseller would, by vector and by subject alike."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

import pytest

from shop_rules.catalogue import CatalogueBook
from suggestions import listings as limits
from suggestions.book_store import BookStore
from suggestions.chooser import Chooser
from suggestions.listings import Candidate, Listings, listing_of
from suggestions.recommender import Recommender
from suggestions.sales import SalesWatcher
from utils.domain.order import Book

CUSTOMER = "c" * 32


def book(title: str, author: str, subject: str = "Fiction") -> CatalogueBook:
    return CatalogueBook(title.lower(), title, author, 2000, 100, 1, (subject,), "")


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

    async def orders_by_book(self, *, timeout_s: float) -> dict[str, int]:
        return dict(self.orders)


class EchoingChooser(Chooser):
    def __init__(self) -> None: ...

    async def choose(
        self, titles: Sequence[str], candidates: Sequence[Book], limit: int, *, timeout_s: float
    ) -> tuple[Book, ...]:
        return tuple(candidates[:limit])


@dataclass
class Shop:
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
def shop(request: pytest.FixtureRequest) -> Shop:
    return Shop(request.param)


OTHERS = [book("Kelp", "Ida Quill"), book("Wrack", "Tom Reed"), book("Dulse", "Eva Stone")]
BASKET = book("The Salt Road", "Ada Marsh")


async def test_no_other_edition_of_the_basket_or_of_an_earlier_purchase_and_no_work_twice(shop: Shop) -> None:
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


async def test_the_author_counts_more_than_a_shared_word(shop: Shop) -> None:
    near = [book("The Rules of Attraction", "Bret Easton Ellis"), book("Four Blondes", "Candace Bushnell")]
    same_author = book("The Fifth Gospel", "Caldwell, Ian", "Thrillers")
    namesake = book("Lakeside", "Iris Caldwell", "Thrillers")
    found = await shop.suggests([book("The Rule of Four", "Ian Caldwell")], near, [namesake, same_author])
    assert found == [same_author, *near]


async def test_the_author_of_an_earlier_purchase_counts_less_than_the_basket_s(shop: Shop) -> None:
    by_earlier_author, by_basket_author = book("Ebb", "Leo Fern"), book("Flood", "Ada Marsh")
    near = [*OTHERS, by_earlier_author]
    found = await shop.suggests([BASKET], near, [by_basket_author], earlier=[book("Neap", "Leo Fern")])
    assert found == [by_basket_author, by_earlier_author, OTHERS[0]]


def potter(name: str, number: int) -> CatalogueBook:
    return book(f"Harry Potter and the {name} (Book {number})", "J. K. Rowling", "Juvenile Fiction")


async def test_the_next_volume_comes_first_if_it_is_in_stock(shop: Shop) -> None:
    guide = book("A Guide to Harry Potter", "Ida Quill", "Juvenile Nonfiction")
    first, second = potter("Sorcerer's Stone", 1), potter("Chamber of Secrets", 2)
    basket, fifth = [potter("Goblet of Fire", 4)], potter("Order of the Phoenix", 5)
    near = [guide, second, first]
    assert await shop.suggests(basket, near, [fifth]) == [fifth, second, first]
    assert await shop.suggests(basket, near, [fifth], sold_out=[fifth]) == [second, first, guide]


async def test_the_next_volume_is_of_the_same_series_and_is_found_among_many_books(shop: Shop) -> None:
    many = [book(f"Harbour {number}", "Ada Marsh") for number in range(5 * limits.COMPARED_PER_AUTHOR_MAX)]
    other_series = book("Gale (The Mage Winds, Book 2)", "Ada Marsh")
    second = book("Flood : Book Two of The Mage Storms", "Ada Marsh", "Fantasy")
    found = await shop.suggests([book("Ebb (Mage Storms Trilogy #1)", "Ada Marsh")], [other_series], [*many, second])
    assert found[:2] == [second, other_series]


@pytest.mark.parametrize("with_it", [[], [BASKET]])
async def test_only_books_for_children_follow_one_even_if_they_are_too_few(
    shop: Shop, with_it: list[CatalogueBook]
) -> None:
    basket = [book("Charlie and the Chocolate Factory", "Roald Dahl", "Juvenile Fiction"), *with_it]
    for_adults = [book("Candy", "Luke Davies"), book("My Uncle Oswald", "Roald Dahl")]
    for_children = book("Stuart Little", "E. B. White", "Children's stories")
    assert await shop.suggests(basket, [*for_adults, for_children], orders={for_adults[0]: 99}) == [for_children]
    assert await shop.suggests(basket, for_adults) == []


async def test_an_earlier_purchase_for_a_child_restricts_nothing(shop: Shop) -> None:
    assert await shop.suggests([BASKET], OTHERS, earlier=[potter("Goblet of Fire", 4)]) == OTHERS


async def test_sales_raise_a_book_but_not_above_the_author_s(shop: Shop) -> None:
    same_author = book("Flood", "Ada Marsh")
    found = await shop.suggests([BASKET], OTHERS, [same_author], orders={OTHERS[2]: 500})
    assert found == [same_author, OTHERS[2], OTHERS[0]]


async def test_the_sales_of_a_work_s_editions_add_up_even_if_those_are_sold_out(shop: Shop) -> None:
    copies = [book(f"Dulse ({binding})", "Eva Stone") for binding in ("Paperback", "Hardcover")]
    orders = {OTHERS[1]: 6, **dict.fromkeys(copies, 5)}
    assert await shop.suggests([BASKET], OTHERS, copies, orders=orders, sold_out=copies) == OTHERS[::-1]


async def test_the_first_sale_makes_no_best_seller() -> None:
    near = [book(f"Harbour {number}", f"Ada {surname}") for number, surname in enumerate("BCDEFGHIJ")]
    shop = Shop("vectors")
    assert await shop.suggests([BASKET], near, orders={near[-1]: 1}) == near[:3]
    assert await shop.suggests([BASKET], near, orders={near[-1]: 10}) == [near[-1], *near[:2]]
    assert shop.store.also == [[near[-1].book_id]]


async def test_a_shared_subject_decides_between_similar_books(shop: Shop) -> None:
    near = [book("Salt Mining", "Leo Fern", "Technology"), book("Kelp", "Ida Quill", "Fiction")]
    assert await shop.suggests([BASKET], near) == near[::-1]
