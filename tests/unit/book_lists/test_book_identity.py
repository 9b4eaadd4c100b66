"""Volumes, subtitles and ISBNs tell books apart, whatever the headings and the separator."""

import io

import pytest

from bookstore.book_lists.questions import still_open
from bookstore.book_lists.rows import BookRows, UnclearListError
from bookstore.shop.books.comparison import Comparison
from bookstore.shop.books.imports import read_list
from tests.unit.book_lists.reading import values

KELP, KELP_10, KELP_EBOOK = "9780141441146", "0141441143", "9781999900113"
SALT, SALT_EBOOK = "9780140444308", "9780060853983"


def read(*lines: str, **options) -> BookRows:
    return read_list(io.BytesIO("\n".join(lines).encode()), **options)


def unclear(*lines: str) -> BookRows:
    with pytest.raises(UnclearListError) as raised:
        read(*lines)
    return raised.value.guessed


def new_books(found: BookRows) -> list[tuple[str, int]]:
    compared = Comparison(found.rows, [])
    assert not found.problems
    assert not compared.problems
    return [(change.after.title, change.after.copies) for change in compared.changes]


@pytest.mark.parametrize(
    ("heading", "marker"),
    [("Volume", "Vol."), ("Vol. no.", "Vol."), ("Tome", "Tome"), ("N° tome", "Tome"), ("Bd.", "Band")],
)
def test_each_volume_is_a_book(heading: str, marker: str) -> None:
    expected = [(f"Tides, {marker} {number}", 1) for number in (1, 2, 3)]
    rows = [f"Tides,Ann Reed,{number},9" for number in (1, 2, 3)]
    assert new_books(read(f"Title,Author,{heading},Price", *rows, defaults={"copies": "1"})) == expected
    assert new_books(read(f"Title,Author,{heading},Price,Qty", *(f"{row},1" for row in rows))) == expected


@pytest.mark.parametrize(
    ("cells", "title"),
    [
        ("Tides;02;", "Tides, Vol. 2"),
        ("Tides;IV;", "Tides, Vol. IV"),
        ("Tides;1-3;", "Tides, Vol. 1-3"),
        ("Tides;Book 2;", "Tides, Book 2"),
        ("Tides;0;-", "Tides"),
        ("Tides, Vol. 2;2;", "Tides, Vol. 2"),
        ("Tides 12;2;", "Tides 12, Vol. 2"),
        ("Tides;2;North", "Tides, Vol. 2: North"),
        ("Tides: North;;north", "Tides: North"),
        ("Northern Tides;;North", "Northern Tides: North"),
        ("Why Salt?;;An Answer", "Why Salt? An Answer"),
    ],
)
def test_a_title_has_its_volume_and_its_subtitle_once(cells: str, title: str) -> None:
    assert values(read("Title;Volume;Subtitle;Price", f"{cells};9"), "title") == [(title,)]


@pytest.mark.parametrize(("heading", "value"), [("Band", "A"), ("Volume", "0.0012"), ("Volume (cm3)", "450")])
def test_another_kind_of_volume_is_an_unknown_column(heading: str, value: str) -> None:
    assert [column.name for column in unclear(f"Title,Price,{heading}", f"Kelp,9,{value}").open_columns()] == [heading]


@pytest.mark.parametrize(
    ("headings", "columns"), [("Title,Subtitle", {}), ("Titre,Sous-titre", {}), ("Obra,Subtítulo", {"title": "Obra"})]
)
def test_each_subtitle_is_a_book(headings: str, columns: dict[str, str]) -> None:
    found = read(f"{headings},Price,Qty", "Knots,For sailors,9,1", "Knots,For climbers,8,2", columns=columns)
    assert new_books(found) == [("Knots: For sailors", 1), ("Knots: For climbers", 2)]


@pytest.mark.parametrize("title", ["Knots", "Why Knots?", "Knots!"])
def test_a_book_that_was_imported_without_its_subtitle_is_found_by_its_isbn(title: str) -> None:
    lines = ("Title,Subtitle,ISBN,Price,Qty", f"{title},A guide for sailors,{KELP},9,1")
    (added,) = Comparison(read(*lines, columns={"subtitle": ""}).rows, []).changes
    compared = Comparison(read(*lines).rows, [added.after])
    assert not compared.problems
    assert all(change.before for change in compared.changes)


def test_the_owner_can_leave_out_the_subtitles() -> None:
    found = read("Title,Subtitle,Price", "Knots,For sailors,9", columns={"subtitle": ""})
    assert values(found, "title") == [("Knots",)]


def test_a_subtitle_is_not_taken_for_the_title() -> None:
    assert [each.field for each in still_open(unclear("Obra,Subtitle,Price", "Knots,For sailors,9").questions)] == [
        "title"
    ]


@pytest.mark.parametrize("is_strict", [True, False])
@pytest.mark.parametrize("heading", ["N° ISBN", "Référence", ""])
def test_a_column_of_isbns_is_recognised_by_its_values(heading: str, is_strict: bool) -> None:
    found = read(f"Titre;{heading};Prix", f"Kelp;{KELP_10};9", "Dulse;;7", f"Salt;{SALT};8", is_strict=is_strict)
    assert values(found, "isbn") == [(KELP,), ("",), (SALT,)]


@pytest.mark.parametrize(
    "lines",
    [
        ("Title,ISBN,E-book", f"Kelp,,{KELP_EBOOK}", f"Salt,,{SALT_EBOOK}"),
        ("Title,Price,See also", f"Kelp,9,{SALT}", "Dulse,7,", "Wrack,8,"),
        ("Title,Price,Account", f"Kelp,9,{KELP_10}", f"Dulse,7,{KELP_10}", f"Wrack,8,{KELP_10}"),
    ],
    ids=["beside a column for ISBNs", "in few rows", "always the same"],
)
def test_isbns_that_may_be_of_other_books_are_a_question(lines: tuple[str, ...]) -> None:
    (question,) = still_open(unclear(*lines).questions)
    taken, declined = (read(*lines, choices=answer).rows[0].isbn for answer in question.answers())
    assert taken
    assert not declined


@pytest.mark.parametrize("headings", ["ISBN (print),ISBN (e-book)", "ISBN,EAN", "Paper,Digital"])
def test_columns_with_different_isbns_are_one_question(headings: str) -> None:
    lines = (f"Title,{headings},Price", f"Kelp,{KELP},{KELP_EBOOK},9", f"Salt,{SALT},{SALT_EBOOK},8")
    guessed = unclear(*lines)
    (question,) = still_open(guessed.questions)
    assert not guessed.open_columns()
    answered = [values(read(*lines, choices=answer), "isbn") for answer in question.answers()]
    assert answered == [[(KELP,), (SALT,)], [(KELP_EBOOK,), (SALT_EBOOK,)], [("",), ("",)]]


def test_a_single_row_with_different_isbns_is_rejected() -> None:
    found = read("Title,ISBN,EAN", f"Kelp,{KELP_10},{KELP}", f"Salt,{SALT},{SALT_EBOOK}")
    assert [row.isbn for row in found.rows] == [KELP]
    assert "different books" in found.problems[0].message


@pytest.mark.parametrize("separator", ["#", "~", "^", ":", "§", "\x1f"])
def test_any_sign_between_known_headings_is_the_separator(separator: str) -> None:
    lines = ("Our books", "Title#Author#Price#Qty", "Kelp, Salt#Reed, Ann#9,50#2")
    found = read(*(line.replace("#", separator) for line in lines))
    assert values(found, "title", "author", "price_cents", "copies") == [("Kelp, Salt", "Reed, Ann", 950, 2)]


def test_a_line_above_the_header_does_not_change_the_separator() -> None:
    found = read("Title / Author / Price", "", "Title,Price", "Kelp,9")
    assert values(found, "title", "price_cents") == [("Kelp", 900)]


@pytest.mark.parametrize("text", ["Kelp#Ann Reed#9#2", "Title Author Price\nKelp Reed 9"])
def test_a_list_that_cannot_be_split_names_the_separator(text: str) -> None:
    with pytest.raises(UnclearListError, match="separator"):
        read(text)
