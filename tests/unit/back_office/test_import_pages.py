"""Tests the upload of a book list, its preview and its progress."""

import asyncio
import io
import re
import threading
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from openpyxl import Workbook

from bookstore.back_office.pages import imports
from bookstore.shop import storage
from bookstore.shop.books import catalogue
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.back_office.stocking import add, hold, latest, stop_queue
from tests.support.bookstore.local_database import lose_response, no_fault
from tests.support.bookstore.onix_feed import onix_feed
from tests.support.speed import PATIENCE
from tests.support.wording import Containing

TIMEOUT_S = 30 * PATIENCE
LIST = "Title,Price,Copies\nKelp,5,1\nDulse,6,2\n"


@pytest.fixture(autouse=True)
def _wait_for_each_step(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(imports, "_WAIT_S", TIMEOUT_S)
    monkeypatch.setattr(storage, "_BATCH_BOOKS", 1)


def upload(office: LocalOffice, content: str | bytes = LIST, name: str = "list.csv") -> Page:
    file = io.BytesIO(content.encode() if isinstance(content, str) else content)
    return office.submit(office.get("/office/imports"), "Upload and preview", file=(file, name))


def inventory(office: LocalOffice) -> dict[str, tuple[int, int]]:
    return {book.title: (book.price_cents, book.copies) for book in catalogue.list_books(office.shop)}


def answer(office: LocalOffice, page: Page, *labels: str, button: str = "Preview the changes", **typed: str) -> Page:
    """Ticks the answers whose labels start with these texts."""
    for label in labels:
        ((name, value),) = re.findall(rf'name="(answer_\w+)" value="(\d+)"[^>]*>\s*<span>{re.escape(label)}', page.html)
        typed[name] = value
    return office.submit(page, button, **typed)


def test_unclear_columns_are_corrected_in_the_preview(office: LocalOffice) -> None:
    page = upload(office, "Stock list\nTitle;Price;RRP\n<b>Kelp;5;7\n")
    assert page.text == Containing("“Price” and “RRP”", "price")
    assert "<b>" not in page.html
    page = answer(office, page, "Sell at the prices in “RRP”", default_copies="3")
    assert [page.value(f"column_{number}") for number in range(3)] == ["title", "none", "price"]
    assert ("€7.00, 3 copies" in page.text, inventory(office)) == (True, {})
    assert "Import finished 1 new, 0 changed" in office.submit(page, "Import 1 change").text
    assert list(inventory(office).values()) == [(700, 3)]
    assert office.activity() == [Containing("import", "“list.csv”", "1 new, 0 changed, 0 unchanged")]


def test_a_guessed_encoding_is_confirmed_or_replaced(office: LocalOffice) -> None:
    page = upload(office, "Title,Price,Copies\nLes Misérables,9,1\n".encode("cp1252"))
    assert "Misérables" in office.post(f"{page.path}/apply").text
    assert inventory(office) == {}
    page = answer(office, page, "Keep this spelling")
    assert page.value("encoding") == "cp1252"
    assert "Les Misérables" in page.text.partition("Changes")[2]
    office.submit(office.submit(page, "Update preview", encoding="cp1251"), "Import 1 change")
    assert set(inventory(office)) == {"Les Misйrables"}


def test_the_result_says_if_the_answers_are_not_remembered(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bookstore.shop.books.imports._MEMORY_LENGTH_MAX", 10)
    page = office.submit(upload(office, "Title,Price,Copies,Vitrine\nKelp,5,1,cave"), "Ignore the rest and preview")
    assert "too long to be remembered" in office.submit(page, "Import 1 change").text


def test_unknown_columns_are_explained_once_for_a_header_row(office: LocalOffice) -> None:
    header = "Title,Price,Copies,Stage,Kind,Bought\n"
    page = upload(office, f"{header}Kelp,5,1,live,<b>worn,2026-01-03\nDulse,6,2,draft,mint,2026-01-04")
    assert ("live · draft" in page.text, "<b>worn · mint" in page.text, "<b>" in page.html) == (True, True, False)
    assert "What do these columns mean?" in office.post(f"{page.path}/apply").text
    page = answer(office, page, column_3="values", value_3_1="not for sale")
    page = office.submit(page, "Ignore the rest and preview", column_4="values", value_4_0="used")
    office.submit(page, "Import 1 change")
    assert [(book.title, book.details.condition) for book in catalogue.list_books(office.shop)] == [("Kelp", "Used")]

    page = upload(office, f"{header}Nori,5,1,live,mint,2026-02-03\nWrack,6,2,draft,mint,2026-02-04")
    assert page.text == Containing("1 new, 0 changed, 0 unchanged", "earlier answers")
    page = office.submit(page, "Forget my answers")
    page = answer(office, page, column_3="none")
    assert [page.value(f"column_{number}") for number in (3, 4, 5)] == ["none", "", ""]

    page = upload(office, f"{header}Nori,5,1,lent,mint,2026-03-03\nWrack,6,2,live,mint,2026-03-04")
    page = answer(office, page)
    assert "New since your last answer: lent" in page.text
    office.submit(answer(office, page, value_3_0="not for sale"), "Import 1 change")
    assert set(inventory(office)) == {"Kelp", "Wrack"}


def test_an_unknown_column_can_replace_the_quantities(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Kelp", price="5", copies="8")
    page = upload(office, "Titel;Preis;Bestand;Gezählt\nKelp;5;8;3")
    office.submit(answer(office, page, column_3="on-hand"), "Import 1 change")
    assert (inventory(office), latest(office)[0]) == ({"Kelp": (500, 3)}, "count")


def test_new_books_without_a_column_of_titles_are_a_question(office: LocalOffice) -> None:
    page = upload(office, "Nombre;Precio;Stock;SKU\nEl faro viejo;14,00;2;G1")
    assert "Which column has the titles?" in page.text
    assert "El faro viejo" in answer(office, page, "Take the titles from “Nombre”").text.partition("Changes")[2]


def test_without_the_quantities_a_sold_out_row_keeps_its_stock(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Kelp", price="5", copies="8")
    page = upload(office, "Title,Qty,In stock?\nKelp,0,no")
    assert "1 unchanged" in office.submit(page, "Update preview", column_1="none").text


def test_a_delivery_note_needs_one_screen_of_questions(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Marl", price="12", copies="9", sku="S2")
    page = upload(office, "Date,From,To,SKU,Qty,Unit price\n2026-03-02,Store room,Shop,S2,2,10.00")
    assert "3 questions about this list" in page.text
    page = answer(office, page, "Add “Qty”", "Import no prices", button="Ignore the rest and preview")
    office.submit(page, "Import 1 change")
    assert inventory(office) == {"Marl": (1_200, 11)}


@pytest.mark.parametrize(
    ("label", "cell", "copies", "kind"),
    [("Add", 5, 29, "delivery"), ("Add", 24, 48, "delivery"), ("Take", 5, 5, "count"), ("Replace", 5, 5, "correction")],
)
def test_a_quantity_for_an_existing_book_needs_its_meaning(
    office: LocalOffice, label: str, cell: int, copies: int, kind: str
) -> None:
    catalogue.add_book(office.shop, "Kelp", price="5", copies="24", isbn="9781999901028")
    page = upload(office, f"EAN;Titel;Menge;Ladenpreis\n9781999901028;Kelp;{cell};5,00")
    assert f"“Kelp” has 24 copies available, and “Menge” says {cell}." in page.text
    assert "What do the quantities mean?" in office.post(f"{page.path}/apply").text
    page = answer(office, answer(office, page), f"{label} “Menge”" if label != "Replace" else label)
    # Another option does not undo the answer.
    office.submit(office.submit(page, "Update preview", restore="on"), "Import 1 change")
    assert (inventory(office), latest(office)[0]) == ({"Kelp": (500, copies)}, kind)


def test_the_meaning_of_each_column_can_be_changed(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Kelp", price="5", copies="9")
    page = upload(office, "Title,Price,Ticket,Received,Genre,Tags\nKelp,6,7,2,Sea,Junk")
    assert (
        "Choose only one column for “SKU”" in office.submit(page, "Update preview", column_1="sku", column_2="sku").text
    )
    page = office.submit(page, "Update preview", column_2="price", column_3="available", column_5="none")
    assert "Subjects: none → Sea Price: 5.00 → 7.00 Copies: 9 → 2" in page.text
    assert "Copies: 9 → 11" in office.submit(page, "Update preview", column_3="received").text


def test_a_count_cannot_be_declared_available(office: LocalOffice) -> None:
    page = office.submit(upload(office, "Title,Price,On hand\nKelp,5,1"), "Update preview", column_2="available")
    assert (page.status, "“On hand” means copies on hand" in page.text) == (422, True)


def test_a_list_of_scans_is_a_delivery_on_request(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Kelp", price="5", copies="9", isbn="9781999901028")
    assert "Copies: 9 → 11" in answer(office, upload(office, "9781999901028\n" * 2), "Add one copy for each row").text


def test_a_sheet_is_chosen(office: LocalOffice) -> None:
    workbook, content = Workbook(), io.BytesIO()
    for name in ("Kelp", "Dulse"):
        sheet = workbook.create_sheet(name)
        sheet.append(["Title", "Price", "Copies"])
        sheet.append([name, 5, 1])
    workbook.save(content)
    page = upload(office, content.getvalue(), "list.xlsx")
    assert '<option value="Dulse">' in page.html
    assert "Dulse New €5.00" in office.submit(page, "Update preview", sheet="Dulse").text


def test_rows_with_problems_are_skipped_only_on_request(office: LocalOffice) -> None:
    page = office.submit(upload(office, LIST + "Nori,cheap,1"), "Import 2 changes")
    assert (page.status, inventory(office)) == (409, {})
    assert "Row 4, Price:" in page.text
    office.submit(page, "Import 2 changes", skip_problems="on")
    assert len(inventory(office)) == 2


def test_an_older_preview_is_not_applied(office: LocalOffice) -> None:
    older = upload(office)
    office.submit(older, "Update preview", default_condition="Good")
    assert "no longer available" in office.submit(older, "Import 2 changes").text
    assert inventory(office) == {}


def test_a_preview_overwrites_neither_a_later_edit_nor_a_sale(office: LocalOffice) -> None:
    add(office.shop)
    page = upload(office, "Title,Price,Received\nKelp,5,2")
    catalogue.edit_book(office.shop, "Kelp", price="9")
    page = office.submit(page, "Import 1 change")
    assert page.text == Containing("changed the catalogue", "Nothing is lost")
    page = office.submit(page, "Preview the rest")
    assert "Price: 9.00 → 5.00" in page.text
    office.database.sell("Kelp")
    office.submit(page, "Import 1 change")
    assert inventory(office) == {"Kelp": (500, 6)}


def test_a_repeated_delivery_needs_consent_and_counts_once_if_its_last_response_is_lost(office: LocalOffice) -> None:
    delivery = "Title,Price,Received\nKelp,5,2"
    office.submit(upload(office, delivery), "Import 1 change")
    page = upload(office, delivery)
    assert "Import 1 change" not in page.text
    office.database.faults = [no_fault, lose_response]
    page = office.submit(office.submit(page, "Update preview", again="on"), "Import 1 change")
    page = office.submit(page, "Preview the rest")
    assert "already imported" in page.text
    assert "Import 1 change" not in page.text
    assert inventory(office) == {"Kelp": (500, 4)}


def test_a_corrected_delivery_note_is_a_question(office: LocalOffice) -> None:
    office.submit(upload(office, "Title,RRP,Received\nKelp,5,5"), "Import 1 change")
    page = upload(office, "Title,RRP,Received\nKelp,5,6")
    assert "Does this list correct an earlier delivery?" in office.post(f"{page.path}/apply").text
    office.submit(answer(office, page, "Correct the delivery of 5 copies"), "Import 1 change")
    assert (inventory(office), latest(office)[:2]) == ({"Kelp": (500, 6)}, ("correction", 1))


def test_a_suppliers_stock_is_a_question(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Kelp", price="5", copies="2")
    page = upload(office, onix_feed(Kelp=(500, 40), Nori=(80, 21)), "feed.xml")
    assert "2 questions about this list" in page.text
    office.submit(answer(office, page, "Keep your stock", "Keep your books on sale"), "Import 2 changes")
    assert inventory(office) == {"Kelp": (900, 2), "Nori": (900, 0)}


def test_a_running_import_shows_its_progress_and_blocks_another(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    is_held, may_go_on = threading.Event(), threading.Event()

    async def hold(apply: Callable[[], Awaitable[Any]]) -> Any:
        is_held.set()
        await asyncio.to_thread(may_go_on.wait, TIMEOUT_S)
        return await apply()

    page = upload(office)
    office.database.faults = [no_fault, hold]
    monkeypatch.setattr(imports, "_WAIT_S", 0)
    path = office.submit(page, "Import 2 changes").path
    assert is_held.wait(TIMEOUT_S)
    assert "1 of 2 books" in office.get(path).text
    assert "Wait until “list.csv” is finished" in upload(office).text
    may_go_on.set()
    monkeypatch.setattr(imports, "_WAIT_S", TIMEOUT_S)
    assert "Import finished" in office.get(path).text


def test_a_quantity_that_could_mean_either_is_a_question_without_a_default(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Kelp", price="5", copies="1")
    number = hold(office)
    page = upload(office, "Title,Copies\nKelp,0")
    assert f"Copies are committed to order {number}." in page.text
    assert "Finish without changes" not in page.text
    page = answer(office, page, "Take “Copies” as a count")
    shortage = f"order {number} cannot be filled"
    assert ("On hand: 1 → 0" in page.text, shortage in page.text) == (True, True)
    assert shortage in office.submit(page, "Import 1 change").text
    assert latest(office) == ("count", -1, "Owner (back office)")


def test_available_copies_are_imported_while_the_queue_is_down(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    catalogue.add_book(office.shop, "Kelp", price="5", copies="1")
    stop_queue(office, monkeypatch)
    page = upload(office, "Title,Copies\nKelp,2")
    assert "cannot tell right now which copies" in page.text
    office.submit(answer(office, page, "Replace the available copies"), "Import 1 change")
    assert inventory(office) == {"Kelp": (500, 2)}
