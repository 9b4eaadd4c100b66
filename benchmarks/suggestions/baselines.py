"""Simple ways to suggest books. They know each book's work, so they never suggest a duplicate."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import chain
from random import Random

from benchmarks.suggestions.readers import SUGGESTIONS, Lists
from suggestions.people import Person, people_of


def baselines(
    tried: Collection[str], author_of: Mapping[str, str], work_of: Mapping[str, str], sold: Sequence[Sequence[str]]
) -> dict[str, Lists]:
    """Returns each baseline's lists for the books in `tried`, after the sale of the baskets in `sold`."""
    dice = Random(0)
    books = list(author_of)
    orders = Counter(work_of[book] for basket in sold for book in basket)
    by_sales = sorted(dice.sample(books, len(books)), key=lambda book: -orders[work_of[book]])
    by_author: dict[str, list[str]] = defaultdict(list)
    for book in by_sales:
        for person in people_of(author_of[book]):
            by_author[person.key].append(book)

    def first_works(basket: str, candidates: Iterable[str]) -> list[str]:
        found = {work_of[basket]: basket}
        for book in candidates:
            found.setdefault(work_of[book], book)
            if len(found) > SUGGESTIONS:
                break
        return list(found.values())[1:]

    def by_same_author(people: Iterable[Person]) -> Iterable[str]:
        return chain(*(by_author[person.key] for person in people), by_sales)

    lists: dict[str, Lists] = {
        "random": {book: first_works(book, dice.sample(books, len(books))) for book in tried},
        "same author": {book: first_works(book, by_same_author(people_of(author_of[book]))) for book in tried},
    }
    if sold:
        lists["best sellers"] = {book: first_works(book, by_sales) for book in tried}
    return lists
