"""Suggestions recognise the editions of a work, and keep the books of a series apart."""

import pytest
from hypothesis import given, strategies as st

from suggestions.listings import Listing
from suggestions.people import people_of
from suggestions.works import Works
from utils.catalogue.volumes import volume_number_of
from utils.catalogue.works import names_of_work


def are_one_work(first: tuple[str, str], second: tuple[str, str]) -> bool:
    books = [Listing(str(number), str(number), *book) for number, book in enumerate((first, second))]
    one_way, other_way = (Works([book]).edition_of(other) is not None for book, other in (books, books[::-1]))
    assert one_way == other_way
    return one_way


@pytest.mark.parametrize(
    ("title", "other"),
    [
        ("The Handmaid's Tale : A Novel", "The Handmaid’s Tale"),
        ("Xenocide (Ender Wiggins Saga (Paperback))", "Xenocide (The Enders Series, Volume 3)"),
        ("The Salt Road (Heron Classics", "SALT ROAD, THE [Large Print]"),
        ("The Salt Road - Large Print Edition", "The Salt Road Large Print"),
        ("The Illustrated Salt Road", "Ada Marsh's The Salt Road"),
        ("The Salt Road and Other Stories", "The Salt Road: Ada Marsh"),
        ("The Salt Road: How Seven Towns Lost Their Harbours", "The Salt Road: A History"),
        ("The Salt Road; or, The Pedlar's Return", "The Salt Road, a novel"),
        ("The Salt Road (Tides, Book 1)", "The Salt Road (The Chronicles of the Tides, Book 2)"),
        ("The Salt Road : Book Two of 'Tides'", "The Salt Road"),
        ("The Salt Road: Women of Tides", "The Salt Road (Women of Tides)"),
        ("Tides: The Salt Road", "The Salt Road"),
        ("Tides, Vol. 2: The Salt Road", "Tides, Volume II"),
        ("Seven Harbours", "7 Harbours"),
        ("Tides 2", "Tides, Band 2"),
        ("Tides 02. The Salt Road", "Tides T2"),
        ("Clinical Medicine, 9e", "Clinical Medicine, 8e"),
        ("Clinical Medicine, Eleventh Edition", "Clinical Medicine Tenth Edition"),
        ("Innere Medizin, 8. Auflage", "Innere Medizin: 7., überarbeitete Auflage"),
        ("Droit civil - 12e édition", "Droit civil 11e éd."),
        ("Droit civil 15ed", "Droit civil 14 ed."),
        ("Der Prozess. Roman", "Prozess, Der"),
        ("El principito", "Principito, El"),
        ("Derecho civil (3.ª edición)", "Derecho civil. 2ª ed."),
        ("Thin Air: An Account of the Mt. Kelp Disaster", "Thin Air: An Account of the Mount Kelp Disaster"),
    ],
)
def test_editions_of_a_work_are_recognised(title: str, other: str) -> None:
    assert are_one_work((title, "Ada Marsh"), (other, "Ada Marsh"))


@pytest.mark.parametrize(
    ("title", "other"),
    [
        ("Tides, Vol. 1", "Tides, Vol. 2"),
        ("Tides: An Uncommon Dialogue (Book 1)", "Tides: An Uncommon Dialogue (Book 2)"),
        ("Tides (Tides Graphic Novels #1)", "Tides (Tides Graphic Novels #2)"),
        ("Tides 1", "Tides 2"),
        ("Frieren - Nach dem Ende der Reise Bd.1", "Frieren - Nach dem Ende der Reise Bd.2"),
        ("Tides: A Journey Through Seven Harbour Towns", "Tides: A Journey Through Nine Mountain Villages"),
        ("Kaiju No. 8 - Band 6", "Kaiju No. 8 - Band 7"),
        ("Gezeiten. Das Salz", "Gezeiten. Der Hafen"),
        ("Mrs. Kelp and the Seven Harbour Towns", "Mrs. Kelp"),
        ("Area 51: The Reply", "Area 51: The Mission"),
        ("Henry IV, Part One", "Henry IV, Part Two"),
        ("Magician: Apprentice (Riftwar Saga)", "Magician: Master (Riftwar Saga)"),
        ("Tides: The Salt Road", "Tides"),
        ("Tides: The Salt Road: A Novel", "Tides: The Last Harbour: A Novel"),
        ("Sarah: Women of Tides", "Ruth: Women of Tides"),
        ("The Salt Road (Tides, Book 1)", "The Last Harbour (Tides, Book 2)"),
        ("The Salt Road", "The Salt Road Home"),
        ("Learning C", "Learning C++"),
        ("(Untitled)", "(Unfinished)"),
        ("?", "!"),
        ("Война и мир", "Анна Каренина"),
    ],
)
def test_other_works_by_the_same_author_stay_apart(title: str, other: str) -> None:
    assert not are_one_work((title, "Ada Marsh"), (other, "Ada Marsh"))


@pytest.mark.parametrize(
    ("author", "other", "is_one_work"),
    [
        ("Fyodor Dostoevsky", "Fjodor M. Dostojewski", True),
        ("Leo Tolstoy", "Tolstoi, Lev", True),
        ("Ursula K. Le Guin", "URSULA LEGUIN", True),
        ("J. D. Salinger", "Salinger", True),
        ("George Bernard Shaw", "Bernard Shaw", True),
        ("Herbert Frank", "Frank Herbert", True),
        ("Terry Pratchett and Neil Gaiman", "Neil Gaiman", True),
        ("Ada Marsh", "", True),
        ("Ada Marsh", "Ada Finch", False),
    ],
)
def test_the_spelling_of_the_author_does_not_matter(author: str, other: str, is_one_work: bool) -> None:
    assert are_one_work(("Collected Works", author), ("Collected Works", other)) == is_one_work


@pytest.mark.parametrize(
    ("author", "other", "is_same"),
    [
        ("J.R.R. TOLKIEN", "Tolkien, J. R. R.", True),
        ("Jeff Deaver", "Jeffery Deaver", True),
        ("Dr. Seuss", "Seuss", True),
        ("Kurt Vonnegut, Jr.", "Kurt Vonnegut (Author)", True),
        ("Ursula K. Le Guin", "Ursula LeGuin", True),
        ("Gabriel García Márquez", "Gabriel Garcia Marquez", True),
        ("Spencer Johnson, M.D.", "Spencer Johnson", True),
        ("Spencer Johnson M.D.", "Sarah Brown M.D.", False),
        ("Johnson, M. D.", "Mary Johnson", True),
        ("Jane Heller", "Joseph Heller", False),
        ("Jean-Paul Dubois", "Jean-Louis Dubois", False),
        ("Hans-J. Schmidt", "Hans-Christian Schmidt", False),
        ("Hans-J. Schmidt", "Schmidt, Hans-Joachim", True),
        ("Dan Brown", "Sandra Brown", False),
    ],
)
def test_namesakes_are_different_authors(author: str, other: str, is_same: bool) -> None:
    [person], [other_person] = people_of(author), people_of(other)
    assert person.is_same(other_person) == is_same


@pytest.mark.parametrize(
    "author", ["", "Various", "Anonymous", "N/A", "-", "Collectif", "Ouvrage collectif", "Anonym", "VV.AA.", "AA. VV."]
)
def test_an_unknown_author_is_nobody(author: str) -> None:
    assert people_of(author) == ()


@pytest.mark.parametrize(
    ("title", "number"),
    [
        ("The Salt Road (Book 4)", 4),
        ("The Salt Road (Tides #11)", 11),
        ("The Salt Road (Tides, Bk. 2.)", 2),
        ("The Salt Road (Tides, 3)", 3),
        ("The Salt Road : Volume IV in the Tides Saga", 4),
        ("The Salt Road: Book Seven of Tides", 7),
        ("Gezeiten, Band 2", 2),
        ("Marées T07", 7),
        ("Mareas nº 03/12", 3),
        ("Kaiju No. 8 - Band 6", 6),
        ("The Salt Road (Tides, #4; Harbours, #1)", 4),
        ("The No. 1 Ladies' Detective Agency", 0),
        ("The Salt Road (3rd Series)", 0),
        ("Innere Medizin, 8. Auflage", 0),
        ("Les Marées Tome II Le Sel", 2),
        ("Le Sel (Folio, 940)", 0),
        ("Book C", 0),
        ("N°7 L'île noire - Tintin", 7),
        ("1984", 0),
        ("7 Habits", 0),
        ("20,000 Leagues Under the Sea", 0),
        ("11/22/63", 0),
    ],
)
def test_a_volume_s_number_is_read_from_the_title(title: str, number: int) -> None:
    assert volume_number_of(title) == number


def test_imports_still_keep_such_editions_apart() -> None:
    titles = "The Handmaid's Tale : A Novel", "The Handmaid's Tale"
    first, second = (set(names_of_work(title, "Margaret Atwood", "")) for title in titles)
    assert first.isdisjoint(second)


PIECES = st.sampled_from([*"()[]:;,.#-' ", "Book ", "Vol. ", "2", "²", "٣", "IV", " of ", "A Novel", "Ada", " and "])
TEXTS = st.lists(PIECES | st.text(max_size=2), max_size=12).map("".join)


@given(TEXTS, TEXTS)
def test_any_book_is_an_edition_of_itself(title: str, author: str) -> None:
    book = f"{title}.", author
    assert are_one_work(book, book)
    assert volume_number_of(book[0]) >= 0
