"""An import changes nothing while a question is open, even with --yes, and its message says how a script answers."""

import io
import re
import shlex
from pathlib import Path

import pytest

from bookstore.shop import storage
from bookstore.shop.books import catalogue, imports
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError, UnavailableError
from tests.support.bookstore.local_database import (
    Fault,
    LocalDatabase,
    import_text,
    lose_request,
    lose_response,
    no_fault,
    preview,
    run,
    type_in_terminal,
)
from tests.support.bookstore.onix_feed import onix_feed
from tests.support.wording import Containing

pytestmark = pytest.mark.usefixtures("shop")


class Script:
    """Imports lists with --yes, and without a terminal."""

    def __init__(self, folder: Path) -> None:
        self.file = folder / "list.csv"

    def run(self, text: str, *options: str) -> None:
        self.file.write_text(text)
        run("books", "import", self.file, "--yes", *options)

    def refusal(self, text: str, *options: str) -> str:
        with pytest.raises(SystemExit, match="othing was changed") as raised:
            self.run(text, *options)
        return str(raised.value)

    def answer(self, text: str, *effects: str, options: tuple[str, ...] = ()) -> list[str]:
        """Repeats the refused import with the options that its message gives for these effects, and returns them."""
        message = self.refusal(text, *options)
        answers = [word for effect in effects for word in shlex.split(re.findall(f"(--.*)  {effect}", message)[0])]
        self.run(text, *options, *answers)
        return answers


@pytest.fixture
def script(tmp_path: Path) -> Script:
    return Script(tmp_path)


def stock(shop: Shop) -> dict[str, int]:
    return {book.title: book.copies for book in catalogue.list_books(shop)}


FEED = onix_feed(Kelp=(500, 21), Dulse=(0, 40), Nori=(80, 21))
SHELF = "Title,Price,Copies\nKelp,5,2\nDulse,5,1\n"


def test_a_suppliers_feed_leaves_the_shops_stock_alone(shop: Shop, script: Script) -> None:
    script.run(SHELF)
    with pytest.raises(InvalidInputError, match="supplier"):
        import_text(shop, FEED)
    script.answer(FEED, "keep your stock", "keep your books on sale")
    assert stock(shop) == {"Kelp": 2, "Dulse": 1, "Nori": 0}
    assert catalogue.get_book(shop, "Kelp").price_cents == 900


def test_keeping_the_shops_stock_is_remembered(shop: Shop, script: Script) -> None:
    script.answer(onix_feed(Kelp=(500, 21)), "keep your stock", options=("--strict",))
    script.run(onix_feed(Kelp=(400, 21), Nori=(80, 21)))
    assert stock(shop) == {"Kelp": 0, "Nori": 0}


def test_the_owner_takes_a_suppliers_stock_for_one_feed_only(shop: Shop, script: Script) -> None:
    script.run(SHELF)
    script.answer(FEED, "set the stock", "let “Status”", options=("--strict",))
    assert stock(shop) == {"Kelp": 500, "Nori": 80}
    assert "supplier" in script.refusal(onix_feed(Kelp=(7, 21)))


@pytest.mark.parametrize("options", [(), ("--ignore-rest",)])
@pytest.mark.parametrize("heading", ["Notes", "Whereabouts", "Shelf", "Condition"])
def test_a_book_that_may_be_sold_does_not_go_on_sale(
    shop: Shop, script: Script, heading: str, options: tuple[str, ...]
) -> None:
    text = f"Title,Price,Copies,{heading}\nKelp,5,1,SOLD 3 May\nDulse,5,1,\n"
    assert "SOLD 3 May" in script.refusal(text, *options)
    with pytest.raises(InvalidInputError, match="SOLD 3 May"):
        import_text(shop, text)
    assert stock(shop) == {}


def test_a_script_says_what_each_note_means(shop: Shop, script: Script) -> None:
    text = "Title,Price,Copies,Notes\nKelp,5,1,SOLD 3 May\nDulse,5,1,\n"
    script.run(text, "--not-for-sale", "Notes=SOLD 3 May", "--for-sale", "Notes=")
    assert stock(shop) == {"Dulse": 1}


def test_a_condition_that_only_resembles_a_status_is_imported_on_request(shop: Shop, script: Script) -> None:
    script.answer("Title,Price,Copies,Condition\nKelp,5,1,Sold as seen\n", "offer them")
    assert catalogue.get_book(shop, "Kelp").details.condition == "Sold as seen"


def test_ignored_free_text_is_asked_about_when_it_says_sold_in_a_new_way(script: Script) -> None:
    rows = "".join(f"Book {letter},5,1,by {letter}\n" for letter in "abcdefghijklmnopqrstuvwxyz")
    text = f"Title,Price,Copies,Notes\n{rows}Kelp,5,1,sold as seen\n"
    script.run(text, "--strict", "--ignore", "Notes")
    assert "SOLD 3 May" in script.refusal(f"{text}Dulse,5,1,SOLD 3 May\n")


def test_an_unknown_column_stops_the_import_until_it_is_ignored(shop: Shop, script: Script) -> None:
    text = "Title,Price,Copies,Uwagi\nKelp,5,1,sprzedana\n"
    message = script.refusal(text)
    assert ("“Uwagi” has: sprzedana" in message, "--ignore-rest" in message) == (True, True)
    with pytest.raises(InvalidInputError, match="Uwagi"):
        imports.read_list(io.BytesIO(text.encode()))
    assert stock(shop) == {}
    script.run(text, "--ignore-rest")
    assert stock(shop) == {"Kelp": 1}


def test_choosing_a_column_also_answers_for_its_rivals(shop: Shop, script: Script) -> None:
    script.run(SHELF)
    script.run("Title,Price,RRP,Qty\nKelp,6,7,50\n", "--column", "price=RRP", "--column", "copies=")
    kelp = catalogue.get_book(shop, "Kelp")
    assert (kelp.price_cents, kelp.copies) == (700, 2)


@pytest.mark.parametrize(("effect", "copies"), [("add “Qty”", 5), ("replace the available", 3)])
def test_a_plain_quantity_needs_its_meaning_before_it_changes_the_stock(
    shop: Shop, script: Script, effect: str, copies: int
) -> None:
    script.run("Title,Price,Copies\nKelp,5,2\n")
    with pytest.raises(RefusedError, match="delivery"):
        import_text(shop, "Title,Qty\nKelp,3\n")
    script.answer("Title,Qty\nKelp,3\n", effect)
    assert stock(shop) == {"Kelp": copies}


def note(**copies: int | str) -> str:
    return "Title,Received\n" + "".join(f"{title},{count}\n" for title, count in copies.items())


@pytest.fixture
def _delivered(shop: Shop) -> None:
    import_text(shop, "Title,Price,Copies\nKelp,5,1\nDulse,5,0\nNori,5,0\n")
    import_text(shop, note(Kelp=5, Dulse=2))


@pytest.mark.usefixtures("_delivered")
def test_a_corrected_delivery_note_adds_only_the_difference(shop: Shop, script: Script) -> None:
    corrected = note(Kelp=5, Dulse=3)
    with pytest.raises(RefusedError, match="corrects="):
        import_text(shop, corrected)
    answer = script.answer(corrected, "correct the delivery")
    assert stock(shop) == {"Kelp": 6, "Dulse": 3, "Nori": 0}
    script.run(corrected, *answer)
    assert "already imported" in script.refusal(corrected)
    assert stock(shop) == {"Kelp": 6, "Dulse": 3, "Nori": 0}


@pytest.mark.usefixtures("_delivered")
def test_a_similar_new_delivery_is_added_once(shop: Shop, script: Script) -> None:
    answer = script.answer(note(Kelp=5, Dulse=3), "add all")
    assert "already imported" in script.refusal(note(Kelp=5, Dulse=3), *answer)
    assert stock(shop) == {"Kelp": 11, "Dulse": 5, "Nori": 0}


@pytest.mark.usefixtures("_delivered")
def test_a_different_delivery_raises_no_question(shop: Shop, script: Script) -> None:
    script.run(note(Nori=4))
    script.run(note(Kelp=1))
    assert stock(shop) == {"Kelp": 7, "Dulse": 2, "Nori": 4}


@pytest.mark.usefixtures("_delivered")
@pytest.mark.parametrize(("reply", "kelp"), [("1", 6), ("2", 11)])
def test_a_terminal_asks_about_the_earlier_delivery(
    shop: Shop, script: Script, monkeypatch: pytest.MonkeyPatch, reply: str, kelp: int
) -> None:
    type_in_terminal(monkeypatch, f"{reply}\n")
    script.run(note(Kelp=5, Dulse=3))
    assert stock(shop)["Kelp"] == kelp
    # The answer was about that list alone.
    assert preview(shop, note(Kelp=5, Dulse=4)).delivery_question


@pytest.mark.usefixtures("_delivered")
def test_a_correction_takes_back_a_wrong_book_and_can_be_undone(shop: Shop, script: Script) -> None:
    script.answer(note(Kelp=5, Nori=2), "correct the delivery")
    assert stock(shop) == {"Kelp": 6, "Dulse": 0, "Nori": 2}
    script.answer(note(Kelp=5, Dulse=2), "correct the delivery")
    assert stock(shop) == {"Kelp": 6, "Dulse": 2, "Nori": 0}


@pytest.mark.usefixtures("_delivered")
def test_a_skipped_row_of_a_correction_keeps_its_copies(shop: Shop, script: Script) -> None:
    script.answer(note(Kelp=5, Dulse="two", Nori=1), "correct the delivery", options=("--skip-problems",))
    assert stock(shop) == {"Kelp": 6, "Dulse": 2, "Nori": 1}


@pytest.mark.usefixtures("_delivered")
def test_a_correction_removes_only_the_copies_that_are_left(
    shop: Shop, database: LocalDatabase, script: Script, capsys: pytest.CaptureFixture[str]
) -> None:
    database.sell("Kelp", 4)
    script.answer(note(Kelp=1, Dulse=2), "correct the delivery")
    assert stock(shop)["Kelp"] == 0
    assert capsys.readouterr().out == Containing("“Kelp”", "Count this book")


def test_a_note_of_new_books_can_be_corrected_although_its_quantities_had_no_meaning(
    shop: Shop, script: Script
) -> None:
    script.run("Title,Price,Qty\nKelp,9,5\n")
    script.answer("Title,Price,Qty\nKelp,9,6\n", "correct the delivery", options=("--column", "received=Qty"))
    assert stock(shop) == {"Kelp": 6}


def test_a_note_without_its_skipped_row_is_not_added_again(shop: Shop, script: Script) -> None:
    text = "Title,Received,RRP\nKelp,5,9\n"
    script.run(text + "Postage,1,", "--skip-problems")
    script.answer(text, "correct the delivery")
    assert stock(shop) == {"Kelp": 5}


def test_a_long_delivery_is_corrected_in_all_its_batches(shop: Shop, script: Script) -> None:
    text = "Title,SKU,Received,RRP\n" + "".join(f"Book {number},S{number},2,9\n" for number in range(600))
    script.run(text)
    script.answer(text.replace("S599,2", "S599,3"), "correct the delivery")
    assert sum(stock(shop).values()) == 1_201


def test_a_note_whose_skipped_row_gets_a_price_adds_only_that_row(shop: Shop, script: Script) -> None:
    text = "Title,Received,RRP\nKelp,5,9\nDulse,2,"
    script.run(text, "--skip-problems")
    script.answer(text + "8", "correct the delivery")
    assert stock(shop) == {"Kelp": 5, "Dulse": 2}


@pytest.mark.usefixtures("_delivered")
@pytest.mark.parametrize("fault", [lose_request, lose_response])
@pytest.mark.parametrize("batches_done", [1, 2])
def test_an_interrupted_correction_resumes(
    shop: Shop, database: LocalDatabase, monkeypatch: pytest.MonkeyPatch, fault: Fault, batches_done: int
) -> None:
    monkeypatch.setattr(storage, "_BATCH_BOOKS", 1)
    corrected = note(Kelp=4, Nori=2)
    (correction, _) = preview(shop, note(Kelp=5)).delivery_question.answers()
    database.faults = [*[no_fault] * batches_done, fault]
    with pytest.raises(UnavailableError):
        import_text(shop, corrected, corrects=correction.corrects)
    import_text(shop, corrected, corrects=correction.corrects)
    assert stock(shop) == {"Kelp": 5, "Dulse": 0, "Nori": 2}


@pytest.mark.usefixtures("_delivered")
def test_two_corrections_of_one_delivery_cannot_both_apply(shop: Shop) -> None:
    (correction, _) = preview(shop, note(Kelp=5, Dulse=3)).delivery_question.answers()
    outdated = preview(shop, note(Kelp=4, Dulse=2), corrects=correction.corrects)
    import_text(shop, note(Kelp=5, Dulse=3), corrects=correction.corrects)
    with pytest.raises(RefusedError, match="another command"):
        imports.apply_import(shop, outdated)


@pytest.mark.usefixtures("_delivered")
def test_an_unknown_delivery_cannot_be_corrected(script: Script) -> None:
    with pytest.raises(SystemExit, match="no delivery “2”"):
        script.run(note(Kelp=4), "--corrects", "2")


def test_a_guessed_encoding_must_be_confirmed_once(shop: Shop, script: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    script.file.write_text("Title,Price,Copies\nLes Misérables,9,1\n", encoding="cp1252")
    with pytest.raises(SystemExit, match=r"(?s)Misérables.*--encoding cp1252 "):
        run("books", "import", script.file, "--yes", "--ignore-rest")
    assert stock(shop) == {}
    run("books", "import", script.file, "--yes", "--encoding", "cp1252")
    assert stock(shop) == {"Les Misérables": 1}

    script.file.write_text("Title,Price,Copies\nLes Misérables,9,1\nLe Père Goriot,8,2\n", encoding="cp1252")
    with pytest.raises(SystemExit, match="Père"):
        run("books", "import", script.file, "--yes")
    type_in_terminal(monkeypatch, "1\n")
    run("books", "import", script.file, "--yes")
    assert stock(shop) == {"Les Misérables": 1, "Le Père Goriot": 2}

    script.file.write_text("Title,Price,Copies\nSœur Anne,7,3\n", encoding="cp1252")
    run("books", "import", script.file, "--yes")
    assert stock(shop)["Sœur Anne"] == 3
