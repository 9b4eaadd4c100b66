"""The importer decides by values as well as by headings, and asks all its questions together."""

import pytest

from bookstore.shop.book_lists.questions import still_open
from bookstore.shop.book_lists.rows import UnclearListError
from tests.support.wording import Containing
from tests.unit.shop.book_lists.reading import asked, read, values

MARL, SEDGE = "9781999901011", "9781999901028"
SHOPIFY = "Handle,Title,Variant Price,Variant Inventory Qty"


@pytest.mark.parametrize("above", ["", "Code\n", "Scanned today\nISBN\n"])
@pytest.mark.parametrize("columns", [{}, {"isbn": "#1"}])
def test_the_first_scan_is_not_a_header(above: str, columns: dict[str, str]) -> None:
    found = read(above + SEDGE, MARL, MARL, columns=columns, defaults={"received": "1"})
    assert values(found, "isbn", "copies_added") == [(SEDGE, 1), (MARL, 2)]


@pytest.mark.parametrize("above", ["", "Stocktake\n\n"])
@pytest.mark.parametrize("separator", ";,\t")
def test_counts_without_a_header_lose_no_row(above: str, separator: str) -> None:
    text = f"{above}{SEDGE};4\n{MARL};2".replace(";", separator)
    assert asked(text) == {"copies": ["#2"]}
    for columns in ({"copies": "#2"}, {"isbn": "#1", "copies": "#2"}):
        assert values(read(text, columns=columns), "isbn", "copies") == [(SEDGE, 4), (MARL, 2)]


@pytest.mark.parametrize("damaged", ["9781999901029", "9.78E+12", f"see {SEDGE}"])
def test_a_damaged_isbn_in_the_first_row_is_a_problem_and_not_a_header(damaged: str) -> None:
    found = read(f"{damaged};4", f"{MARL};2", columns={"isbn": "#1", "copies": "#2"})
    assert ([each.row for each in found.problems], [each.row for each in found.rows]) == ([1], [2])


def test_a_row_with_a_price_is_not_a_header() -> None:
    found = read("Kelp,12.50", "Bees,8", columns={"title": "#1", "price": "#2"})
    assert values(found, "title", "price_cents") == [("Kelp", 1250), ("Bees", 800)]


def test_a_known_word_among_the_books_is_not_a_header() -> None:
    found = read(f"{MARL};Marl;Book", ";Kelp;Book", columns={"title": "#2"}, defaults={"received": "1"})
    assert values(found, "title") == [("Marl",), ("Kelp",)]


def test_a_header_without_a_known_word_is_reported() -> None:
    assert read("#REF!", MARL, defaults={"received": "1"}).notes == [Containing("Row 1", "header")]


def test_a_code_above_the_header_does_not_start_the_table() -> None:
    assert values(read("GLN;4012345000009", "Titel;Preis", "Kelp;9"), "title") == [("Kelp",)]


@pytest.mark.parametrize(
    ("stock", "count"), [("On hand", "Actual"), ("Stock", "Physical"), ("Bestand", "Gezählt"), ("Qty", "")]
)
@pytest.mark.parametrize(("more", "cell"), [("Title", "Marl"), ("Price", "9")])
def test_a_second_column_of_counts_is_a_question(stock: str, count: str, more: str, cell: str) -> None:
    lines = (f"ISBN;{stock};{count};{more}", f"{MARL};8;7;{cell}", f"{SEDGE};6;3;{cell}")
    assert asked(*lines) == {"copies": [stock, count or "#3"]}
    assert values(read(*lines, columns={"copies": count or "#3"}), "copies") == [(7,), (3,)]


def test_only_a_list_of_counts_asks_about_numbers_that_are_unlike_its_stock() -> None:
    assert asked("Title,Qty,Found", "Kelp,1,0", "Bees,9,1") == {"copies": ["Qty", "Found"]}
    assert values(read("Title,Qty,Weight,Edition,Price", "Kelp,1,350,1,9", "Bees,9,410,2,9"), "copies") == [(1,), (9,)]


def test_the_numbers_of_the_lines_are_not_counts() -> None:
    assert values(read("Pos,Title,Qty", "1,Kelp,1", "2,Bees,3"), "copies") == [(1,), (3,)]


def test_the_counts_of_two_shelves_are_added_up() -> None:
    found = read("ISBN,Location,Counted", f"{SEDGE},Window,1", f"{MARL},Window,2", f"{SEDGE},Shelf A,5")
    assert values(found, "isbn", "copies", "location") == [(SEDGE, 6, "Window, Shelf A"), (MARL, 2, "Window")]


@pytest.mark.parametrize(("heading", "second"), [("Counted", 5), ("Counted", 1), ("Qty", 5)])
def test_two_totals_for_one_place_are_both_refused(heading: str, second: int) -> None:
    found = read(f"ISBN,{heading}", f"{SEDGE},1", f"{SEDGE},{second}")
    assert not found.rows
    assert [(each.row, "add them up" in each.message) for each in found.problems] == [(2, True), (3, True)]


def test_a_column_of_quantities_may_have_words_for_some_books() -> None:
    found = read(
        "handleId,fieldType,name,sku,price,visible,inventory",
        "p1,Product,Reed Beds,R1,10.0,true,3",
        "p2,Product,Fen Light,F1,10.0,true,InStock",
        "p3,Product,Moss,M1,10.0,true,OutOfStock",
    )
    assert values(found, "copies") == [(3,), (None,), (0,)]


def test_a_flag_is_a_question_in_a_file_that_resembles_a_known_layout() -> None:
    lines = (
        "Handle,SKU,Name,Option 1 name,Option 1 value,Available for sale [Quay],Price [Quay],In stock [Quay]",
        "reed,10001,Reed Beds,,,Y,9.00,3",
        "fen,10002,Fen Light,,,N,9.00,2",
    )
    columns = {"copies": "In stock [Quay]", "price": "Price [Quay]", "status": "Available for sale [Quay]"}
    assert asked(*lines) == {field: [name] for field, name in columns.items()}
    found = read(*lines, columns=columns)
    assert values(found, "title", "for_sale") == [("Reed Beds", True), ("Fen Light", False)]


@pytest.mark.parametrize(
    ("text", "field"),
    [
        (f"{SHOPIFY},New price\nk,Kelp,9,3,8", "price"),
        (f"{SHOPIFY},Counted\nk,Kelp,9,3,2", "copies"),
        (f"{SHOPIFY},Found\nk,Kelp,9,3,2", "copies"),
        ("Delivery note\nseller-sku,item-name,quantity\nk,Kelp,3", "copies"),
    ],
)
def test_a_known_layout_switches_no_question_off(text: str, field: str) -> None:
    assert field in asked(text)


@pytest.mark.parametrize(
    "text",
    [
        f"{SHOPIFY},Price / Canada,Unit Price Base Measure,Continue selling when out of stock\nk,Kelp,9,3,12,1,deny",
        "Handle,Title,Option1 Value,HS Code,Committed (not editable),Unavailable,Available\nk,Kelp,A,490,1,1,3",
        "item-name,seller-sku,price,quantity,pending-quantity,Business Price,Quantity Price 1\nKelp,k,9,3,2,8,7",
        "Typ,Name,Veröffentlicht,Regulärer Preis,Bestand,Attribut 1 sichtbar\nsimple,Kelp,1,9,3,0",
    ],
)
def test_the_other_columns_of_a_known_layout_are_no_question(text: str) -> None:
    assert values(read(text), "copies") == [(3,)]


@pytest.mark.parametrize(
    ("text", "fields"),
    [
        ("Delivery note\nTitle,Qty,Unit price,Stage\nKelp,5,7,draft", {"copies", "price", "status"}),
        ("Title,Qty Ordered,Qty Shipped,Unit price\nKelp,6,5,7", {"copies", "price"}),
        ("Invoice\nTitle,Stock,Qty,Price\nKelp,6,5,7", {"copies", "price"}),
        ("Werk,Price,RRP,Qty (boxes)\nKelp,6,7,3", {"title", "price", "copies"}),
        ("Title,Price (USD),Web status,Stage\nKelp,6,off,draft", {"price", "status"}),
        ("Token,Item Name,Current Quantity A,Current Quantity B,Price,RRP\nT,Kelp,2,4,8,9", {"copies", "price"}),
    ],
)
def test_no_answer_opens_another_question(text: str, fields: set[str]) -> None:
    with pytest.raises(UnclearListError) as raised:
        read(text)
    questions = still_open(raised.value.guessed.questions)
    assert {each.field for each in questions} == fields
    first = {each.field: each.answers()[0] for each in questions}
    for question in questions:
        for answer in question.answers():
            answers = (first | {question.field: answer}).values()
            read(text, columns={field: name for each in answers for field, name in each.columns.items()})


def test_choosing_the_title_keeps_a_column_of_isbns() -> None:
    found = read(f"{MARL};Marl;14,00", columns={"title": "#2", "price": "#3"})
    assert values(found, "isbn", "title") == [(MARL, "Marl")]


def test_a_list_without_a_header_is_asked_for_its_prices() -> None:
    assert asked(f"Quay\t{MARL}\tMarl\t13.50\tAvailable") == {"price": ["#4"]}
