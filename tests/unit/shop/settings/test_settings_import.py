"""Importing settings into a shop, and what a change of currency does to its books."""

import io
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import msgspec
import pytest
from msgspec.structs import replace

from bookstore.shop.books import catalogue, imports
from bookstore.shop.commands import settings as command
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotConfiguredError, RefusedError, UnavailableError
from bookstore.shop.settings import apply_settings, preview_settings, read_file, read_settings
from bookstore.shop.storage import ConflictError, samples
from db_node.database_machine import WriteAll
from db_node.remembered_requests import RequestId
from tests.support.back_office.stocking import after
from tests.support.bookstore.local_database import LocalDatabase, preview, run
from tests.support.order_queue.in_memory import MemoryQueue
from tests.support.wording import Containing
from tests.unit.shop.example_settings import EXAMPLE, EXAMPLE_FILE, WORDMARK, read, store
from utils.api import plain_http
from utils.domain.shop_identity import ShopIdentity
from utils.pb.billing_pb2_grpc import BillServiceStub
from utils.pb.fulfilment_pb2_grpc import FulfilmentServiceStub
from utils.rpc.errors import Unavailable
from utils.settings import stored
from utils.settings.schema import Pause, ShopSettings, Stripe, Tax, Texts

Output = pytest.CaptureFixture[str]
DEMO, LIVE = ShopSettings(), ShopSettings(name="Moor Books", stripe=Stripe(), tax=Tax("0"))
POUNDS, YEN = ShopSettings(currency="GBP"), ShopSettings(currency="JPY")
APPLY = ("--queue-nodes", "127.0.0.1:1", "--yes")


class Queue(MemoryQueue):
    """`before_call` runs once, just before the next call takes effect."""

    def __init__(self) -> None:
        super().__init__()
        self.before_call: Callable[[], object] = lambda: None

    async def call(self, method: str, request: Any, timeout_s: float = 30.0) -> Any:
        action, self.before_call = self.before_call, lambda: None
        action()
        return await super().call(method, request, timeout_s)


@pytest.fixture(autouse=True)
def queue(shop: Shop) -> Iterator[Queue]:
    queue = Queue()
    shop.bills, shop.fulfilment = BillServiceStub(queue), FulfilmentServiceStub(queue)
    with (
        mock.patch("utils.pb.billing_pb2_grpc.BillServiceStub", return_value=shop.bills),
        mock.patch("utils.pb.fulfilment_pb2_grpc.FulfilmentServiceStub", return_value=shop.fulfilment),
    ):
        yield queue


def overwrite(database: LocalDatabase, entries: dict[str, str]) -> None:
    database.apply(WriteAll(dict(entries), RequestId("another command", 1)))


def fail() -> None:
    raise Unavailable("no node leads")


def test_the_preview_explains_going_live_and_changes_nothing(
    shop: Shop, database: LocalDatabase, queue: Queue, capsys: Output, tmp_path: Path
) -> None:
    database.seed("Book A", price_cents=samples()["Book A"].price_cents)
    file = tmp_path / "shop.toml"
    file.write_bytes(EXAMPLE_FILE.read_bytes() + b"[payment.stripe]")
    run("settings", "import", file)
    shown = capsys.readouterr().out
    for expected in (
        "name: Bookstore → Heron & Quill",
        "→ Post to GB, £3.20, £0.60 for each further book, free from £35.00, 2–4 working days",
        "Only sample books are on sale, and their prices are not converted. Book A: €",
        "The shop goes live",
        "Their copies return to the stock",
        "Sample books are still on sale (1)",
        "Your invoices have no tax number",
        "Source: VAT Regulations 1995",
        "not legal advice",
        "needs STRIPE_SECRET_KEY",
        "add --yes",
    ):
        assert expected in shown
    assert (read_settings(shop), queue.machine.is_live) == (DEMO, False)


def test_sample_books_are_sold_for_real_money_only_after_a_confirmation(
    shop: Shop, database: LocalDatabase, queue: Queue
) -> None:
    database.seed("Book A", price_cents=samples()["Book A"].price_cents)
    with pytest.raises(SystemExit, match=r"(?s)Sample books are still on sale \(1\).*--confirm 'Heron & Quill'"):
        run("settings", "import", EXAMPLE_FILE, *APPLY)
    assert (read_settings(shop), queue.machine.is_live) == (DEMO, False)
    run("settings", "import", EXAMPLE_FILE, *APPLY, "--confirm", "Heron & Quill")
    assert read_settings(shop).is_live


def test_sample_books_that_return_with_an_empty_database_need_the_confirmation_too(
    shop: Shop, database: LocalDatabase, capsys: Output
) -> None:
    database.seed("Book A", price_cents=samples()["Book A"].price_cents)
    overwrite(database, {key: str(value) for key, value in stored.after_loss(None).items()})
    run("settings", "import", EXAMPLE_FILE)
    assert "Sample books are still on sale (1)" in capsys.readouterr().out
    with pytest.raises(SystemExit, match=r"(?s)Sample books are still on sale \(1\).*--confirm 'Heron & Quill'"):
        run("settings", "import", EXAMPLE_FILE, *APPLY)
    assert not read_settings(shop).payment_methods
    run("settings", "import", EXAMPLE_FILE, *APPLY, "--confirm", "Heron & Quill")
    assert read_settings(shop).payment_methods


def test_a_logo_beside_the_file_is_imported_and_survives_an_export(shop: Shop, capsys: Output, tmp_path: Path) -> None:
    file = tmp_path / "shop.toml"
    file.write_text('logo = "logo.png"')
    with pytest.raises(SystemExit, match=r"logo: “logo\.png” cannot be read: No such file"):
        run("settings", "import", file)
    WORDMARK.save(tmp_path / "logo.png")
    run("settings", "import", file, *APPLY)
    assert "logo: none → an image of 600 × 150 pixels" in capsys.readouterr().out
    run("settings", "export", tmp_path / "export.toml")
    for same in (file, tmp_path / "export.toml"):
        run("settings", "import", same, *APPLY)
        assert "The shop already has these settings." in capsys.readouterr().out
    assert read_settings(shop).logo_size == (600, 150)
    run("settings", "import", EXAMPLE_FILE)
    assert "the shop's logo is removed" in capsys.readouterr().out


def test_featured_books_are_named_in_any_way_and_stored_by_id(shop: Shop, capsys: Output, tmp_path: Path) -> None:
    books = [
        catalogue.add_book(shop, "Emma", price="1", copies="1", isbn="9780141439587"),
        catalogue.add_book(shop, "Kim", price="1", copies="1", sku="K-1"),
        catalogue.add_book(shop, "Ulysses", price="1", copies="1"),
        catalogue.add_book(shop, "Walden", price="1", copies="1"),
    ]
    file = tmp_path / "shop.toml"
    file.write_text(f'featured = [9780141439587, "k-1", "{books[2].book_id}", "walden", "Emma"]')
    run("settings", "import", file, *APPLY)
    assert "featured: none → Emma, Kim, Ulysses, Walden" in capsys.readouterr().out
    exported = read_settings(shop)
    assert exported.featured == tuple(book.book_id for book in books)

    catalogue.remove_book(shop, "Kim")
    store(shop, DEMO)
    store(shop, exported)
    assert read_settings(shop) == exported


def test_every_featured_book_that_is_unknown_or_ambiguous_is_reported(shop: Shop) -> None:
    for sku in ("E-1", "E-2"):
        catalogue.add_book(shop, "Emma", price="1", copies="1", sku=sku)
    with pytest.raises(InvalidInputError, match="featured: no book is called “Kim”; several books match “Emma”"):
        preview_settings(shop, ShopSettings(featured=("Kim", "Emma")))


@pytest.mark.parametrize(
    ("locale", "notice"),
    [
        ("de-CH", "Customers read German. It is model-translated"),
        ("ja", "no Japanese translation, so customers read English"),
    ],
)
def test_the_preview_says_what_language_customers_read(
    capsys: Output, tmp_path: Path, locale: str, notice: str
) -> None:
    (tmp_path / "shop.toml").write_text(f'locale = "{locale}"')
    run("settings", "import", tmp_path / "shop.toml")
    assert notice in capsys.readouterr().out


def test_the_settings_are_fetched_again_only_after_a_change(shop: Shop, database: LocalDatabase) -> None:
    for settings in (POUNDS, YEN):
        store(shop, settings)
        assert read_settings(shop) == settings
        database.prefixes_read.clear()
        assert (read_settings(shop), database.prefixes_read) == (settings, [])
    overwrite(database, stored.encode(DEMO))
    assert read_settings(shop) == DEMO


def test_imported_settings_are_exported_again(queue: Queue, capsys: Output) -> None:
    with pytest.raises(SystemExit, match="needs both --nodes for the database and --queue-nodes"):
        run("settings", "import", EXAMPLE_FILE, "--yes")
    run("settings", "import", EXAMPLE_FILE, *APPLY)
    assert queue.machine.is_live
    capsys.readouterr()
    run("settings", "export")
    assert read_file(io.BytesIO(capsys.readouterr().out.encode())) == read_file(io.BytesIO(EXAMPLE_FILE.read_bytes()))


def test_a_file_without_a_payment_table_stops_the_orders_of_a_live_shop(
    shop: Shop, queue: Queue, capsys: Output, tmp_path: Path
) -> None:
    store(shop, LIVE)
    (tmp_path / "shop.toml").write_text('name = "Moor Books"\ntax.percent = 0')
    for _ in range(2):
        run("settings", *APPLY[:2], "import", tmp_path / "shop.toml", "--yes")
        assert "has no payment method, so it takes no online orders" in capsys.readouterr().out
        closed = read_settings(shop)
        assert (closed.is_live, closed.payment_methods, closed.is_paused, queue.machine.is_live) == (
            True,
            (),
            True,
            True,
        )
    store(shop, LIVE)
    assert read_settings(shop) == LIVE


def test_a_terminal_is_asked_for_the_shops_name(
    shop: Shop, database: LocalDatabase, capsys: Output, monkeypatch: pytest.MonkeyPatch
) -> None:
    overwrite(database, stored.encode(replace(LIVE, is_catching_up=True)))
    monkeypatch.setattr("sys.stdin", mock.Mock(readline=mock.Mock(side_effect=["yes\n", " moor  books\n"])))
    with pytest.raises(SystemExit, match="“yes” is not “Moor Books”"):
        run("settings", "reopen", *APPLY[:2])
    assert "To confirm, type “Moor Books”" in capsys.readouterr().err
    run("settings", "reopen", *APPLY[:2])
    assert read_settings(shop) == LIVE


def test_going_live_needs_a_stated_tax_rate_which_an_export_does_not_invent(shop: Shop, tmp_path: Path) -> None:
    store(shop, replace(read(EXAMPLE), tax=Tax(), prepayment=None, on_collection=None))
    file = tmp_path / "shop.toml"
    run("settings", "export", file)
    file.write_text(file.read_text() + "[payment.stripe]")
    with pytest.raises(SystemExit, match=r"tax\.percent: is missing.*or 0 if you charge no tax"):
        run("settings", "import", file, *APPLY)
    assert not read_settings(shop).is_live
    file.write_text(file.read_text().replace('percent = ""', "percent = 0"))
    run("settings", "import", file, *APPLY)
    assert (read_settings(shop).is_live, read_settings(shop).tax) == (True, Tax("0"))


def test_a_live_shop_keeps_selling_without_a_tax_rate_but_cannot_lose_one(shop: Shop, database: LocalDatabase) -> None:
    without_rate = replace(LIVE, tax=Tax())
    overwrite(database, stored.encode(without_rate))
    store(shop, replace(without_rate, phone="555 0100"))
    store(shop, replace(LIVE, tax=Tax("7")))
    with pytest.raises(InvalidInputError, match=r"tax\.percent: is missing"):
        store(shop, without_rate)


def test_a_shop_that_has_lost_its_settings_waits_through_imports_until_it_is_reopened(
    shop: Shop, database: LocalDatabase, capsys: Output
) -> None:
    overwrite(database, {key: str(value) for key, value in stored.after_loss(None).items()})
    assert (read_settings(shop).is_live, read_settings(shop).payment_methods) == (True, ())
    store(shop, LIVE)
    assert read_settings(shop).is_paused
    with pytest.raises(SystemExit, match=r"(?s)Record again the parcels.*Count the books.*--confirm 'Moor Books'"):
        run("settings", "reopen", *APPLY[:2])
    for told in ("The shop has reopened.", "was not waiting"):
        run("settings", "reopen", *APPLY[:2], "--confirm", "Moor Books")
        assert (told in capsys.readouterr().out, read_settings(shop)) == (True, LIVE)


def test_the_command_waits_until_the_storefront_has_the_version(monkeypatch: pytest.MonkeyPatch) -> None:
    versions = [plain_http.Reply(200, {"Settings-Version": version}, b"") for version in "12"]
    get = mock.Mock(side_effect=[ConnectionError("down"), plain_http.Reply(503, {}, b""), *versions])
    monkeypatch.setattr(plain_http, "get", get)
    monkeypatch.setattr(command, "_POLL_INTERVAL_S", 0)
    assert command._wait_for_storefront("127.0.0.1:1", 2)
    assert get.call_count == 4


def test_long_texts_are_stored_and_leave_nothing_behind(shop: Shop, database: LocalDatabase) -> None:
    long = replace(DEMO, texts=Texts("本" * 100_000, "語" * 100_000, "店" * 100_000))
    assert (store(shop, long), read_settings(shop)) == (1, long)
    assert (store(shop, DEMO), read_settings(shop)) == (2, DEMO)
    assert database.value("settings:part:1") == ""


def test_later_settings_are_never_overwritten(shop: Shop, database: LocalDatabase) -> None:
    overwrite(database, {stored.HEADER_KEY: '{"version":99}'})
    with pytest.raises(RefusedError, match="format 99 cannot be read"):
        store(shop, DEMO)


@pytest.mark.parametrize("header", ["oops", '{"parts of": ' + "[" * 16_000], ids=["no JSON", "too deep"])
def test_an_import_repairs_damaged_settings(shop: Shop, database: LocalDatabase, header: str) -> None:
    overwrite(database, {stored.HEADER_KEY: header})
    with pytest.raises(RefusedError, match="damaged"):
        read_settings(shop)
    store(shop, POUNDS)
    assert read_settings(shop) == POUNDS


def test_a_live_shop_stays_live_when_its_damaged_settings_are_replaced(
    shop: Shop, database: LocalDatabase, queue: Queue
) -> None:
    store(shop, LIVE)
    identity = msgspec.json.encode(ShopIdentity(version=1, test_below=queue.machine.test_below)).decode()
    overwrite(database, {stored.HEADER_KEY: "oops", "identity:1": identity})
    store(shop, POUNDS)
    assert (read_settings(shop).payment_methods, queue.machine.is_live) == ((), True)


def test_a_shop_does_not_go_live_without_its_queue(shop: Shop, queue: Queue) -> None:
    queue.before_call = fail
    with pytest.raises(UnavailableError):
        store(shop, LIVE)
    with Shop(database_nodes=["127.0.0.1:1"]) as without_queue, pytest.raises(NotConfiguredError):
        store(without_queue, LIVE)
    assert read_settings(shop) == DEMO


def test_going_live_succeeds_if_the_queue_makes_the_old_settings_live_first(
    shop: Shop, database: LocalDatabase, queue: Queue
) -> None:
    store(shop, POUNDS)
    flags = stored.made_live(database.value(stored.HEADER_KEY))
    queue.before_call = lambda: overwrite(database, {key: str(value) for key, value in flags.items()})
    assert (store(shop, replace(LIVE, currency="GBP")), read_settings(shop).stripe) == (3, Stripe())


def test_the_slower_of_two_imports_stores_no_setting(shop: Shop, database: LocalDatabase, queue: Queue) -> None:
    queue.before_call = lambda: overwrite(database, stored.encode(POUNDS))
    with pytest.raises(ConflictError):
        store(shop, LIVE)
    assert read_settings(shop) == POUNDS


def test_an_outdated_preview_neither_goes_live_nor_undoes_that(shop: Shop, queue: Queue) -> None:
    going_live = preview_settings(shop, LIVE)
    store(shop, DEMO)
    with pytest.raises(ConflictError):
        apply_settings(shop, going_live)
    assert not queue.machine.is_live

    in_test_mode = preview_settings(shop, DEMO)
    store(shop, LIVE)
    with pytest.raises(ConflictError):
        apply_settings(shop, in_test_mode)
    assert read_settings(shop) == LIVE


def test_own_prices_are_relabelled_only_on_request(shop: Shop, capsys: Output, tmp_path: Path) -> None:
    catalogue.add_book(shop, "Kelp", price="12.50", copies="1")
    file = tmp_path / "yen.toml"
    file.write_text('currency = "JPY"\ndelivery = [{name = "Post", countries = ["JP"], price = 500}]')
    with pytest.raises(SystemExit, match=r"(?s)Kelp: €12.50 would become ¥1,250.*--keep-prices.*books import"):
        run("settings", "import", file, *APPLY)
    assert read_settings(shop) == DEMO
    run("settings", "import", file, *APPLY, "--keep-prices")
    run("books", "show", "Kelp")
    assert "price        ¥1,250" in capsys.readouterr().out


def test_a_sample_with_an_edited_price_counts_as_an_own_book(shop: Shop, database: LocalDatabase) -> None:
    database.seed("Book A", price_cents=samples()["Book A"].price_cents + 1)
    with pytest.raises(RefusedError, match="Book A"):
        apply_settings(shop, preview_settings(shop, POUNDS))


def test_a_book_that_is_added_after_the_preview_stops_the_change_of_currency(shop: Shop) -> None:
    planned = preview_settings(shop, YEN)
    catalogue.add_book(shop, "Kelp", price="12.50", copies="1")
    with pytest.raises(ConflictError):
        apply_settings(shop, planned)


def test_prices_that_were_read_before_a_change_of_currency_are_not_stored(shop: Shop, database: LocalDatabase) -> None:
    listed = "Title,Price,Copies\nKelp,12.50,1"
    planned = preview(shop, listed)
    store(shop, YEN)
    with pytest.raises(ConflictError, match="changed the shop's settings"):
        imports.apply_import(shop, planned)
    with pytest.raises(RefusedError, match="read in EUR, but the shop's currency is JPY"):
        preview(shop, listed, again=True)
    database.faults.append(after(lambda: overwrite(database, stored.encode(POUNDS))))
    with pytest.raises(RefusedError, match="changed from JPY to GBP"):
        catalogue.add_book(shop, "Kelp", price="1200", copies="1")
    assert catalogue.list_books(shop) == []


def test_a_removed_book_needs_a_new_price_after_a_change_of_currency(shop: Shop, capsys: Output) -> None:
    for title in ("Kelp", "Dulse"):
        catalogue.remove_book(shop, catalogue.add_book(shop, title, price="12.50", copies="1").book_id)
    apply_settings(shop, preview_settings(shop, POUNDS))
    with pytest.raises(RefusedError, match=r"still has the price €12\.50, and needs a price in GBP"):
        catalogue.restore_book(shop, "Kelp")
    (problem,) = preview(shop, "Title,Copies\nKelp,1", restore=True).problems
    assert "needs a price in GBP" in problem.message
    run("books", "edit", "Kelp", "--price", "12.50")
    assert "price €12.50 → £12.50" in capsys.readouterr().out
    assert catalogue.restore_book(shop, "Kelp").currency == "GBP"
    rows = imports.read_list(io.BytesIO(b"Title,Price\nDulse,9"), currency="GBP")
    imports.apply_import(shop, imports.preview_import(shop, rows, restore=True))
    catalogue.remove_book(shop, "Dulse")
    assert catalogue.restore_book(shop, "Dulse").price_cents == 900


@pytest.mark.parametrize("suffix", [".csv", ".xlsx", ".json"])
@pytest.mark.parametrize(("currency", "typed", "shown"), [("JPY", "1,200", "¥1,200"), ("KWD", "1.255", "KWD1.255")])
def test_an_export_names_its_currency_and_is_imported_unchanged(
    shop: Shop, capsys: Output, tmp_path: Path, *, currency: str, typed: str, shown: str, suffix: str
) -> None:
    store(shop, ShopSettings(currency=currency))
    file = tmp_path / f"books{suffix}"
    for arguments in (("add", "Kelp", "--price", typed, "--copies", 1), ("list",), ("export", file), ("import", file)):
        run("books", *arguments)
    output = capsys.readouterr().out
    assert shown in output
    assert "0 new, 0 changed, 1 unchanged" in output
    store(shop, DEMO)
    with pytest.raises(SystemExit):
        run("books", "import", file)
    assert capsys.readouterr().out == Containing("not the shop's currency", "euros")


def test_an_export_in_euros_is_not_read_as_pounds(shop: Shop, tmp_path: Path) -> None:
    catalogue.add_book(shop, "Kelp", price="12.50", copies="1")
    file = tmp_path / "books.csv"
    run("books", "export", file)
    with pytest.raises(InvalidInputError, match="an export with prices in euros"):
        imports.read_list(io.BytesIO(file.read_bytes()), currency="GBP")
    assert imports.read_list(io.BytesIO(file.read_bytes()), currency="GBP", columns={"price": "Price"}).rows


def test_a_preview_warns_that_a_file_without_a_pause_ends_it(shop: Shop, capsys: Output, tmp_path: Path) -> None:
    store(shop, ShopSettings(pause=Pause(active=True)))
    file = tmp_path / "shop.toml"
    file.write_text('name = "Lantern Books"')
    run("settings", "import", file)
    assert "The pause ends" in capsys.readouterr().out


def test_a_program_cannot_store_a_rate_for_the_rest_of_the_world_without_a_home_country(shop: Shop) -> None:
    with pytest.raises(InvalidInputError, match="home_country: is missing"):
        preview_settings(shop, ShopSettings(tax=Tax("20", {"*": "0"})))
