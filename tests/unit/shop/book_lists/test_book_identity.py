"""Volumes, subtitles and ISBNs tell books apart, whatever the headings and the separator."""

import io

import pytest

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.questions import still_open
from bookstore.shop.book_lists.rows import BookRow, BookRows, UnclearListError
from bookstore.shop.books.comparison import Comparison
from bookstore.shop.books.imports import read_list
from bookstore.shop.shop_book import ShopBook
from tests.support.wording import Containing
from tests.unit.shop.book_lists.reading import values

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
        ("Tides;2.0;", "Tides, Vol. 2"),
        ("Tides;10,0;", "Tides, Vol. 10"),
        ("Tides;2.5;", "Tides, Vol. 2.5"),
        ("Tides;0.0;", "Tides"),
        ("Tides;Tome 0;", "Tides, Tome 0"),
        ("Tides, Vol. 2;2.0;", "Tides, Vol. 2"),
        ("Tides IV;IV;", "Tides IV"),
        ("Tides 2;Tome 2;", "Tides 2"),
        ("7 Habits;7;", "7 Habits, Vol. 7"),
        ("Tides: North (Paperback);;North", "Tides: North (Paperback)"),
        ("Tides: Roman | Der Bestseller;;Roman", "Tides: Roman | Der Bestseller"),
        ("Tides—North;;North", "Tides—North"),
        ("Tides A Brief History;;A Brief History", "Tides A Brief History"),
        ("Tides: North;2;North", "Tides: North, Vol. 2"),
        ("Poems and Letters;;Letters", "Poems and Letters: Letters"),
    ],
)
def test_a_title_has_its_volume_and_its_subtitle_once(cells: str, title: str) -> None:
    assert values(read("Title;Volume;Subtitle;Price", f"{cells};9"), "title") == [(title,)]


def test_a_title_with_thousands_of_punctuation_marks_does_not_stall_the_import() -> None:
    [(title,)] = values(read("Title;Subtitle;Price", f"{'a b: ' * 5_000};b a;9"), "title")
    assert title.startswith("a b: a b: ")


@pytest.mark.parametrize(("heading", "value"), [("Band", "A"), ("Volume", "0.0012"), ("Volume (cm3)", "450")])
def test_another_kind_of_volume_is_an_unknown_column(heading: str, value: str) -> None:
    assert [column.name for column in unclear(f"Title,Price,{heading}", f"Kelp,9,{value}").open_columns()] == [heading]


@pytest.mark.parametrize(
    ("headings", "columns"), [("Title,Subtitle", {}), ("Titre,Sous-titre", {}), ("Obra,Subtítulo", {"title": "Obra"})]
)
def test_each_subtitle_is_a_book(headings: str, columns: dict[str, str]) -> None:
    found = read(f"{headings},Price,Qty", "Knots,For sailors,9,1", "Knots,For climbers,8,2", columns=columns)
    assert new_books(found) == [("Knots: For sailors", 1), ("Knots: For climbers", 2)]


def listed(title: str, *parts: str, isbn: str = "") -> BookRows:
    """Each part is a volume and a subtitle, with a semicolon between them."""
    rows = (f"{title};{part};{isbn};9;1" for part in parts)
    return read("Title;Volume;Subtitle;ISBN;Price;Copies", *rows, columns={"volume": "Volume"})


@pytest.mark.parametrize(
    ("title", "parts"),
    [
        ("Poems and Letters", (";Poems", ";Letters", ";")),
        ("Poems, Letters", (";Poems", ";Letters")),
        ("Poems and Letters", ("Poems;", "Letters;")),
        ("Year 1, Term 2", ("1;", "2;")),
        ("Tides 2", ("Book 2;", "Workbook 2;")),
        ("Tides", ("2.5;", "25;", "1-3;", "13;")),
    ],
)
def test_rows_that_differ_only_in_a_part_of_the_title_are_different_books(title: str, parts: tuple[str, ...]) -> None:
    assert [copies for _, copies in new_books(listed(title, *parts))] == [1] * len(parts)


@pytest.mark.parametrize("parts", [("0;", ";"), (f";{'long ' * 50}one", f";{'long ' * 50}two")])
def test_rows_whose_titles_lose_their_difference_are_not_added_up(parts: tuple[str, ...]) -> None:
    compared = Comparison(listed("Tides", *parts).rows, [])
    assert [change.after.copies for change in compared.changes] == [1]
    assert list(map(str, compared.problems)) == [Containing("row 3", "same book", "SKU")]


def stocked(*titles: str, isbn: str = "") -> list[ShopBook]:
    rows = [BookRow(2, title, isbn=isbn, price_cents=900, copies=1) for title in titles]
    return [change.after for change in Comparison(rows, []).changes]


@pytest.mark.parametrize("isbn", ["", KELP])
@pytest.mark.parametrize(
    ("title", "part", "former"),
    [
        ("Tides", "2.0;", "Tides, Vol. 2.0"),
        ("Tides", "0.0;North", "Tides, Vol. 0.0: North"),
        ("Tides", "Tome 0;", "Tides"),
        ("Tides 2", "2.0;", "Tides 2, Vol. 2.0"),
        ("7 Habits", "7;", "7 Habits"),
        ("Poems and Letters", ";Poems", "Poems and Letters"),
    ],
)
def test_a_book_is_found_under_the_title_that_release_2_0_gave_it(
    title: str, part: str, former: str, isbn: str
) -> None:
    compared = Comparison(listed(title, part, isbn=isbn).rows, stocked(former, isbn=isbn))
    assert (compared.changes, compared.problems, compared.unchanged) == ([], [], 1)


@pytest.mark.parametrize(
    ("title", "parts", "former", "added"),
    [
        ("Poems and Letters", (";Poems", ";Letters"), "Poems and Letters", "Poems and Letters: Letters"),
        ("Poems and Letters", (";Poems", ";"), "Poems and Letters", "Poems and Letters: Poems"),
        ("Tides", ("20.0;", "2.0;"), "Tides, Vol. 2.0", "Tides, Vol. 20"),
    ],
)
def test_a_book_of_release_2_0_goes_to_one_row(title: str, parts: tuple[str, ...], former: str, added: str) -> None:
    rows, books = listed(title, *parts).rows, stocked(former)
    compared = Comparison(rows, books)
    assert not compared.problems
    assert [(change.before, change.after.title) for change in compared.changes] == [(None, added)]
    again = Comparison(rows[::-1], [*books, compared.changes[0].after])
    assert (again.changes, again.problems) == ([], [])


def test_a_row_without_the_series_is_found_by_its_isbn() -> None:
    compared = Comparison(listed("Workbook", ";", isbn=KELP).rows, stocked("Tidal Physics: Workbook", isbn=KELP))
    assert (compared.changes, compared.problems, compared.unchanged) == ([], [], 1)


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
@pytest.mark.parametrize(
    "heading",
    [
        "N° ISBN", "Référence", "", "Code EAN13", "Product code", "ISBN (10 digits)", "ISBNs", "ISBN/ISSN",
        "ISBN (no hyphens)", "Bestell-Nr.", "Kod EAN",
    ],
)  # fmt: skip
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


@pytest.mark.parametrize("is_strict", [True, False])
@pytest.mark.parametrize(
    "heading",
    ["Replaced by", "Ersetzt durch", "Original ISBN", "ISBN of the e-book", "ISBN (replacement)", "EAN (set)"],
)
def test_isbns_are_a_question_unless_the_heading_names_the_books_own_number(heading: str, is_strict: bool) -> None:
    lines = (f"Title,Author,Price,Qty,{heading}", f"Kelp,Ann Reed,9,1,{KELP}", f"Salt,Ann Reed,8,1,{SALT}")
    with pytest.raises(UnclearListError) as raised:
        read(*lines, is_strict=is_strict)
    (question,) = still_open(raised.value.guessed.questions)
    assert [read(*lines, choices=answer).rows[0].isbn for answer in question.answers()] == [KELP, ""]


def test_isbns_under_an_unknown_heading_are_a_question_even_if_nothing_else_names_the_books() -> None:
    assert [each.field for each in still_open(unclear("Replaced by,Qty", f"{KELP},1").questions)] == ["isbn"]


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


@pytest.mark.parametrize("text", ["Kelp#Ann Reed#9#2", "Kelp#Reed, Ann#9,50#2", "Title Author Price\nKelp Reed 9"])
def test_a_list_that_cannot_be_split_names_the_separator(text: str) -> None:
    with pytest.raises(UnclearListError, match="separator"):
        read(text)


@pytest.mark.parametrize("separator", ["#", "~", "^", ":", "\x1f"])
@pytest.mark.parametrize(
    "line", ['"N1"#"Oak"#"Ann Roe"#9.00', '"N1"#"Oak"#"Roe, Ann; ""Al"""#9,00', 'N1#Oak#"Roe, Ann"#9,00']
)
def test_a_sign_beside_quoted_cells_is_the_separator(line: str, separator: str) -> None:
    found = read(line.replace("#", separator), columns={"sku": "#1", "title": "#2", "author": "#3", "price": "#4"})
    assert values(found, "sku", "title", "price_cents") == [("N1", "Oak", 900)]


@pytest.mark.parametrize("text", ['"N1" "Oak" 9.00', '"N1"->"Oak"->9.00'])
def test_quoted_cells_that_cannot_be_split_name_the_separator(text: str) -> None:
    with pytest.raises(InvalidInputError, match="separator"):
        read(text)
