"""Going live returns the copies that test orders and practice sales hold, exactly once."""

import contextlib
import itertools
import secrets
import time
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.back_office import going_live as finisher
from bookstore.shop import going_live, storage
from bookstore.shop.books import catalogue, levels, stock
from bookstore.shop.checks.audit_stock import StockAudit
from bookstore.shop.errors import ShopError, UnavailableError
from bookstore.shop.extensions.order_queue.commands import SetLive
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.orders.order_status import needs_attention
from bookstore.shop.rules.record.order_states import UNSENT
from bookstore.shop.sales import bills, orders, owner_orders, refunds, telephone
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import LIVE
from tests.support.back_office.stocking import add
from tests.support.bookstore.local_database import import_text
from tests.support.bookstore.local_executors import LocalExecutors
from tests.unit.shop.example_settings import store
from utils.db_client.client import Operation
from utils.db_client.keys import stock_key
from utils.domain.movements import MOVEMENTS_MAX, MovementKind
from utils.domain.order import PricedItem, Tender
from utils.settings import stored


class Trial:
    """A shop in test mode, with five copies each of Kelp and Dulse. An order takes one copy of each named book."""

    def __init__(self, office: LocalOffice, executors: LocalExecutors) -> None:
        self.office, self.shop, self.executors = office, office.shop, executors
        self._ids = {title: add(office.shop, title) for title in ("Kelp", "Dulse")}

    def online(self, *titles: str) -> str:
        return self.executors.place_test_order(*(PricedItem(title, 1, 1_250) for title in titles))

    def shipped(self, *titles: str) -> str:
        return self.shop.change(self.online(*titles), Ship("list"), operator="Mia").order_id

    def counter(self, *titles: str) -> str:
        return owner_orders.sell_at_counter(self.shop, self._copies(titles), Tender.CASH, **self._entry()).order_id

    def telephone(self, *titles: str) -> str:
        caller = telephone.Caller("Ada", "ada@example.com", telephone.COLLECTION.name, "onCollection")
        return owner_orders.enter_telephone_order(self.shop, self._copies(titles), caller, **self._entry()).order_id

    def part_paid(self, *titles: str) -> str:
        return bills.record_payment(self.shop, self.telephone(*titles), "1.00", operator="Mia").order_id

    def collected_unpaid(self, *titles: str) -> str:
        order_id = self.telephone(*titles)
        record = bills.record_payment(self.shop, order_id, f"{12.5 * len(titles):.2f}", operator="Mia")
        self.shop.change(order_id, Ship("list", is_collected=True), operator="Mia")
        payment = next(number for number, entry in enumerate(record.entries, 1) if entry.kind == "payment")
        return bills.reverse_entry(self.shop, order_id, payment, operator="Mia").order_id

    def count(self, copies: int) -> None:
        seen = stock.count_baseline(self.shop, catalogue.get_book(self.shop, "Kelp"))
        stock.set_stock(self.shop, self._ids["Kelp"], copies, seen, request_id=secrets.token_hex(8), is_count=True)

    def edit(self, copies: int) -> None:
        seen = stock.Baseline.of(catalogue.get_book(self.shop, "Kelp"))
        stock.set_stock(self.shop, self._ids["Kelp"], copies, seen, request_id=secrets.token_hex(8))

    def adjust(self, copies: int, kind: MovementKind) -> None:
        stock.adjust_stock(self.shop, catalogue.get_book(self.shop, "Kelp"), copies, kind=kind)

    def go_live(self) -> None:
        store(self.shop, LIVE)

    def available(self) -> tuple[object, object]:
        return self.office.database.value(stock_key("Kelp")), self.office.database.value(stock_key("Dulse"))

    def assert_settled(self, *, kelp: int, dulse: int = 5) -> None:
        """These copies are on sale, no order holds any or is left for the owner, and the audit agrees."""
        found = levels.exact_levels(self.shop, catalogue.list_books(self.shop))
        assert found == {"Kelp": levels.Level(kelp, committed=0), "Dulse": levels.Level(dulse, committed=0)}
        audit = StockAudit(self.shop)
        for record in orders.iter_orders(self.shop):
            assert (needs_attention(record), record.fulfilment in UNSENT) == (False, False)
            audit.add(record)
        report = audit.finish()
        assert (report.books, report.mismatches) == (2, [])

    def _copies(self, titles: tuple[str, ...]) -> dict[str, int]:
        return {self._ids[title]: 1 for title in titles}

    def _entry(self) -> dict[str, Any]:
        return {"key": secrets.token_hex(8), "operator": "Mia"}


Place = Callable[..., str]
HOLDING = [Trial.online, Trial.telephone, Trial.part_paid]
GONE = [Trial.shipped, Trial.counter, Trial.collected_unpaid]


@pytest.fixture
def trial(office: LocalOffice, executors: LocalExecutors, monkeypatch: pytest.MonkeyPatch) -> Trial:
    # A person's steps never fall into the same millisecond.
    ticks = itertools.count(time.time_ns(), 1_000_000)
    monkeypatch.setattr(time, "time_ns", lambda: next(ticks))
    return Trial(office, executors)


def test_the_only_copy_is_on_sale_again(trial: Trial) -> None:
    trial.edit(1)
    trial.online("Kelp")
    assert trial.available() == (0, 5)
    trial.go_live()
    trial.assert_settled(kelp=1)
    page = trial.office.get(f"/office/orders/{trial.executors.records[0].number}")
    assert "only a test, and the shop has gone live" in page.text


@pytest.mark.parametrize("place", HOLDING + GONE)
def test_copies_return_once_although_the_import_and_the_refund_are_repeated(trial: Trial, place: Place) -> None:
    order_id = place(trial, "Kelp", "Dulse")
    assert trial.available() == (4, 4)
    trial.go_live()
    trial.assert_settled(kelp=5)
    trial.go_live()
    refunds.refund_order(trial.shop, order_id, operator="Mia", reason="It was a test.")
    trial.assert_settled(kelp=5)


@pytest.mark.parametrize(("restock", "kelp"), [(True, 5), (False, 4)])
@pytest.mark.parametrize("place", [Trial.online, Trial.counter])
def test_the_owners_own_refund_stands(trial: Trial, place: Place, restock: bool, kelp: int) -> None:
    refunds.refund_order(trial.shop, place(trial, "Kelp"), operator="Mia", reason="A test.", restock=restock)
    trial.go_live()
    trial.assert_settled(kelp=kelp)


def test_only_the_rest_of_a_partly_returned_sale_comes_back(trial: Trial) -> None:
    order_id = trial.counter("Kelp", "Dulse")
    refunds.refund_part(trial.shop, order_id, operator="Mia", reason="Returned.", copies=[("Kelp", 1)])
    bills.cancel_order(trial.shop, trial.telephone("Dulse"), operator="Mia")
    trial.go_live()
    trial.assert_settled(kelp=5)


@pytest.mark.parametrize("counted", [0, 4, 5, 9])
@pytest.mark.parametrize("place", HOLDING + GONE)
def test_a_counted_book_ends_with_exactly_the_counted_copies(trial: Trial, place: Place, counted: int) -> None:
    place(trial, "Kelp", "Dulse")
    trial.count(counted)
    trial.go_live()
    trial.assert_settled(kelp=counted)


@pytest.mark.parametrize(
    ("column", "listed", "kelp"),
    [("On hand", 4, 4), ("On hand", 7, 7), ("Available", 4, 4), ("Available", 7, 7), ("Price", 9, 5)],
)
def test_an_imported_stock_stands_too(trial: Trial, column: str, listed: int, kelp: int) -> None:
    trial.counter("Kelp", "Dulse")
    import_text(trial.shop, f"Title,{column}\nKelp,{listed}")
    trial.go_live()
    trial.assert_settled(kelp=kelp)


def test_an_outdated_count_that_the_import_ignores_keeps_no_copy_back(trial: Trial) -> None:
    import_text(trial.shop, "Title,On hand\nKelp,6")
    trial.counter("Kelp")
    import_text(trial.shop, "Title,On hand,Price\nKelp,6,9")
    trial.go_live()
    trial.assert_settled(kelp=6)


@pytest.mark.parametrize(
    "repair",
    [
        lambda trial: trial.edit(5),
        lambda trial: trial.adjust(1, MovementKind.RETURN),
        lambda trial: trial.shop.run(trial.shop.database.write, stock_key("Kelp"), 5, timeout_s=5),
    ],
    ids=["edit", "return without an order", "plain write"],
)
@pytest.mark.parametrize("place", [Trial.online, Trial.telephone, Trial.counter])
def test_a_copy_that_the_owner_has_put_back_is_not_added_again(
    trial: Trial, place: Place, repair: Callable[[Trial], object]
) -> None:
    place(trial, "Kelp", "Dulse")
    repair(trial)
    trial.go_live()
    trial.assert_settled(kelp=5)


def test_a_delivery_or_an_earlier_count_keeps_no_copy_back(trial: Trial) -> None:
    trial.counter("Kelp")
    trial.count(4)
    trial.counter("Kelp")
    order_id = trial.online("Kelp")
    trial.count(3)
    trial.counter("Kelp")
    trial.shop.change(order_id, Ship("list"), operator="Mia")
    trial.adjust(10, MovementKind.DELIVERY)
    trial.go_live()
    trial.assert_settled(kelp=13)


def test_a_book_whose_history_is_too_short_to_tell_keeps_its_stock(trial: Trial) -> None:
    trial.counter("Kelp")
    trial.count(5)
    delivery = storage.cause_of(MovementKind.DELIVERY, "Mia")
    for _ in range(MOVEMENTS_MAX):
        storage.transact(trial.shop, [Operation(stock_key("Kelp"), add=1)], (), delivery)
    trial.go_live()
    trial.assert_settled(kelp=5 + MOVEMENTS_MAX)


@contextlib.contextmanager
def dying_after(trial: Trial, changes: int) -> Iterator[None]:
    """Lets this many calls change the queue or the database, and loses the response to the last one."""
    run, office = trial.shop.run, trial.office
    left = changes

    def state() -> object:
        return office.queue.harness.machine.last_command, office.database.machine.keyspace.writes

    def run_and_die(*arguments: Any, **options: Any) -> Any:
        nonlocal left
        before = state()
        result = run(*arguments, **options)
        left -= state() != before
        if not left:
            raise UnavailableError("the process died")
        return result

    with mock.patch.object(trial.shop, "run", run_and_die), pytest.raises(UnavailableError):
        yield


@pytest.mark.parametrize("changes", range(1, 14))
def test_going_live_can_stop_after_any_change_and_be_repeated(trial: Trial, changes: int) -> None:
    mixed = [place("Kelp", "Dulse") for place in (trial.online, trial.telephone, trial.counter)]
    trial.edit(7)
    trial.online("Kelp")
    with dying_after(trial, changes):
        trial.go_live()
    trial.go_live()
    trial.assert_settled(kelp=7)
    for order_id in mixed:
        refunds.refund_order(trial.shop, order_id, operator="Mia", reason="It was a test.")
    trial.assert_settled(kelp=7)


def test_a_count_during_an_interruption_stands(trial: Trial) -> None:
    trial.online("Kelp", "Dulse")
    stock.adjust_stock(trial.shop, catalogue.get_book(trial.shop, "Dulse"), 1, kind=MovementKind.RETURN)
    # The fourth change is the order's refund, which restocks neither book.
    with dying_after(trial, 4):
        trial.go_live()
    trial.count(5)
    trial.go_live()
    trial.assert_settled(kelp=5)


def test_the_back_office_returns_the_copies_of_pending_and_late_orders(
    trial: Trial, monkeypatch: pytest.MonkeyPatch
) -> None:
    queue = trial.office.queue
    queue.executors_run = False
    trial.online("Kelp")
    with pytest.raises(UnavailableError, match=r"settings are stored.*still being processed.*keeps trying"):
        trial.go_live()

    def recover() -> None:
        queue.executors_run = True

    def order_late() -> None:
        assert trial.available() == (5, 5)
        trial.online("Dulse")
        monkeypatch.setattr(going_live, "LATE_ORDERS_MS", 0)

    pauses = iter([recover, order_late])
    monkeypatch.setattr(finisher, "time", mock.Mock(sleep=lambda _: next(pauses)()))
    finisher.finish_going_live(trial.office.config)
    trial.assert_settled(kelp=5)


def test_nothing_is_refunded_while_going_live_is_refused(trial: Trial) -> None:
    trial.online("Kelp")
    trial.office.queue.harness.replica.awaits_postgres = lambda: True
    with pytest.raises(ShopError, match="without PostgreSQL"):
        trial.go_live()
    assert (going_live.return_copies(trial.shop), trial.available()) == (False, (4, 5))


def test_real_orders_keep_their_copies(trial: Trial) -> None:
    trial.go_live()
    trial.counter("Kelp")
    trial.telephone("Dulse")
    trial.go_live()
    assert trial.available() == (4, 4)


def test_a_shop_that_an_earlier_release_made_live_keeps_its_stock(trial: Trial) -> None:
    trial.online("Kelp")
    trial.counter("Dulse")
    trial.office.queue.harness.commit(SetLive(live=True))
    storage.transact(trial.shop, [Operation(key, value) for key, value in stored.encode(LIVE).items()], ())
    finisher.finish_going_live(trial.office.config)
    store(trial.shop, replace(LIVE, prepayment=None))
    store(trial.shop, LIVE)
    assert trial.available() == (4, 4)
