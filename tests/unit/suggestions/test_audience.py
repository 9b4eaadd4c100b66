"""A book's subjects tell whether it is for children."""

import pytest

from suggestions.audience import is_for_children
from suggestions.listings import Listing


def marks(subject: str) -> bool:
    return is_for_children(Listing("key", "id", "Title", "Author", subjects=("Fantasy", subject)))


@pytest.mark.parametrize(
    "subject",
    [
        "Juvenile Fiction", "JUVENILE NONFICTION / Animals / Dogs", "Dogs -- Juvenile literature.", "JUV037000",
        "children", "Children’s stories", "Childrens Books", "Children's / Teenage fiction: Fantasy", "Kids 5-8",
        "Picture Books", "Middle grade", "Kinderbuch", "Bilderbücher", "Littérature jeunesse", "Literatura infantil",
    ],
)  # fmt: skip
def test_these_subjects_mark_a_book_for_children(subject: str) -> None:
    assert marks(subject)


@pytest.mark.parametrize(
    "subject",
    [
        "Fiction", "Young Adult Fiction", "Juvenile delinquency", "Children of the rich", "Children's rights",
        "Children -- Nutrition", "Child psychology", "Children's literature -- History and criticism",
        "Kindererziehung", "Psicología infantil",
    ],
)  # fmt: skip
def test_books_about_children_or_for_teenagers_are_not_for_children(subject: str) -> None:
    assert not marks(subject)
