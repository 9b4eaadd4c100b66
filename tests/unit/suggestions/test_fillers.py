"""Books without a reason fill a list: near and popular ones first, varied, and suited to the basket."""

from collections.abc import Collection, Mapping, Sequence
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from suggestions import shortlist
from suggestions.listings import Candidate, Listings, listing_of
from suggestions.recommender import Recommender
from suggestions.sales import WorkSales
from utils.catalogue import CatalogueBook, load_catalogue


def book(title: str, author: str, *subjects: str, description: str = "It is about the sea. " * 2) -> CatalogueBook:
    return CatalogueBook(title.lower(), title, author, 2000, 100, 1, subjects, description)


def numbered(letter: str, count: int) -> list[CatalogueBook]:
    """No two of these books share a word or an author."""
    names = [f"{letter}{first}{second}" for first in "bcdfghjklm" for second in "aeiou"][:count]
    return [book(f"{name}k", f"{name}l {name}m") for name in names]


HELP = book("The Help", "Kathryn Stockett")
KELP, WRACK, DULSE = book("Kelp", "Ida Quill"), book("Wrack", "Tom Reed"), book("Dulse", "Eva Stone")


def recommender_of(
    books: Sequence[CatalogueBook],
    near: Sequence[CatalogueBook] = (),
    orders: Mapping[CatalogueBook, int] = {},
    sold_out: Collection[str] = (),
    chooser: Mock | None = None,
) -> Recommender:
    found = [Candidate(listing_of(each), 0.3 - 0.01 * rank) for rank, each in enumerate(near)]
    store = Mock(nearest_to_taste=AsyncMock(return_value=found))
    sales = WorkSales({listing_of(each): count for each, count in orders.items()})
    return Recommender(store, Listings([*books, *near, *orders]), lambda: sold_out, chooser, lambda: sales)


async def titles(recommender: Recommender, *basket: CatalogueBook, limit: int = 3) -> list[str]:
    return [each.title for each in (await recommender.suggest([each.key for each in basket], limit)).books]


async def test_the_nearest_books_fill_the_list_after_those_with_a_reason_and_have_none() -> None:
    own = book("Calamity", "Kathryn Stockett")
    found = await recommender_of([HELP, own, *numbered("z", 9)], [KELP, WRACK, DULSE]).recommend([HELP.key], 3)
    assert (found.books, found.reasons) == ((own.book, KELP.book, WRACK.book), ("same_author",))


@pytest.mark.parametrize(
    ("title", "pun"),
    [
        ("Gone with the Wind", book("Gone Girl", "Gillian Flynn")),
        ("The Help", book("Helping Hands", "Leo Fern")),
        ("Stormbreaker", book("Warbreaker", "Leo Fern")),
        ("Die Gärten", book("Der Garten", "Leo Fern")),
        ("Ebb", book("Flood", "Ada Finch")),
    ],
)
async def test_a_shared_word_or_name_never_fills_a_list(title: str, pun: CatalogueBook) -> None:
    basket = book(title, "Ada Marsh")
    assert await titles(recommender_of([basket], [pun, KELP], {pun: 50}), basket) == ["Kelp"]


@pytest.mark.parametrize("bare", ["the basket", "the near book", "both"])
async def test_the_vector_of_a_bare_title_chooses_no_filler(bare: str) -> None:
    basket = book("The Very Hungry Caterpillar", "Eric Carle", description="" if bare != "the near book" else "x" * 50)
    near = book("The Silkworm", "Robert Galbraith", description="" if bare != "the basket" else "x" * 50)
    others = [basket, near, *numbered("z", 50)]
    assert await titles(recommender_of(others, [near]), basket) == await titles(recommender_of(others), basket)


async def test_a_bare_title_is_followed_by_books_on_its_subject_even_if_that_is_broad() -> None:
    novels = [replace(each, subjects=("Fiction",)) for each in numbered("n", 30)]
    basket = book("Ebb", "Ada Marsh", "Fiction", description="")
    found = await titles(recommender_of([basket, *novels, *numbered("z", 50)]), basket)
    assert len(found) == 3
    assert set(found) <= {each.title for each in novels}


async def test_the_first_sale_does_not_fill_every_list() -> None:
    books = numbered("a", 50)
    shop = recommender_of(books, orders={KELP: 1})
    assert sum(["Kelp" in await titles(shop, basket) for basket in books]) < len(books) / 2


@pytest.mark.parametrize("has_vectors", [True, False])
async def test_only_children_s_books_fill_the_list_of_one_and_no_other_list(has_vectors: bool) -> None:
    seal, crab = book("Seal", "Ada Marsh", "Picture storybooks"), book("Crab", "Leo Fern", "Ages 5-8")
    erotica = book("Velvet Nights", "Ada Marsh", "Erotica")
    shop = recommender_of([seal, crab, HELP], [erotica, KELP] if has_vectors else [], {erotica: 90, KELP: 50})
    assert await titles(shop, seal) == await titles(shop, seal, HELP) == ["Crab"]
    assert await titles(shop, HELP) == ["Kelp"]


async def test_best_sellers_are_preferred_but_vary_between_baskets() -> None:
    baskets, popular = numbered("a", 30), numbered("p", 10)
    shop = recommender_of(baskets, numbered("n", 10), dict.fromkeys(popular, 20))
    lists = [await titles(shop, basket) for basket in baskets]
    assert {title for each in lists for title in each} == {each.title for each in popular}


async def test_without_vectors_and_sales_each_basket_has_its_own_full_list() -> None:
    books = numbered("a", 50)
    lists = [await titles(recommender_of(books), basket) for basket in books[:10]]
    assert {len(each) for each in lists} == {3}
    assert len(set(map(tuple, lists))) > 5
    assert await titles(recommender_of(books), books[0]) == lists[0]


async def test_neither_a_placeholder_nor_a_second_edition_fills_a_list() -> None:
    placeholder = next(each for each in load_catalogue() if each.title == "Book A")
    near = [placeholder, KELP, book("Kelp (Large Print)", KELP.author)]
    assert await titles(recommender_of([HELP], near), HELP) == ["Kelp"]


async def test_other_authors_and_first_volumes_come_first() -> None:
    near = [book("Gale (Winds, #2)", "Leo Fern"), KELP, book("Nori", KELP.author), WRACK]
    assert await titles(recommender_of([HELP], near), HELP, limit=4) == ["Kelp", "Wrack", near[0].title, "Nori"]


async def test_a_list_is_chosen_again_only_if_its_stock_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    fillers = Mock(wraps=shortlist.fillers)
    monkeypatch.setattr(shortlist, "fillers", fillers)
    own, sold_out = book("Calamity", "Kathryn Stockett"), set[str]()
    shop = recommender_of([HELP], [own, KELP, WRACK, DULSE], sold_out=sold_out)
    assert await titles(shop, HELP) == await titles(shop, HELP) == ["Calamity", "Kelp", "Wrack"]
    assert fillers.call_count == 1
    sold_out.add(KELP.key)
    assert await titles(shop, HELP) == ["Calamity", "Wrack", "Dulse"]
    sold_out.add(own.key)
    assert await titles(shop, HELP) == ["Wrack", "Dulse"]
    sold_out.clear()
    assert await titles(shop, HELP) == ["Calamity", "Kelp", "Wrack"]


async def test_a_generative_model_chooses_only_among_the_related_books() -> None:
    own = book("Calamity", "Kathryn Stockett")
    chooser = Mock(choose=AsyncMock(return_value=(own.book,)))
    shop = recommender_of([HELP, own], [KELP, WRACK, DULSE], chooser=chooser)
    assert await titles(shop, HELP) == ["Calamity", "Kelp", "Wrack"]
    assert chooser.choose.call_args.args[1] == [own.book]
