"""Imports and `bookstore books` tell the copies on hand from the available ones, so that no copy is sold twice."""

import getpass
import io
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from bookstore.shop import storage
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.books import catalogue, imports, levels, totals
from bookstore.shop.books.exports import COLUMNS, export_books
from bookstore.shop.books.levels import Level
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotConfiguredError, RefusedError, UnavailableError
from bookstore.shop.fulfilment import packing
from tests.support.back_office.local_office import LocalOffice, local_office
from tests.support.back_office.stocking import hold, latest, stop_queue
from tests.support.bookstore.local_database import import_text, lose_request, no_fault, preview, run, type_in_terminal
from tests.support.wording import Containing

SHOPIFY = "Handle,Title,Option1 Value,Location,Available (not editable),On hand (current),On hand (new)\n"


@pytest.fixture
def office(tmp_path: Path) -> Iterator[LocalOffice]:
    with local_office(tmp_path) as office:
        for title, copies in (("Kelp", "1"), ("Dulse", "3")):
            # The edit keeps a later count of these copies from looking like a repeat of the first.
            catalogue.add_book(office.shop, title, price="5", copies="9")
            catalogue.edit_book(office.shop, title, copies=copies)
        yield office


@pytest.fixture
def released(office: LocalOffice) -> Iterator[Shop]:
    """The same shop, as a program sees it that knows only the database."""
    with Shop(database_nodes=office.config.db_nodes) as shop:
        yield shop


def level(office: LocalOffice, title: str = "Kelp") -> Level:
    return levels.exact_levels(office.shop, [catalogue.get_book(office.shop, title)])[title]


def sheet(shop: Shop, on_hand: str, copies: str = "0") -> str:
    """Returns an export in which Kelp, with no available copy, has these cells."""
    imports.record_export(shop)
    text = export_books([catalogue.get_book(shop, "Kelp")], ".csv").decode("utf-8-sig")
    return text.replace(",5,0,", f",5,{copies},").rstrip() + on_hand


def books(*arguments: object) -> None:
    run("books", "--queue-nodes", "127.0.0.1:1", *arguments)


def test_the_shelf_count_of_a_copy_that_an_unpaid_order_holds_does_not_sell_it_again(office: LocalOffice) -> None:
    number, count = hold(office), "Title,Copies\nKelp,1"
    asked = preview(office.shop, count)
    (question,) = asked.unclear
    assert question == Containing("1 on hand = 0 available + 1 committed", number)
    with pytest.raises(RefusedError) as refused:
        imports.apply_import(office.shop, asked)
    assert refused.value.argument == "counts"
    import_text(office.shop, count, counts=Counts.ON_HAND)
    assert level(office) == Level(0, 1)
    assert office.database.reserve("Kelp") is None
    # A repeat remembers the answer.
    assert not import_text(office.shop, count).changes


@pytest.mark.parametrize(
    ("header", "counts"),
    [
        *(
            (name, Counts.ON_HAND)
            for name in ("On hand", "ON_HAND", "OnHand", "Qty on hand", "Physical count", "S.O.H.")
        ),
        *((name, Counts.ON_HAND) for name in ("Shelf count", "Counted", "Stock (counted)", "QOH")),
        *((name, Counts.AVAILABLE) for name in ("Available", "Qty avail", "Verfügbar")),
        *((name, None) for name in ("Copies", "Qty", "In stock", "Count", "Bestand", "Qty available on hand")),
    ],
)
def test_a_header_says_what_its_total_means(header: str, counts: Counts | None) -> None:
    (row,) = imports.read_list(io.BytesIO(f"Title,{header}\nKelp,2".encode())).rows
    assert (row.copies, row.counts) == (2, counts)


@pytest.mark.parametrize(
    ("rows", "counts"),
    [(["A,1,1,2"], Counts.ON_HAND), (["A,2,3,"], Counts.AVAILABLE), (["A,0,0,1", "B,1,1,"], None)],
)
def test_each_row_of_a_shopify_inventory_has_its_own_meaning(rows: list[str], counts: Counts | None) -> None:
    text = SHOPIFY + "\n".join(f"kelp,Kelp,Default Title,{row}" for row in rows)
    (row,) = imports.read_list(io.BytesIO(text.encode()), is_strict=False).rows
    assert (row.copies, row.counts) == (2, counts)


@pytest.mark.parametrize(
    ("text", "counts", "available", "movement"),
    [
        ("Title,On hand\nDulse,2", None, 1, ("count", -1)),
        ("Title,Available\nDulse,4", None, 4, ("correction", 2)),
        ("Title,Qty\nDulse,4", Counts.AVAILABLE, 4, ("correction", 2)),
        ("Title,Status\nDulse,sold out", None, 0, ("correction", -2)),
        ("Title,Received\nDulse,4", None, 6, ("delivery", 4)),
    ],
)
def test_a_clear_quantity_is_applied_and_recorded(
    office: LocalOffice, text: str, counts: Counts | None, available: int, movement: tuple[str, int]
) -> None:
    hold(office, "Dulse")
    imports.apply_import(office.shop, preview(office.shop, text, counts=counts), operator="Ida")
    assert (level(office, "Dulse"), latest(office, "Dulse")) == (Level(available, 1), (*movement, "Ida"))


def test_the_rows_of_one_list_are_recorded_as_different_kinds(office: LocalOffice) -> None:
    import_text(office.shop, "Title,Price,On hand,Received\nNori,5,1,\nKelp,,,2\nDulse,,1,\nWrack,5,,1")
    kinds = [latest(office, title)[0] for title in ("Nori", "Kelp", "Dulse", "Wrack")]
    assert kinds == ["count", "delivery", "count", "delivery"]


def test_only_a_plain_quantity_that_would_be_applied_to_a_held_book_is_a_question(office: LocalOffice) -> None:
    import_text(office.shop, "Title,Copies\nKelp,1")
    hold(office)
    assert preview(office.shop, "Title,Copies\nKelp,0").unclear
    assert not preview(office.shop, "Title,Copies\nDulse,2").unclear
    assert not preview(office.shop, "Title,Price,Copies\nKelp,6,1").unclear
    assert not preview(office.shop, sheet(office.shop, "")).unclear
    assert preview(office.shop, sheet(office.shop, "", copies="2")).unclear


def test_an_answer_that_contradicts_the_header_is_refused(office: LocalOffice) -> None:
    with pytest.raises(InvalidInputError, match="says that its quantities are available copies"):
        preview(office.shop, "Title,Available\nKelp,1", counts=Counts.ON_HAND)


def test_a_short_count_names_the_orders_and_a_delivery_replaces_the_missing_copy(office: LocalOffice) -> None:
    number = hold(office)
    planned = preview(office.shop, "Title,On hand\nKelp,0\nDulse,0")
    assert planned.on_hand == {"Kelp": (1, 0), "Dulse": (3, 0)}
    kelp = Containing("“Kelp”", "1 copy is missing", number)
    assert planned.shortages == [kelp]
    late = hold(office, "Dulse")
    imports.apply_import(office.shop, planned)
    assert sorted(imports.shortages_after(office.shop, planned)) == [
        Containing("“Dulse”", "1 copy is missing", late),
        kelp,
    ]
    import_text(office.shop, "Title,Received\nKelp,2")
    assert level(office) == Level(1, 1)


def test_only_the_first_books_are_named(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(totals, "BOOKS_NAMED_MAX", 1)
    hold(office)
    hold(office, "Dulse")
    assert preview(office.shop, "Title,Qty\nKelp,2\nDulse,2").unclear[1:] == [Containing("1 more book")]


@pytest.mark.parametrize("is_export", [False, True])
def test_an_old_count_does_not_put_back_a_copy_that_was_shipped(office: LocalOffice, is_export: bool) -> None:
    number = hold(office, is_paid=True)
    count = sheet(office.shop, "1") if is_export else "Title,Price,On hand,Year\nKelp,5,1,"
    import_text(office.shop, count)
    packing.mark_shipped(office.shop, office.queue.record(number).order_id, operator="Ida")
    imports.record_export(office.shop)
    assert preview(office.shop, count).needs_again
    assert "stays at 0 on hand" in import_text(office.shop, count.replace(",5,", ",6,")).notes[-1]
    assert level(office) == Level(0, 0)
    import_text(office.shop, count, again=True)
    assert level(office) == Level(1, 0)


def test_a_new_sheet_lowers_the_stock_although_it_repeats_the_last_count(office: LocalOffice) -> None:
    import_text(office.shop, "Title,Copies\nKelp,1")
    catalogue.change_stock(office.shop, "Kelp", 2)
    import_text(office.shop, sheet(office.shop, "1"))
    assert level(office) == Level(1, 0)


def test_a_sheet_is_refused_after_a_counter_sale_but_not_after_an_online_order(office: LocalOffice) -> None:
    catalogue.change_stock(office.shop, "Kelp", 2)
    count = sheet(office.shop, "1")
    hold(office)
    assert preview(office.shop, count).on_hand == {"Kelp": (3, 1)}
    catalogue.change_stock(office.shop, "Kelp", -1)
    assert "since the export" in preview(office.shop, count).problems[0].message


def test_a_resumed_import_keeps_its_answer(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storage, "_BATCH_BOOKS", 1)
    hold(office)
    office.database.faults = [no_fault, lose_request]
    with pytest.raises(UnavailableError):
        import_text(office.shop, "Title,Qty\nDulse,2\nKelp,2", counts=Counts.ON_HAND)
    assert "still read as copies on hand" in import_text(office.shop, "Title,Qty\nDulse,2\nKelp,2").warnings[1]
    assert level(office) == Level(1, 1)


def test_an_order_that_is_cancelled_during_the_preview_is_not_counted_twice(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    office.database.sell("Kelp")
    monkeypatch.setattr(levels, "exact_levels", lambda *_: {"Kelp": Level(1, 0)})
    assert not preview(office.shop, "Title,Qty\nKelp,1").changes


@pytest.mark.parametrize(
    ("text", "digest"),
    [
        ("Title,On hand\nKelp,1", "a55a7dff4d13e963872606264c328b25"),
        ("Title,Available\nKelp,2", "ab95cfb697dcc89bccd982c2ce672f83"),
        ("Title,Copies,Book id,Copies at export\nKelp,1,own-1,0", "fe7ae8a7212ec60e8d3a731cb1ba60ec"),
    ],
)
def test_a_list_has_the_digest_that_earlier_releases_gave_it(office: LocalOffice, text: str, digest: str) -> None:
    assert preview(office.shop, text).plan.progress_key == f"import:1:{digest}"


def test_an_export_is_a_stocktake_sheet(office: LocalOffice) -> None:
    hold(office)
    assert sheet(office.shop, "").splitlines()[0] == ",".join((*COLUMNS, "On hand"))
    assert not import_text(office.shop, sheet(office.shop, "")).changes
    assert "change only one" in preview(office.shop, sheet(office.shop, "2", copies="1")).problems[0].message
    # An unquoted comma would move "Copies at export" into On hand.
    assert "more cells" in preview(office.shop, sheet(office.shop, "").replace(",own-", ",,own-")).problems[0].message
    # This count equals the exported copies, but it is not an unedited cell.
    import_text(office.shop, sheet(office.shop, "0"))
    assert level(office) == Level(0, 1, missing=1)


def test_a_sheet_from_before_a_sale_is_refused(office: LocalOffice) -> None:
    text = export_books([catalogue.get_book(office.shop, "Dulse")], ".csv").decode().rstrip() + "3"
    catalogue.change_stock(office.shop, "Dulse", -1)
    assert "gone from 3 to 2 since the export" in preview(office.shop, text).problems[0].message


def test_without_the_queue_released_lists_keep_their_meaning(office: LocalOffice, released: Shop) -> None:
    hold(office)
    for text, counts in ((sheet(released, "1"), None), ("Title,Qty\nKelp,1", Counts.ON_HAND)):
        with pytest.raises(NotConfiguredError, match="needs the order queue"):
            preview(released, text, counts=counts)
    for header, copies in (("Copies", 2), ("On hand", 3)):
        assert import_text(released, f"Title,{header}\nKelp,{copies}").warnings == [totals.QUEUE_UNKNOWN]
        assert level(office) == Level(copies, 1)


def test_only_a_count_needs_the_queue_to_be_up(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    stop_queue(office, monkeypatch)
    for header, argument in (("Qty", "counts"), ("On hand", "")):
        with pytest.raises(UnavailableError, match="nothing was changed") as failed:
            preview(office.shop, f"Title,{header}\nKelp,2")
        assert failed.value.argument == argument
    import_text(office.shop, "Title,Price,On hand\nKelp,6,\nNori,5,1")
    import_text(office.shop, "Title,Received\nKelp,1")
    import_text(office.shop, "Title,Qty\nDulse,7", counts=Counts.AVAILABLE)
    assert [book.copies for book in catalogue.list_books(office.shop)] == [7, 2, 1]


def test_the_import_command_asks(office: LocalOffice, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    number, file = hold(office), tmp_path / "list.csv"
    file.write_text("Title,Qty\nKelp,0\nDulse,2")
    with pytest.raises(SystemExit, match="--counts on-hand"):
        books("import", file, "--yes")
    assert f"committed to order {number}" in capsys.readouterr().out
    for more in ((), ("--yes",)):
        books("import", file, "--counts", "on-hand", *more)
        printed = capsys.readouterr().out
        assert "changed: “Dulse”: on hand 3 → 2\n" in printed
        assert f"order {number} cannot be filled" in printed
    assert latest(office) == ("count", -1, getpass.getuser())


def test_a_terminal_asks_what_the_quantities_of_a_chosen_column_mean(
    office: LocalOffice, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hold(office)
    (file := tmp_path / "list.csv").write_text("Title,Price,Stück\nKelp,5,3")
    type_in_terminal(monkeypatch, "copies\n2\ny\n")
    books("import", file)
    assert level(office) == Level(2, 1)


def test_the_import_command_asks_all_its_questions_together(office: LocalOffice, tmp_path: Path) -> None:
    hold(office)
    (file := tmp_path / "list.csv").write_text("Title,Qty,Price,New price,Stage\nKelp,3,5,6,live\nDulse,3,5,6,draft")
    with pytest.raises(SystemExit) as raised:
        books("import", file, "--yes")
    answers = ("--column price='New price'", "--counts on-hand")
    assert [each for each in (*answers, "“Stage” has: live · draft") if each not in str(raised.value)] == []
    assert level(office) == Level(0, 1)
    books("import", file, "--yes", "--column", "status=Stage", *shlex.split(" ".join(answers)))
    assert [(book.title, book.price_cents, book.copies) for book in catalogue.list_books(office.shop)] == [
        ("Kelp", 600, 2)
    ]


def test_the_edit_command_asks(office: LocalOffice) -> None:
    hold(office)
    with pytest.raises(SystemExit, match=r"(?s)1 committed.*Add --counts on-hand"):
        books("edit", "Kelp", "--copies", 1, "--price", 6)
    assert catalogue.get_book(office.shop, "Kelp").price_cents == 500
    books("edit", "Kelp", "--copies", 2, "--price", 6, "--counts", "on-hand")
    assert (level(office), catalogue.get_book(office.shop, "Kelp").price_cents) == (Level(1, 1), 600)
    books("edit", "Kelp", "--copies", 2, "--counts", "available")
    books("edit", "Dulse", "--copies", 2)
    assert (level(office), level(office, "Dulse")) == (Level(2, 1), Level(2, 0))


def test_a_book_is_counted_listed_and_shown(office: LocalOffice, capsys: pytest.CaptureFixture[str]) -> None:
    number = hold(office)
    books("list", "Kelp")
    header, row, _ = capsys.readouterr().out.splitlines()[-3:]
    assert (header.split()[-4:], row.split()[-3:-1]) == (["on", "hand", "committed", "id"], ["1", "1"])
    books("count", "Kelp", 0, "--operator", "Ida")
    assert capsys.readouterr().out == Containing("1 → 0, 0 available", "1 copy is missing", number)
    books("show", "Kelp")
    shown = " ".join(capsys.readouterr().out.split())
    assert f"stock {Level(0, 1, 1)} held by order {number}: 1 copy, 1 missing" in shown
    assert "UTC count -1 Ida" in shown
    with pytest.raises(SystemExit, match="--queue-nodes"):
        run("books", "count", "Kelp", 1)


@pytest.mark.parametrize("action", ["list", "show"])
def test_books_are_shown_while_the_queue_is_down(
    office: LocalOffice, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], action: str
) -> None:
    stop_queue(office, monkeypatch)
    books(action, "Kelp")
    printed = capsys.readouterr()
    assert ("Kelp" in printed.out, "queue or PostgreSQL is unavailable" in printed.err) == (True, True)


def test_a_stock_change_has_a_kind_that_fits_its_sign(office: LocalOffice, capsys: pytest.CaptureFixture[str]) -> None:
    hold(office, "Dulse")
    with pytest.raises(SystemExit, match="a loss takes copies: write -1"):
        books("stock", "Dulse", "+1", "--kind", "loss")
    books("stock", "Dulse", "-1", "--kind", "loss", "--operator", "Ida")
    assert latest(office, "Dulse") == ("loss", -1, "Ida")
    assert f"“Dulse” has 1 copy.\n{Level(1, 1)}." in capsys.readouterr().out
