"""`bookstore audit` on the real queue, database and payment service in one process, with the fake Stripe."""

import argparse
import contextlib
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from bookstore.operation import order_archive
from bookstore.shop.books import catalogue, stock
from bookstore.shop.checks import audit as audit_module, audit_sources
from bookstore.shop.checks.audit import audit
from bookstore.shop.commands import audit as cli
from bookstore.shop.connection import Shop
from bookstore.shop.extensions.order_queue.archive_servicer import ShopArchiveServicer
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import FulfilmentServicer
from bookstore.shop.extensions.order_queue.ledger_state import LedgerState
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.payment import stripe_provider
from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from bookstore.shop.extensions.payment.stripe_provider import StripeProvider
from bookstore.shop.rules.accounts.audit import Rule
from bookstore.shop.rules.billing.bill_events import Received, Refund, RefundReported
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.money import FinishRefund
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.shop_book import ShopBook
from db_node.database_machine import Decide, OrderedCopies, Prepare, Restock
from db_node.node import _unseeded, seed
from db_node.witness import DatabaseWitness
from order_queue.records.archive_store import LastBackup
from order_queue.records.watermark import RecordWatermark
from tests.support.bookstore.local_database import LocalDatabase
from tests.support.fake_stripe import FakeStripe
from tests.support.order_queue import words
from tests.support.payment.local_payment import Stub
from tests.support.wording import Containing
from tests.unit.shop.checks.audited_books import Books, attempt
from utils.catalogue import load_catalogue
from utils.db_client.keys import stock_key
from utils.domain.charge_audit import ChargeRule
from utils.domain.order import BillTerms, PaymentMethod, PricedItem, Seller, Tender
from utils.pb.archive_pb2 import CheckArchiveResponse
from utils.pb.witness_pb2 import AcceptStoreLossResponse, Finding, SettleRequest, Verdict
from utils.two_phase_commit.messages import Decision


@pytest.fixture
def books(shop: Shop) -> Iterator[Books]:
    made = Books(shop)
    yield made
    shop.run(made.payment.participant.close)


@pytest.fixture
def stripe(books: Books, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeStripe]:
    monkeypatch.setattr(stripe_provider, "PAGE_SIZE", 2)
    with FakeStripe() as fake:
        books.stripe = StripeProvider(StripeConfig(secret_key=fake.key, api_base=fake.url), timeout_s=300)
        books.shop.provider = Stub(ProviderServicer(books.stripe))
        yield fake
        books.shop.run(books.stripe.disconnect)


@pytest.fixture
def command(books: Books, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Callable[..., Any]:
    """Runs the command, and returns its exit status and the lines that it printed."""
    monkeypatch.setattr(cli.cluster_audit, "addressed_nodes", lambda *_: ["unused:1"])
    monkeypatch.setattr(cli.cluster_audit.warnings, "print_advice", AsyncMock())
    monkeypatch.setattr(cli, "Shop", lambda **_: contextlib.nullcontext(books.shop))

    books.shop.cross_check = AsyncMock(**{"CrossCheck.return_value": Verdict(is_open=True)})

    def run(accept_lost_orders: int | None = None, accept_loss: list[str] | None = None) -> tuple[Any, list[str]]:
        status = 0
        capsys.readouterr()
        try:
            cli.run(Path(), argparse.Namespace(accept_lost_orders=accept_lost_orders, accept_loss=accept_loss))
        except SystemExit as stopped:
            status = stopped.code
        printed = capsys.readouterr()
        return status, (printed.out if status != 2 else printed.err).splitlines()

    return run


def test_the_command_exits_with_1_and_names_the_order(books: Books, command: Callable[[], Any]) -> None:
    books.approve(1)
    books.capture(1)
    assert command() == (0, ["Orders: 1. Payments: 1. Mismatches: 0."])
    books.capture(1, 1_000)
    mismatch = Containing("000-013", words.order_id(1), "capture", "1000", "1749")
    assert command() == (1, [mismatch, "Orders: 1. Payments: 1. Mismatches: 1."])


def test_an_evicted_payment_is_noted_and_a_later_missing_one_is_a_mismatch(books: Books) -> None:
    for number in (1, 2, 3):
        books.approve(number)
    books.capture(1)
    books.capture(2, 1_000)
    retention = books.payment.payments.retention
    retention.limit(1)
    retention.evict(finished_below=books.queue.machine.record(words.order_id(3)).position, added=0)
    assert books.found() == [(2, ChargeRule.CHARGED_WRONGLY), (3, ChargeRule.NOT_CHARGED)]
    assert audit(books.shop).notes == [Containing("Not checked", "old simulated payments", "(1)")]


def test_a_skipped_and_a_repeated_invoice_number_are_found(books: Books) -> None:
    terms = BillTerms(seller=Seller(), tender=Tender.CASH)
    for number, last_issued in enumerate((0, 2, 2), 1):
        books.queue.machine.ledger.issued["INV"] = last_issued
        books.queue.put(replace(words.billed(number, PaymentMethod.ON_COLLECTION), terms=terms))
        books.queue.execute(words.order_id(number))
    assert [it.detail for it in audit(books.shop).mismatches] == ["INV-000002 is missing", "INV-000003 is repeated"]


def test_a_payment_without_its_entry_is_found(books: Books, monkeypatch: pytest.MonkeyPatch) -> None:
    books.queue.put(replace(words.billed(1, PaymentMethod.PREPAYMENT), terms=BillTerms(seller=Seller())))
    books.queue.execute(words.order_id(1))
    books.happens(1, Received(1_000))
    assert books.found() == []
    monkeypatch.setattr(LedgerState, "with_entries", lambda _, before, after, *rest: after)
    books.happens(1, Received(1_500))
    assert books.found() == [(1, Rule.ENTRIES)]


def test_a_transfer_whose_full_refund_is_owed_counts_as_checked(books: Books, command: Callable[[], Any]) -> None:
    books.queue.put(words.billed(1, PaymentMethod.PREPAYMENT))
    books.queue.execute(words.order_id(1))
    books.happens(1, Received(2_999))
    books.happens(1, Refund())
    (refund,) = books.queue.machine.record(words.order_id(1)).bill.refunds
    books.happens(1, RefundReported(refund_id=refund.refund_id, state=RefundState.OWED))
    assert command() == (0, ["Orders: 1. Payments: 0. Mismatches: 0."])


def test_each_disagreement_is_found(books: Books, database: LocalDatabase) -> None:
    for number in (1, 2, 3, 4, 5):
        books.approve(number)
    books.capture(2, refund_code="REF-2")
    for number, code in ((3, ""), (4, "REF-other")):
        books.queue.commit(words.request_refund(number), words.change(words.order_id(number), FinishRefund("REF")))
        books.capture(number, refund_code=code)
    books.capture(5)
    database.seed("Book A")
    database.apply(Prepare((OrderedCopies(attempt(5), 5, {"Book A": 1}),), 0))
    books.queue.commit(words.enqueue(6), words.enqueue(7), words.complete(words.rejected(6), words.rejected(7)))
    books.capture(6)
    books.hold(7)
    books.capture(8)
    assert books.found() == [
        (1, ChargeRule.NOT_CHARGED),
        (2, Rule.REFUNDED_FOR_NOTHING),
        (3, Rule.NOT_REFUNDED),
        (4, Rule.REFUND_CONTRADICTED),
        (5, Rule.RESERVED),
        (6, ChargeRule.CHARGED_FOR_NOTHING),
        (7, Rule.HELD),
        (8, ChargeRule.CHARGED_FOR_NOTHING),
    ]


def test_work_in_flight_is_no_mismatch(books: Books, monkeypatch: pytest.MonkeyPatch) -> None:
    books.queue.commit(words.enqueue(1), words.enqueue(2))
    books.hold(1)
    books.capture(2)
    for number in (3, 4):
        books.approve(number)
        books.capture(number)
    books.queue.commit(words.request_refund(3))
    read_journal = audit_module.read_journal

    def after_more_work(shop: Shop) -> Any:
        books.queue.commit(words.request_refund(4))
        books.capture(4, refund_code="REF-4")
        books.approve(5)
        books.capture(5)
        return read_journal(shop)

    monkeypatch.setattr(audit_module, "read_journal", after_more_work)
    report = audit(books.shop)
    assert (report.mismatches, report.notes) == ([], ["Not checked: orders in progress (5)."])


def test_a_stopped_shop_gets_the_cause_and_one_command_for_all_losses(books: Books, command: Callable[[], Any]) -> None:
    findings = [Finding(store=store, cause=f"{store} is lost.") for store in ("order_queue", "db_node")]
    books.shop.cross_check.CrossCheck.return_value = Verdict(findings=findings)
    status, lines = command()
    assert (status, [line.split()[0] for line in lines]) == (1, ["order_queue", "db_node"])
    assert all(line.endswith("audit --accept-loss order_queue db_node`.") for line in lines)
    books.shop.cross_check.CrossCheck.return_value = Verdict(unreachable=["postgres"])
    assert command() == (2, [Containing("takes no orders", "PostgreSQL")])


def test_the_owner_is_told_if_there_is_no_loss_to_accept(books: Books, command: Callable[..., Any]) -> None:
    books.shop.cross_check.AcceptStoreLoss.return_value = AcceptStoreLossResponse()
    assert command(accept_loss=["order_queue"]) == (0, [Containing("nothing to accept")])


def test_the_owner_is_told_how_to_reopen_after_a_loss(books: Books, command: Callable[..., Any]) -> None:
    accepted = AcceptStoreLossResponse(missing=["Something is lost."], must_catch_up=True)
    books.shop.cross_check.AcceptStoreLoss.return_value = accepted
    assert command(accept_loss=["db_node"]) == (
        0,
        ["Something is lost.", Containing("sells and packs nothing", "settings reopen`")],
    )


def test_lost_records_are_a_mismatch(books: Books, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(order_archive, "check_archive", lambda *_, **__: CheckArchiveResponse(missing=3))
    (mismatch,) = audit(books.shop).mismatches
    assert str(mismatch).startswith("a completed order has no record: PostgreSQL has lost 3; `restore --records`")


def test_after_a_loss_is_accepted_only_the_payments_of_the_lost_orders_are_excused(
    books: Books, command: Callable[..., Any]
) -> None:
    books.approve(1)
    books.capture(1)
    books.queue.evict(1)
    keeper = AsyncMock(missing=1, outdated_ids=[], has_accepted_changes=False)
    keeper.last_backup.return_value = LastBackup()
    keeper.recorded = lambda: RecordWatermark(0)
    keeper.accept_loss.side_effect = lambda orders: setattr(keeper, "missing", keeper.missing - orders)
    postgres = AsyncMock(**{"find.return_value": []})
    replica = ShopReplica(*books.queue.shared, archive=postgres, keeper=keeper)
    books.shop.archive = books.shop.fulfilment = Stub(ShopArchiveServicer(replica), FulfilmentServicer(replica))
    assert command()[0] == 1
    assert command(accept_lost_orders=1) == (0, [Containing("No lost order", "backup")])
    assert command() == (0, [Containing("Not checked", "lost orders", "(1)"), "Orders: 0. Payments: 1. Mismatches: 0."])
    books.capture(2)
    assert books.found() == [(2, ChargeRule.CHARGED_FOR_NOTHING)]


@pytest.mark.parametrize(("missing", "advice"), [(0, "try again later"), (3, "--accept-lost-orders 3")])
def test_an_audit_during_payments_rebuild_is_incomplete(
    books: Books, command: Callable[[], Any], monkeypatch: pytest.MonkeyPatch, missing: int, advice: str
) -> None:
    books.approve(1)
    monkeypatch.setattr(order_archive, "check_archive", lambda *_, **__: CheckArchiveResponse(missing=missing))
    monkeypatch.setattr(books.payment.servicer, "_is_rebuilding", lambda: True)
    monkeypatch.setattr(audit_sources, "REBUILD_WAIT_S", 0)
    status, lines = command()
    assert status == 2
    assert "the payment service is rebuilding its journal" in lines[-1]
    assert advice in lines[-1]


def test_an_audit_waits_for_a_short_rebuild(
    books: Books, command: Callable[[], Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    books.approve(1)
    books.capture(1)
    answers = iter([True])
    monkeypatch.setattr(books.payment.servicer, "_is_rebuilding", lambda: next(answers, False))
    monkeypatch.setattr(audit_sources, "REBUILD_WAIT_S", 600)
    status, lines = command()
    assert (status, lines[-1]) == (0, "Orders: 1. Payments: 1. Mismatches: 0.")


def test_bills_are_compared_with_stripe(books: Books, stripe: FakeStripe) -> None:
    pages = {number: books.bill(number) for number in (1, 2, 3, 4, 5)}
    for number in (1, 2, 3, 4):
        stripe.pay(pages[number].url)
    for number in (1, 2, 3):
        payment_id = stripe.session(pages[number].url)["payment_intent"]
        books.happens(number, Received(2_999, pages[number].session_id, payment_id))
    for cents in (100, 200, 300):
        refund_id = stripe.refund_in_dashboard(pages[2].url, cents)
        books.happens(2, RefundReported(RefundState.SUCCEEDED, "", refund_id, cents))
    # The shop has not read the refund of order 3 and the payment of order 4 yet.
    stripe.refund_in_dashboard(pages[3].url, 500)
    assert books.found() == []
    books.happens(1, RefundReported(RefundState.SUCCEEDED, "", "re_unknown", 50))
    books.happens(5, Received(2_999, pages[5].session_id, "pi_unknown"))
    assert [(words.number_of(it.order_id), it.detail) for it in audit(books.shop).mismatches] == [
        (1, Containing("0 cents refunded", "provider", "50")),
        (5, Containing("0 cents paid", "provider", "2999")),
    ]
    # By now the shop should have read those events.
    stripe.advance(31 * 86_400)
    assert [number for number, _ in books.found()] == [1, 3, 4, 5]


def test_a_payment_that_no_order_knows_is_listed_until_it_is_refunded(books: Books, stripe: FakeStripe) -> None:
    books.bill(1)
    lost, foreign = words.billed(2), words.billed(3)
    stripe.pay(url := books.open_page(lost).url)
    stripe.pay(books.open_page(replace(foreign, terms=replace(foreign.terms, shop_name="Tea House"))).url)
    report = audit(books.shop)
    (mismatch,) = report.mismatches
    payment_id = stripe.session(url)["payment_intent"]
    assert str(mismatch) == Containing(lost.order_id, "no order knows", "£29.99", payment_id, "001-041")
    assert report.notes == [Containing("Not checked", "other shops", "Tea House (1)")]
    stripe.refund_in_dashboard(url)
    assert books.found() == []


def test_a_payment_on_an_orders_other_page_is_listed_until_it_is_refunded(books: Books, stripe: FakeStripe) -> None:
    books.bill(1)
    stripe.pay((page := books.bill(2)).url)
    books.happens(2, Received(2_999, page.session_id, stripe.session(page.url)["payment_intent"]))
    urls = [books.open_page(words.billed(number)).url for number in (1, 2)]
    for url in urls:
        stripe.pay(url)
    assert books.found() == [(1, Rule.UNKNOWN_PAYMENT), (2, Rule.UNKNOWN_PAYMENT)]
    for url in urls:
        stripe.refund_in_dashboard(url)
    assert books.found() == []


def test_an_audit_that_cannot_see_stripe_says_so(books: Books, stripe: FakeStripe, command: Callable[[], Any]) -> None:
    books.bill(1)
    stripe.is_down = True
    status, lines = command()
    assert (status, lines[-1].partition(":")[0]) == (2, "The audit could not be completed")
    books.shop.provider = Stub(ProviderServicer(None))
    assert command()[1][0] == Containing("Not checked", "STRIPE_SECRET_KEY", "(1)")


class Sales:
    """Writes the database's side and the queue's side of a sale separately. Each order is for one copy."""

    def __init__(self, books: Books, database: LocalDatabase) -> None:
        self.books, self.database = books, database

    def add_book(self, title: str, copies: int) -> ShopBook:
        return catalogue.add_book(self.books.shop, title, price="12.50", copies=str(copies))

    def count(self, title: str, copies: int) -> None:
        shop, book = self.books.shop, catalogue.get_book(self.books.shop, title)
        seen = stock.count_baseline(shop, book)
        stock.set_stock(shop, book.book_id, copies, seen, request_id=f"count {copies}", is_count=True)

    def enqueue(self, number: int, key: str) -> None:
        order = words.order_of(number, PricedItem(key, 1, 1_250))
        self.books.queue.commit(replace(words.enqueue(number), order=order, delivery=b"an address"))

    def take(self, number: int, key: str) -> None:
        self.database.apply(Prepare((OrderedCopies(attempt(number), self.position(number), {key: 1}),), 0))
        self.database.apply(Decide((Decision(attempt(number), commit=True, position=0),)))

    def approve(self, number: int) -> None:
        self.books.queue.commit(words.complete(words.approved(number)))
        self.books.capture(number, 1_250)

    def sell(self, number: int, key: str) -> None:
        self.enqueue(number, key)
        self.take(number, key)
        self.approve(number)

    def restock(self, number: int, key: str) -> None:
        self.database.apply(Restock(words.order_id(number), self.position(number), {key: 1}))

    def refund(self, number: int, key: str) -> None:
        self.books.queue.commit(words.request_refund(number))
        self.restock(number, key)
        self.books.capture(number, 1_250, "REF")
        self.books.queue.commit(words.change(words.order_id(number), FinishRefund("REF")))

    def position(self, number: int) -> int:
        return self.books.queue.machine.record(words.order_id(number)).position

    def findings(self) -> tuple[int, list[str], list[str]]:
        report = audit(self.books.shop)
        return report.books, list(map(str, report.mismatches)), report.notes


@pytest.fixture
def sales(books: Books, database: LocalDatabase) -> Sales:
    return Sales(books, database)


def test_a_copy_that_no_refund_has_returned_is_a_mismatch_that_names_the_title(
    sales: Sales, command: Callable[[], Any]
) -> None:
    key = sales.add_book("Klep", 3).key
    catalogue.edit_book(sales.books.shop, "Klep", title="Kelp")
    for number in (1, 2):
        sales.sell(number, key)
    sales.refund(1, key)
    catalogue.change_stock(sales.books.shop, "Kelp", 4)
    compared = "Books whose stock was compared with their movements: 1."
    assert command() == (0, [compared, "Orders: 2. Payments: 2. Mismatches: 0."])
    sales.restock(2, key)
    mismatch = Containing("“Kelp”", "stock of 7", "leave 6")
    assert command() == (1, [mismatch, compared, "Orders: 2. Payments: 2. Mismatches: 1."])


def test_an_approved_order_that_took_no_copy_is_a_mismatch(sales: Sales) -> None:
    sales.enqueue(1, sales.add_book("Kelp", 1).key)
    sales.approve(1)
    assert [mismatch.rule for mismatch in audit(sales.books.shop).mismatches] == [Rule.MOVEMENTS]


def test_an_upgraded_shop_is_clean_before_and_after_a_books_first_movement(sales: Sales) -> None:
    for key in ("Kelp", "Never ordered", "Book A", "Lab Edition 3fa9"):
        sales.database.seed(key)
    for number, key in enumerate(("Kelp", "Kelp", "Book A", "Lab Edition 3fa9"), 1):
        sales.sell(number, key)
    assert sales.findings() == (0, [], [Containing("Not checked", "no recorded movement", "(3)")])
    catalogue.change_stock(sales.books.shop, "Kelp", 1)
    sales.refund(1, "Kelp")
    sales.sell(5, "Kelp")
    assert sales.findings() == (1, [], [Containing("Not checked", "no recorded movement", "(2)")])


@pytest.mark.parametrize("seeder", ["the primary", "the witness"])
def test_a_sample_book_is_checked_from_its_first_sale(sales: Sales, seeder: str) -> None:
    database, shop = sales.database, sales.books.shop
    (book, *_) = load_catalogue()
    if seeder == "the primary":
        shop.run(seed, database.consensus, database.machine, [book])
    else:
        witness = DatabaseWitness(database.consensus, database.machine, partial(_unseeded, database.machine, [book]))
        shop.run(witness.Settle, SettleRequest(identity='{"version": 1}'), None)
    sales.sell(1, book.title)
    shop.run(shop.database.decrement_stock, book.title, 2, timeout_s=1)
    shop.run(shop.database.write, stock_key(book.title), 50, timeout_s=1)
    sales.sell(2, book.title)
    sales.refund(1, book.title)
    assert sales.findings() == (1, [], [])

    seven_copies = words.order_of(3, PricedItem(book.title, 7, 100))
    sales.books.queue.commit(replace(words.enqueue(3), order=seven_copies, delivery=b"an address"))
    sales.take(3, book.title)
    sales.books.queue.commit(words.complete(words.approved(3)))
    sales.books.capture(3, 700)
    assert sales.findings() == (1, [Containing(book.title, "stock of 49", "leave 43")], [])


def test_stock_in_flight_is_no_mismatch(sales: Sales, monkeypatch: pytest.MonkeyPatch) -> None:
    for title in ("Taken", "Restocked", "Sold meanwhile", "Quiet"):
        sales.add_book(title, 2)
    sales.enqueue(1, "Taken")
    sales.take(1, "Taken")
    sales.sell(2, "Restocked")
    sales.books.queue.commit(words.request_refund(2))
    sales.restock(2, "Restocked")
    iter_orders = audit_module.iter_orders

    def after_a_sale(shop: Shop) -> Any:
        sales.sell(3, "Sold meanwhile")
        return iter_orders(shop)

    monkeypatch.setattr(audit_module, "iter_orders", after_a_sale)
    busy = Containing("Not checked", "in progress", "(3)")
    assert sales.findings() == (1, [], ["Not checked: orders in progress (2).", busy])


@pytest.mark.parametrize("loss", [{"missing": 1}, {"has_accepted_loss": True}], ids=["reported", "accepted"])
def test_a_difference_that_a_lost_order_may_explain_is_only_noted(
    sales: Sales, monkeypatch: pytest.MonkeyPatch, loss: dict[str, Any]
) -> None:
    for title in ("Kelp", "Dulse"):
        sales.add_book(title, 2)
    sales.database.sell("Kelp")
    monkeypatch.setattr(order_archive, "check_archive", lambda *_, **__: CheckArchiveResponse(**loss))
    report = audit(sales.books.shop)
    assert Rule.MOVEMENTS not in [mismatch.rule for mismatch in report.mismatches]
    assert (report.books, report.notes[-1]) == (1, Containing("Not checked", "stock", "lost orders", "(1)"))


def test_missing_copies_and_a_negative_number_on_hand_are_noted(sales: Sales) -> None:
    sales.sell(1, sales.add_book("Kelp", 1).key)
    sales.count("Kelp", 0)
    assert sales.findings() == (1, [], [Containing("“Kelp”", "did not find", "(1)")])
    sales.books.queue.commit(words.change(words.order_id(1), Ship("list"), 1, "ada"))
    level = "-1 on hand = 0 available + 0 committed − 1 missing"
    assert sales.findings() == (1, [], [Containing("Count “Kelp” again", f"{level}")])
