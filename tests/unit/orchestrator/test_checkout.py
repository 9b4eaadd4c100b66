"""Tests how the orchestrator accepts an order and waits for its result, without HTTP."""

import threading
from concurrent.futures import ThreadPoolExecutor

import msgspec
import pytest

from bookstore.shop.extensions.orchestrator.billing import Billing
from bookstore.shop.extensions.orchestrator.sale import ShopSales
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.model.problems import (
    ComponentUnavailable,
    KeyReused,
    OrderNotFound,
    OrderUnconfirmed,
    QueueFull,
    RequestInvalid,
    TotalRaised,
)
from orchestrator.status.order_lookup import CheckoutLimits
from orchestrator.status.recent_orders import AVAILABLE_S, REMEMBERED_MAX, RecentOrders
from orchestrator.verification import Verdict
from order_queue import queue_commands
from tests.support.orchestrator.fakes import (
    BOOK,
    CARD_NUMBER,
    CVV,
    INSTRUMENT,
    PASSED,
    SEALER,
    UNAVAILABLE,
    FakePrices,
    FakeProvider,
    fail_first,
)
from tests.support.order_queue import words
from tests.support.waiting import TIMEOUT_S
from tests.unit.orchestrator.checkout_on_fakes import CheckoutOnFakes
from utils.clocks.vector_clock import VectorClock
from utils.cluster.upgrades import not_finished
from utils.domain.delivery import Delivery
from utils.domain.order import OrderItem, PricedItem, Reason
from utils.domain.order_result import OrderState
from utils.rpc.errors import DeadlineExceeded, InvalidArgument, NotLeader, ResourceExhausted
from utils.settings.schema import ShopSettings

REJECTED = Verdict((Reason("card_expired", "The card has expired."),), 9, VectorClock(), None, ())


def test_an_accepted_order_has_its_delivery_details_only_in_encrypted_form() -> None:
    shop = CheckoutOnFakes()
    record = shop.order(giftMessage="Happy birthday!", userComment="Ring twice.")
    delivery = Delivery.decoded(SEALER.open(record.delivery, record.order_id))
    assert (delivery.customer.name, delivery.address.street, delivery.shipping_method) == (
        "Ada Lovelace", "12 St", "Express",
    )  # fmt: skip
    assert (delivery.gift_wrapping, delivery.gift_message, delivery.comment) == (True, "Happy birthday!", "Ring twice.")
    assert b"Lovelace" not in msgspec.msgpack.encode(record)


def test_an_order_is_priced_verified_accepted_and_completed() -> None:
    shop = CheckoutOnFakes()
    record = shop.order_and_wait()
    assert (record.state, record.confirmation_code) == (OrderState.APPROVED, "OK-1")
    order = shop.queue.records[record.order_id].order
    assert order is not None
    assert order.items == (PricedItem("Book A", 1, 1000), PricedItem("Book B", 2, 250))
    assert (order.shipping_cents, order.amount_cents) == (499, 1999)
    assert (order.instrument, order.risk_score, order.suggested_books) == (INSTRUMENT, 7, (BOOK,))
    assert order.clock == {"orchestrator": 1}
    assert shop.queue.calls == ["enqueue"]


@pytest.mark.parametrize(("title", "notify"), [("Lab Edition 0a1b", False), ("Lab Edition", True)])
def test_the_labs_orders_send_no_email(title: str, notify: bool) -> None:
    shop = CheckoutOnFakes()
    identities = shop.checkout.sales.identities
    billing = Billing(identities, FakeProvider(), origins=())
    shop.checkout.sales = ShopSales(identities, FakePrices(**{title: 1500}), ShopSettings, billing, sends_email=True)
    assert shop.order(items=[{"name": title, "quantity": 1}]).order.notify is notify


@pytest.mark.parametrize(
    ("titles", "from_lab"), [(["Lab Edition 0a1b"], True), (["Emma"], False), (["Lab Edition 0a1b", "Emma"], False)]
)
def test_only_the_labs_book_gets_an_order_marked(titles: list[str], from_lab: bool) -> None:
    shop = CheckoutOnFakes()
    shop.checkout.sales.books = FakePrices(**dict.fromkeys(titles, 700))
    assert shop.order(items=[{"name": title, "quantity": 1} for title in titles]).order.from_lab is from_lab


def test_the_queue_gets_the_discount_code() -> None:
    assert CheckoutOnFakes().order(discountCode="SPRING").order.discount_code == "SPRING"


def test_nothing_of_the_card_reaches_the_queue() -> None:
    shop = CheckoutOnFakes()
    shop.order()
    kept = repr(shop.queue.records)
    assert "last_four='1111'" in kept
    assert CARD_NUMBER not in kept
    assert CVV not in kept
    assert "ada@example.com" not in kept


def test_a_book_that_is_not_for_sale_is_left_to_verification() -> None:
    shop = CheckoutOnFakes(REJECTED)
    shop.order(items=[{"name": "Book A", "quantity": 1}, {"name": "Nobody wrote this", "quantity": 1}])
    (priced,) = shop.verifier.orders
    assert priced.unknown_titles == ("Nobody wrote this",)
    assert priced.items == (PricedItem("Book A", 1, 1000),)
    assert priced.requested[1] == OrderItem("Nobody wrote this", 1)


def test_an_order_above_the_payment_limit_is_refused() -> None:
    shop = CheckoutOnFakes()
    shop.checkout.sales.books = FakePrices(**{"Book A": 10**9, "Book B": 1})
    with pytest.raises(RequestInvalid, match="limit for a single payment"):
        shop.order(items=[{"name": "Book A", "quantity": 10_000}])
    assert shop.verifier.orders == []


@pytest.mark.parametrize("key", [None, "key"])
def test_a_rejection_is_recorded_before_it_is_returned(key: str | None) -> None:
    shop = CheckoutOnFakes(REJECTED)
    record = shop.order(key)
    assert (record.state, record.reasons, record.risk_score) == (OrderState.REJECTED, REJECTED.reasons, 9)
    assert shop.queue.records == {record.order_id: record}
    assert "enqueue" not in shop.queue.calls


@pytest.mark.parametrize("error", [UNAVAILABLE, DeadlineExceeded("late"), ResourceExhausted("full")])
def test_a_rejection_with_a_key_is_not_returned_unless_it_is_recorded(error: Exception) -> None:
    shop = CheckoutOnFakes(REJECTED)
    shop.queue.before = fail_first(1, "record_rejection", error)
    with pytest.raises(ComponentUnavailable):
        shop.order("key")
    assert shop.order("key").reasons == REJECTED.reasons


def test_a_rejection_without_a_key_is_returned_even_if_the_queue_is_unavailable() -> None:
    shop = CheckoutOnFakes(REJECTED)
    shop.queue.before = fail_first(1, "record_rejection", UNAVAILABLE)
    record = shop.order()
    assert (record.state, record.reasons, record.order) == (OrderState.REJECTED, REJECTED.reasons, None)


def test_an_unverified_order_is_neither_accepted_nor_recorded() -> None:
    shop = CheckoutOnFakes()
    shop.verifier.failure = ComponentUnavailable("fraud detection is unavailable")
    with pytest.raises(ComponentUnavailable):
        shop.order("key")
    assert shop.queue.records == {}
    shop.verifier.failure = None
    assert shop.order("key").state is OrderState.PENDING


def test_an_order_survives_the_restart_of_a_verification_service() -> None:
    shop = CheckoutOnFakes()

    def recovers_after_a_second() -> None:
        unavailable = sum(shop.pauses) < 1
        shop.verifier.failure = ComponentUnavailable("fraud detection is unavailable") if unavailable else None

    shop.verifier.meanwhile = recovers_after_a_second
    assert shop.order("key").state is OrderState.PENDING
    assert len(shop.verifier.orders) == 3


def test_verification_is_retried_only_while_time_is_left_for_the_queue() -> None:
    # Checkout stops retrying 3.5 s before the deadline, to leave time for one delay and one call to the queue.
    shop = CheckoutOnFakes(accept_s=3.6)
    shop.verifier.failure = ComponentUnavailable("fraud detection is unavailable")
    with pytest.raises(ComponentUnavailable):
        shop.order()
    assert len(shop.verifier.orders) > 1
    assert "enqueue" not in shop.queue.calls


@pytest.mark.parametrize("error", [UNAVAILABLE, DeadlineExceeded("late")])
def test_an_enqueue_that_stays_unknown_is_reported_as_unconfirmed_with_the_order_id(error: Exception) -> None:
    shop = CheckoutOnFakes()
    shop.queue.after = fail_first(1, "enqueue", error)
    with pytest.raises(OrderUnconfirmed) as raised:
        shop.order("key")
    assert raised.value.status == 503
    assert raised.value.retry_after_s
    assert list(shop.queue.records) == [raised.value.order_id]
    assert "reject" not in raised.value.message
    # The client retries as the error advised. The order is already in the queue, so it is not verified again.
    assert shop.order("key").order_id == raised.value.order_id
    assert len(shop.verifier.orders) == 1


def test_a_full_queue_is_reported_immediately() -> None:
    shop = CheckoutOnFakes()
    shop.queue.before = fail_first(1, "enqueue", ResourceExhausted("full"))
    with pytest.raises(QueueFull):
        shop.order()
    assert shop.queue.calls == ["enqueue"]


def test_an_order_that_needs_a_newer_format_is_refused_with_the_command_that_activates_it() -> None:
    shop = CheckoutOnFakes()
    shop.queue.before = fail_first(1, "enqueue", not_finished())
    with pytest.raises(ComponentUnavailable, match=r"Nothing was ordered.*`bookstore upgrade finish`"):
        shop.order("key")
    assert shop.order("key").order is not None


def test_an_enqueue_that_reached_no_leader_is_unconfirmed() -> None:
    shop = CheckoutOnFakes()
    shop.queue.before = fail_first(1, "enqueue", NotLeader("there is an election"))
    with pytest.raises(OrderUnconfirmed):
        shop.order()


def test_an_internal_error_is_not_retried() -> None:
    shop = CheckoutOnFakes()
    shop.queue.before = fail_first(1, "enqueue", InvalidArgument("what is this"))
    with pytest.raises(InvalidArgument):
        shop.order()
    assert shop.queue.calls == ["enqueue"]


def test_the_same_key_and_body_give_the_same_order_without_a_second_verification() -> None:
    shop = CheckoutOnFakes()
    first = shop.order("key")
    assert shop.order("key") == first
    assert len(shop.verifier.orders) == 1
    assert shop.queue.calls.count("enqueue") == 1


def test_a_new_key_is_looked_up_only_if_no_order_was_accepted_recently() -> None:
    shop = CheckoutOnFakes()
    shop.order("first")
    shop.order("second")
    assert shop.queue.calls == ["get_order", "enqueue", "enqueue"]
    shop.pauses.append(2 * AVAILABLE_S)
    shop.queue.before = fail_first(10**9, "get_order", UNAVAILABLE)
    shop.checkout._limits = CheckoutLimits(accept_s=1.0)
    with pytest.raises(ComponentUnavailable):
        shop.order("third")
    assert len(shop.verifier.orders) == 2


@pytest.mark.parametrize("verdict", [PASSED, REJECTED, None], ids=["passes", "rejects", "is unavailable"])
def test_a_retry_through_another_busy_orchestrator_gets_the_first_order(verdict: Verdict | None) -> None:
    shop, busy = CheckoutOnFakes(), CheckoutOnFakes(accept_s=1.0)
    busy.checkout._queue = shop.queue
    first = shop.order("key")
    busy.order("another")
    busy.verifier.verdict = verdict
    busy.verifier.failure = None if verdict else ComponentUnavailable("fraud detection is unavailable")
    assert busy.order("key") == first
    assert len(busy.verifier.orders) == 2
    assert len(shop.queue.records) == 2


def test_only_the_latest_keys_are_remembered() -> None:
    recent = RecentOrders(clock=lambda: 0.0)
    recent.record_acceptance()
    assert not any(recent.needs_lookup(str(number)) for number in range(REMEMBERED_MAX + 1))
    assert recent.needs_lookup("1")
    assert not recent.needs_lookup("0")


def test_a_retry_of_an_accepted_order_never_reports_that_nothing_was_ordered() -> None:
    """The queue's new leader has not applied its whole log yet, and the book's price has risen meanwhile."""
    shop = CheckoutOnFakes()
    first = shop.order("key", shownTotalCents=1999)
    shop.queue.is_behind = True
    shop.checkout.sales.books = FakePrices(**{"Book A": 9000, "Book B": 9000})
    assert shop.order("key", shownTotalCents=1999) == first


def test_a_retry_of_an_accepted_order_never_reports_a_full_queue() -> None:
    """The node that reports a full queue is a deposed leader that still believes it leads."""
    shop = CheckoutOnFakes()
    first = shop.order("key")
    shop.queue.is_behind = True
    shop.queue.before = fail_first(2, "enqueue", ResourceExhausted("full"))
    assert shop.order("key") == first


def test_the_same_key_with_another_body_is_refused() -> None:
    shop = CheckoutOnFakes()
    shop.order("key")
    with pytest.raises(KeyReused):
        shop.order("key", userComment="another")
    assert len(shop.queue.records) == 1


def test_with_a_key_nothing_is_verified_while_the_queue_is_unavailable() -> None:
    shop = CheckoutOnFakes()
    shop.queue.before = fail_first(10**9, "get_order", UNAVAILABLE)
    with pytest.raises(ComponentUnavailable):
        shop.order("key")
    assert shop.verifier.orders == []


@pytest.mark.parametrize(("theirs", "ours"), [(REJECTED, PASSED), (PASSED, REJECTED)], ids=["rejected", "accepted"])
def test_the_first_recorded_verdict_for_a_key_wins_across_orchestrators(theirs: Verdict, ours: Verdict) -> None:
    """If two orchestrators reach opposite verdicts for one idempotency key, both must return the first one recorded."""
    shop, other = CheckoutOnFakes(ours), CheckoutOnFakes(theirs)
    other.checkout._queue = shop.queue
    result: list[ShopRecord] = []
    shop.verifier.meanwhile = lambda: result.append(other.order("key"))
    assert [shop.order("key")] == result
    assert result[0].state is (OrderState.REJECTED if theirs.reasons else OrderState.PENDING)
    assert shop.queue.calls.count("enqueue") == shop.queue.calls.count("record_rejection") == 1
    assert other.order("key") == shop.order("key") == result[0]


def test_a_request_is_refused_if_another_body_took_its_key_meanwhile() -> None:
    shop = CheckoutOnFakes()
    ticket = shop.checkout.begin("key")
    theirs = queue_commands.Enqueue(
        msgspec.structs.replace(words.order(1), order_id=ticket.order_id), b"theirs", words.BOUNDS
    )
    shop.verifier.meanwhile = lambda: shop.queue.commit(theirs)
    with pytest.raises(KeyReused):
        shop.order("key")


def test_concurrent_requests_with_one_key_are_one_order() -> None:
    shop = CheckoutOnFakes()
    verifying, go_on = threading.Event(), threading.Event()

    def meanwhile() -> None:
        verifying.set()
        assert go_on.wait(TIMEOUT_S)

    shop.verifier.meanwhile = meanwhile
    with ThreadPoolExecutor(6) as clients:
        first = clients.submit(shop.order, "key")
        assert verifying.wait(TIMEOUT_S)
        others = [clients.submit(shop.order, "key") for _ in range(4)]
        other_body = clients.submit(shop.order, "key", userComment="another")
        with pytest.raises(KeyReused):
            other_body.result(TIMEOUT_S)
        assert not any(other.done() for other in others)
        go_on.set()
        assert {future.result(TIMEOUT_S).order_id for future in (first, *others)} == {first.result().order_id}
    assert len(shop.verifier.orders) == 1
    assert shop.queue.calls.count("enqueue") == 1


def test_an_outcome_request_returns_the_order_whose_response_was_lost() -> None:
    shop = CheckoutOnFakes()
    record = shop.order("key")
    assert shop.checkout.outcome("key") == record
    assert shop.order("key") == record


def test_an_outcome_request_withdraws_an_order_that_was_not_accepted() -> None:
    shop = CheckoutOnFakes()
    for _ in range(2):
        result = shop.checkout.outcome("key")
        assert (result.state, [reason.code for reason in result.reasons]) == (OrderState.REJECTED, ["withdrawn"])
    with pytest.raises(KeyReused):
        shop.order("key")
    assert list(shop.queue.records.values()) == [result]


def test_an_outcome_request_withdraws_an_order_that_another_orchestrator_is_verifying() -> None:
    shop, other = CheckoutOnFakes(), CheckoutOnFakes()
    other.checkout._queue = shop.queue
    shop.verifier.meanwhile = lambda: other.checkout.outcome("key")
    with pytest.raises(KeyReused):
        shop.order("key")
    assert [record.state for record in shop.queue.records.values()] == [OrderState.REJECTED]


def test_an_outcome_request_waits_for_a_checkout_in_the_same_process() -> None:
    shop = CheckoutOnFakes()
    with ThreadPoolExecutor(1) as client:
        requested = threading.Event()
        wait_for = shop.checkout._flights.wait_for

        def signal_and_wait(order_id: str, *, timeout_s: float) -> None:
            requested.set()
            wait_for(order_id, timeout_s=timeout_s)

        shop.checkout._flights.wait_for = signal_and_wait
        outcomes = []

        def meanwhile() -> None:
            outcomes.append(client.submit(shop.checkout.outcome, "key"))
            assert requested.wait(TIMEOUT_S)

        shop.verifier.meanwhile = meanwhile
        record = shop.order("key")
        assert outcomes[0].result(TIMEOUT_S) == record
    assert record.state is OrderState.PENDING


def test_the_outcome_is_unavailable_if_the_queue_fails() -> None:
    shop = CheckoutOnFakes()
    shop.queue.after = fail_first(1, "record_rejection", UNAVAILABLE)
    with pytest.raises(ComponentUnavailable):
        shop.checkout.outcome("key")


@pytest.mark.parametrize(("shown_cents", "ordered"), [(None, True), (2000, True), (1999, True), (1998, False)])
def test_nobody_pays_more_than_was_shown(shown_cents: int | None, ordered: bool) -> None:
    shop = CheckoutOnFakes()
    if ordered:
        record = shop.order("key", shownTotalCents=shown_cents)
        assert record.order is not None
        assert record.order.amount_cents == 1999
    else:
        with pytest.raises(TotalRaised) as raised:
            shop.order("key", shownTotalCents=shown_cents)
        assert raised.value.total_cents == 1999
        assert shop.queue.records == {}


def test_an_order_that_does_not_complete_in_time_is_pending() -> None:
    shop = CheckoutOnFakes(wait_s=0.05)
    shop.queue.on_wait = lambda record: None
    assert shop.order_and_wait().state is OrderState.PENDING


def test_an_accepted_order_is_pending_even_if_the_queue_never_recovers() -> None:
    shop = CheckoutOnFakes(wait_s=0.05)
    shop.queue.before = fail_first(10**9, "get_order", UNAVAILABLE)
    assert shop.order_and_wait(completes_late=True).state is OrderState.PENDING


def test_a_request_without_a_long_poll_slot_returns_pending_immediately() -> None:
    shop = CheckoutOnFakes(waiting_max=1)
    waiting, go_on = threading.Event(), threading.Event()

    def on_wait(record: ShopRecord) -> None:
        waiting.set()
        assert go_on.wait(TIMEOUT_S)
        shop.queue.execute(record.order_id)

    shop.queue.on_wait = on_wait
    with ThreadPoolExecutor(1) as client:
        first = client.submit(shop.order_and_wait)
        assert waiting.wait(TIMEOUT_S)
        second = shop.order_and_wait()
        assert second.state is OrderState.PENDING
        assert shop.checkout.order(second.order_id, wait_s=5.0).state is OrderState.PENDING
        go_on.set()
        assert first.result(TIMEOUT_S).state is OrderState.APPROVED
    assert shop.checkout.order(second.order_id, wait_s=5.0).state is OrderState.APPROVED


@pytest.mark.parametrize("order_id", ["", "x", "0" * 31, "0" * 33, "A" * 32, "0" * 32 + "\n", "../" + "0" * 29])
def test_a_malformed_id_is_not_found_without_a_call_to_the_queue(order_id: str) -> None:
    shop = CheckoutOnFakes()
    with pytest.raises(OrderNotFound):
        shop.checkout.order(order_id, wait_s=0)
    assert shop.queue.calls == []


def test_an_unknown_order_is_not_found_and_a_failed_queue_is_unavailable() -> None:
    shop = CheckoutOnFakes()
    with pytest.raises(OrderNotFound):
        shop.checkout.order("0" * 32, wait_s=0)
    shop.queue.before = fail_first(2, "get_order", UNAVAILABLE)
    with pytest.raises(ComponentUnavailable):
        shop.checkout.order("0" * 32, wait_s=0)
