"""A book's subjects tell whether it is for children."""

import pytest

from utils.catalogue.audience import is_for_children


def marks(subject: str) -> bool:
    return is_for_children(("Fantasy", subject))


@pytest.mark.parametrize(
    "subject",
    [
        "Juvenile Fiction", "JUVENILE NONFICTION / Animals / Dogs", "Dogs -- Juvenile literature.", "JUV037000",
        "children", "Children’s stories", "Childrens Books", "Children's / Teenage fiction: Fantasy", "Kids 5-8",
        "Picture Books", "Middle grade", "Kinderbuch", "Bilderbücher", "Littérature jeunesse", "Literatura infantil",
        "Ages 5-8", "3-5 years", "Early Readers", "Books > Children > Animals", "Children & Young Adult",
        "Pappbilderbuch", "Kinderbuch ab 6", "Kinder- und Jugendbücher", "Startseite/Bücher/Kinder", "ab 3 Jahren",
        "Enfants", "Albums jeunesse", "Livres pour enfants", "Romans dès 9 ans", "Premières lectures", "Tout-petits",
        "Infantil y juvenil", "Libros para niños", "De 3 a 5 años", "A partir de 7 años", "Romans 8-12 ans",
        "Livres d'enfants", "Bandes dessinées jeunesse", "Prelectores", "Young Readers", "Picture storybooks",
        "Picture story books", "Children's picture storybooks", "Bedtime stories", "Nursery rhymes", "Imagiers",
    ],
)  # fmt: skip
def test_these_subjects_mark_a_book_for_children(subject: str) -> None:
    assert marks(subject)


@pytest.mark.parametrize(
    "subject",
    [
        "Fiction", "Young Adult Fiction", "Juvenile delinquency", "Children of the rich", "Children's rights",
        "Children -- Nutrition", "Child psychology", "Children's literature -- History and criticism",
        "Kindererziehung", "Psicología infantil", "Ages 14+", "Erotik ab 18", "Geschichte ab 1945", "Jugendbücher",
        "PSYCHOLOGY / Developmental / Children", "Kinderheilkunde", "Droits des enfants", "Guerre de 30 ans",
        "Middle Ages", "Novela juvenil", "Bücher ab 5 Euro",
        "Short stories", "Motion pictures", "Erotic bedtime stories",
    ],
)  # fmt: skip
def test_books_about_children_or_for_teenagers_are_not_for_children(subject: str) -> None:
    assert not marks(subject)
