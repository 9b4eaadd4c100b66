"""Tests the REST API of a shop with settings and real payment methods."""

import dataclasses
from collections.abc import Iterator
from datetime import datetime
from unittest import mock

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from bookstore.shop.extensions.orchestrator.responses import shop_order_response
from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.changes.fulfilment import Pack, Ship
from bookstore.shop.rules.changes.money import RefundAll
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.identity import Identities
from orchestrator.model.history import CollectedHistory
from orchestrator.model.readiness import Component
from tests.support.orchestrator.fakes import fail_first
from tests.support.orchestrator.shop import FRAUD, LINKS, ORDER, PAGE, PAUSED, PAY_URL, SETTINGS, URL, LiveShop, error
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import NO_BOUNDS
from utils.api.origins import accept_host_aliases
from utils.db_client.client import DatabaseEntry
from utils.db_client.watch import Changes
from utils.domain.order import UnpaidLimits
from utils.rpc.errors import DeadlineExceeded, FailedPrecondition, ResourceExhausted, ServiceError, Unavailable
from utils.settings.schema import ShopSettings, Tax

KEY = {"Idempotency-Key": "first"}


@pytest.fixture
def shop() -> LiveShop:
    return LiveShop()


@pytest.mark.parametrize("path", ["/shop", "/v2/shop"])
def test_settings_apply_without_a_restart(path: str) -> None:
    shop = LiveShop(None)
    before = shop.get(path)
    assert before.headers["Settings-Version"] == "0"
    assert (before.get_json()["live"], before.get_json()["paymentMethods"]) == (False, ["card", "bankTransfer"])
    shop.import_settings(SETTINGS)
    after = shop.get(path)
    assert after.headers["Settings-Version"] == "1"
    expected = {
        "name": "Quay Books",
        "currency": "GBP",
        "live": True,
        "tax": {"percent": "0", "byCountry": {"DE": "7"}},
        "paymentMethods": ["stripe", "prepayment", "onCollection"],
        "paymentDays": {"prepayment": 7, "onCollection": 14},
        "homeCountry": "GB",
    }
    assert {name: after.get_json()[name] for name in expected} == expected
    assert shop.get("/books").get_json()["currency"] == "GBP"


def test_the_last_settings_are_kept_while_the_database_is_down(shop: LiveShop) -> None:
    shop.database.failure = Unavailable("down")
    with pytest.raises(Unavailable):
        shop.follower.refresh()
    assert shop.get("/shop").get_json()["name"] == "Quay Books"


@pytest.mark.parametrize("cause", ["damaged", "too new", "not loaded", "on a replica that may be behind"])
def test_unknown_settings_never_make_a_demonstration_shop(cause: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orchestrator.catalogue.book_finder.WAIT_S", 0.0)
    monkeypatch.setattr("orchestrator.routes._SETTINGS_WAIT_S", 0.0)
    shop = LiveShop(None)
    order_id = shop.post().get_json()["orderId"]
    if cause == "on a replica that may be behind":
        shop.database.stale_ms = None
    elif cause != "not loaded":
        shop.database.settings = [DatabaseEntry("settings:shop", "{" if cause == "damaged" else '{"version":99}', 1)]
    shop.follower.refresh()
    if cause == "not loaded":
        shop.follower.loaded = None
    responses = (shop.get("/shop"), shop.post(), shop.quote(), shop.get("/readyz"))
    assert [response.status_code for response in responses] == [503] * 4
    assert "riskScore" not in shop.state(order_id)


def test_new_prices_appear_only_together_with_their_currency(shop: LiveShop) -> None:
    def shown() -> tuple[str, int]:
        listing = shop.get("/books").get_json()
        return listing["currency"], listing["books"][0]["priceCents"]

    shop.database.store_settings(replace(SETTINGS, currency="JPY"))
    pages = [*([entry] for entry in shop.database.settings), [DatabaseEntry("price:Book A", 1900, 2)]]

    def one_page_and_a_failure() -> Iterator[Changes]:
        if pages:
            yield Changes(pages.pop(0))
            raise Unavailable("down")

    shop.database.changes = one_page_and_a_failure
    while pages:
        with pytest.raises(Unavailable):
            shop.follower.refresh()
        assert shown() == ("GBP", 1000)
    shop.follower.refresh()
    assert shown() == ("JPY", 1900)


def test_an_order_is_refused_if_the_currency_changes_while_it_is_priced(shop: LiveShop) -> None:
    find = shop.finder.find
    shop.finder.find = lambda items: shop.import_settings(replace(SETTINGS, currency="JPY")) or find(items)
    assert error(shop.order()) == (503, "unavailable")
    assert not shop.queue.records


def test_a_quote_has_the_totals_that_a_checkout_charges(shop: LiveShop) -> None:
    standard = {"shippingCents": 1150, "totalCents": 2650, "taxCents": 173, "taxPercent": "7"}
    collection = {"shippingCents": 0, "totalCents": 1500, "taxCents": 0, "taxPercent": "0"}
    options = (
        replace(SETTINGS.delivery[0], time="4–6 days", free_from_cents=9000, flat_from_cents=5000, flat_price_cents=1),
        *SETTINGS.delivery[1:],
    )
    shop.import_settings(replace(SETTINGS, delivery=options))
    listed = shop.get("/shop").get_json()["delivery"]
    assert [option["time"] for option in listed] == ["4–6 days", "", ""]
    assert (listed[0]["flatFromCents"], listed[0]["flatPriceCents"], "flatFromCents" in listed[1]) == (5000, 1, False)
    assert shop.quote(country="Germany").get_json() == {
        "currency": "GBP",
        "itemsCents": 1500,
        "options": [
            {"name": "Standard", "collect": False, "time": "4–6 days", "freeFromCents": 9000, **standard},
            {"name": "Collection", "collect": True, "time": "", "freeFromCents": None, **collection},
        ],
    }
    assert not shop.queue.calls
    order = shop.order(shippingAddress={"country": "Germany"}, shownTotalCents=2650, shownCurrency="GBP").get_json()
    assert [order[name] for name in ("currency", "shippingCents", "amountCents", "taxCents")] == [
        "GBP",
        1150,
        2650,
        173,
    ]


@pytest.mark.parametrize(
    ("given", "names"),
    [
        ({}, ["Collection"]),
        ({"country": "NZ"}, ["Collection"]),
        ({"country": "Narnia"}, ["Collection"]),
        ({"country": "GB", "shippingMethod": "standard"}, ["Standard"]),
    ],
)
def test_a_quote_lists_only_the_options_that_apply(shop: LiveShop, given: dict[str, str], names: list[str]) -> None:
    assert [option["name"] for option in shop.quote(**given).get_json()["options"]] == names


def test_a_quote_does_not_leave_out_an_unknown_book(shop: LiveShop) -> None:
    refusal = shop.quote(items=[{"name": "No Such Book", "quantity": 1}]).get_json()
    assert refusal["error"]["reasons"][0]["code"] == "book_unknown"


def test_a_stripe_order_has_its_link_until_it_is_paid_and_a_confirmation_code_only_then(shop: LiveShop) -> None:
    due = shop.order().get_json()
    assert (due["status"], due["bill"]["state"], due["bill"]["url"]) == ("Order Approved", "due", PAY_URL)
    assert "confirmationCode" not in due
    assert (shop.provider.amounts, shop.queue.unpaid_limits) == ([(1890, "GBP")], UnpaidLimits(5, 10, 20))
    assert shop.queue.bill_checks == 0
    shop.queue.change_bill(due["orderId"], bill_events.Received(1890, "cs_1", "pi_1"))
    paid = shop.state(due["orderId"])
    assert (paid["bill"]["state"], paid["bill"]["paidCents"], paid["confirmationCode"]) == ("paid", 1890, "OK-1")
    assert "url" not in paid["bill"]
    assert shop.queue.bill_checks == 1


@pytest.mark.parametrize("path", ["/checkout", "/v2/checkout"])
def test_only_the_key_gets_the_path_of_the_order_s_page_and_no_log_has_it(shop: LiveShop, path: str) -> None:
    key = {"Idempotency-Key": "8e03978e40d543ddbc936894a57f9324"}
    with capture_logs() as logs:
        placed = shop.order(path=path, headers=key).get_json()
        outcome = shop.post("/v2/checkout/outcome", headers=key).get_json()
    order_id = placed["orderId"]
    assert placed["orderPath"] == outcome["orderPath"] == LINKS.page_path(order_id)
    never_placed = shop.post("/v2/checkout/outcome", headers={"Idempotency-Key": "0" * 32}).get_json()
    assert "orderPath" not in never_placed
    assert order_id in repr(logs)
    secret = placed["orderPath"].rpartition("/")[2]
    assert secret not in repr((logs, shop.state(order_id), shop.cancel(order_id).get_json()))


def test_a_key_that_can_be_guessed_neither_reveals_nor_withdraws_a_real_order(shop: LiveShop) -> None:
    key = {"Idempotency-Key": "order-1"}
    assert error(shop.post("/v2/checkout/outcome", headers=key)) == (400, "idempotency_key_invalid")
    placed = shop.order(headers=key).get_json()
    assert shop.order(headers=key).get_json()["orderPath"] == placed["orderPath"]
    for settings in (SETTINGS, ShopSettings()):
        shop.import_settings(settings)
        assert error(shop.post("/v2/checkout/outcome", headers=key)) == (400, "idempotency_key_invalid")


def test_a_collection_shows_what_is_missing_and_is_ready_and_then_collected(shop: LiveShop) -> None:
    placed = shop.order("onCollection").get_json()
    del placed["orderPath"]
    order_id, total = placed["orderId"], placed["amountCents"]
    shop.queue.change_bill(order_id, bill_events.Received(total - 15))
    shop.queue.commit(words.change(order_id, Pack("monday"), 1_767_225_600_000, "Olga", bounds=NO_BOUNDS))
    bill = placed["bill"] | {"paidCents": total - 15, "missingCents": 15}
    assert shop.state(order_id) == placed | {"bill": bill, "readyAt": "2026-01-01T00:00:00+00:00"}
    shop.queue.change_bill(order_id, bill_events.Received(total))
    shop.queue.commit(
        words.change(order_id, Ship("monday", is_collected=True), 1_767_312_000_000, "Olga", bounds=NO_BOUNDS)
    )
    collected = shop.state(order_id)
    assert collected.keys() - placed.keys() == {"confirmationCode", "collectedAt"}
    assert (collected["collectedAt"], "missingCents" in collected["bill"]) == ("2026-01-02T00:00:00+00:00", False)


def test_the_customer_sees_no_note_entry_or_author(shop: LiveShop) -> None:
    order_id = shop.order("prepayment").get_json()["orderId"]
    record = shop.queue.change_bill(order_id, bill_events.Received(100))
    assert record.entries
    assert shop_order_response(replace(record, note=b"private"), SETTINGS) == shop_order_response(
        replace(record, entries=()), SETTINGS
    )


def test_a_checkout_without_a_link_is_pending_and_a_status_request_waits_for_the_link() -> None:
    shop = LiveShop(waiting_max=1)
    order_id = shop.order(path="/v2/checkout", headers=KEY).get_json()["orderId"]
    shop.approve(shop.queue.records[order_id])
    retries = []

    def retry_while_the_only_slot_is_taken(record: ShopRecord) -> None:
        retries.append(error(shop.order(headers=KEY)))
        shop.queue.change_bill(record.order_id, bill_events.Opened("cs_1", PAY_URL, 1))

    shop.queue.on_wait = retry_while_the_only_slot_is_taken
    assert shop.state(order_id)["bill"]["url"] == PAY_URL
    assert retries == [(504, "order_pending")]


def test_a_due_prepayment_says_where_to_send_the_money(shop: LiveShop) -> None:
    order = shop.order("prepayment").get_json()
    bill = order["bill"]
    assert (bill["accountHolder"], bill["iban"]) == ("Quay Books", "GB82WEST12345698765432")
    assert (bill["reference"], bill["amountCents"]) == (order["orderNumber"], 1890)
    assert not shop.provider.amounts
    shop.import_settings(replace(SETTINGS, prepayment=None))
    assert shop.state(order["orderId"])["bill"]["iban"] == "GB82WEST12345698765432"
    shop.queue.change_bill(order["orderId"], bill_events.Cancel())
    closed = shop.state(order["orderId"])["bill"]
    assert (closed["state"], closed["cause"], "iban" in closed) == ("lapsed", "cancelled", False)


@pytest.mark.parametrize(
    ("method", "due"),
    [
        ("stripe", "2027-03-20T14:40:00+00:00"),
        ("prepayment", "2027-03-27T23:59:59+00:00"),
        # Summer time begins in between.
        ("onCollection", "2027-04-03T23:59:59+01:00"),
    ],
)
def test_a_card_is_due_in_minutes_and_other_methods_at_the_end_of_a_day_in_the_shop(
    shop: LiveShop, method: str, due: str
) -> None:
    shop.import_settings(replace(SETTINGS, time_zone="Europe/London"))
    now = datetime.fromisoformat("2027-03-20T14:00:00+00:00")
    with mock.patch("time.time_ns", return_value=int(now.timestamp()) * 10**9):
        response = shop.order(method).get_json()
    assert datetime.fromisoformat(response["bill"]["dueAt"]) == datetime.fromisoformat(due)


def test_a_free_order_is_paid_without_stripe(shop: LiveShop) -> None:
    shop.database.prices_cents |= {"Book A": 0, "Book B": 0}
    shop.follower.refresh()
    assert shop.order(shippingMethod="Collection").get_json()["bill"]["state"] == "paid"
    assert not shop.provider.amounts


def test_the_shop_says_while_card_payment_is_unavailable(shop: LiveShop, monkeypatch: pytest.MonkeyPatch) -> None:
    def unavailable(failure: ServiceError | None) -> list[str]:
        shop.provider.failure = failure
        return shop.get("/shop", "/shop").get_json().get("unavailablePaymentMethods", [])

    monkeypatch.setattr("bookstore.shop.extensions.orchestrator.billing._AVAILABILITY_INTERVAL_S", 0)
    slow, failed = DeadlineExceeded("slow"), Unavailable("no key")
    assert [unavailable(failure) for failure in (slow, failed, slow, None)] == [[], ["stripe"], ["stripe"], []]
    shop.import_settings(replace(SETTINGS, stripe=None))
    assert unavailable(failed) == []


def test_nothing_is_ordered_unless_stripe_can_collect_the_money(shop: LiveShop) -> None:
    shop.provider.failure = Unavailable("the key of payment-1 is revoked")
    unavailable = shop.order()
    assert error(unavailable) == (503, "unavailable")
    assert "payment-1" not in unavailable.text
    assert [reason["field"] for reason in unavailable.get_json()["error"]["reasons"]] == ["/paymentMethod"]
    shop.provider.failure = FailedPrecondition("Card payments start at £0.30.")
    assert shop.order().get_json()["error"]["reasons"] == [
        {"code": "amount_not_accepted", "message": "Card payments start at £0.30.", "field": "/paymentMethod"}
    ]
    assert not shop.queue.records


def test_an_order_that_was_shown_in_another_currency_is_refused(shop: LiveShop) -> None:
    assert error(shop.order(shownCurrency="EUR", shownTotalCents=10**6)) == (409, "currency_changed")
    assert not shop.queue.records


@pytest.mark.parametrize(
    ("limit", "quantity", "advice"),
    [
        ("per_contact", 1, "ordered by you are not paid yet. Please pay"),
        ("per_client_address", 1, "ordered by your network"),
        ("in_total", 1, "try again later"),
        ("per_contact", 6, "at most 5 copies"),
    ],
)
def test_a_limit_on_unpaid_copies_says_what_to_do(shop: LiveShop, limit: str, quantity: int, advice: str) -> None:
    shop.queue.before = fail_first(1, "enqueue", ResourceExhausted("too many", unpaid=limit))
    response = shop.order(items=[{"name": "Book A", "quantity": quantity}])
    assert error(response) == (429, "too_many_unpaid")
    assert advice in response.get_json()["error"]["message"]


def test_an_order_that_is_refused_after_verification_is_retracted(shop: LiveShop) -> None:
    retract = mock.Mock()
    shop.verifier.verdict = dataclasses.replace(shop.verifier.verdict, retract=retract)
    shop.queue.before = fail_first(1, "enqueue", ResourceExhausted("too many", unpaid="per_contact"))
    assert [shop.order().status_code < 400 for _ in range(2)] == [False, True]
    assert retract.call_count == 1
    shop.queue.on_wait = lambda record: shop.queue.execute(record.order_id, words.NO_STOCK)
    sold_out = shop.order(items=[{"name": "Book A", "quantity": 1}])
    assert (sold_out.get_json()["status"], retract.call_count) == ("Order Rejected", 2)


@pytest.mark.parametrize(
    ("later", "refusal"),
    [
        (ShopSettings(), (400, "request_invalid")),
        (replace(SETTINGS, delivery=SETTINGS.delivery[:1]), (400, "request_invalid")),
        (replace(SETTINGS, currency="JPY"), (409, "currency_changed")),
        (PAUSED, (409, "orders_paused")),
    ],
)
def test_a_retry_returns_the_earlier_order_whatever_the_settings_are_now(
    shop: LiveShop, later: ShopSettings, refusal: tuple[int, str]
) -> None:
    first = shop.order(headers=KEY, shownCurrency="GBP").get_json()
    shop.import_settings(later)
    shop.queue.is_behind = True
    assert shop.order(headers=KEY, shownCurrency="GBP").get_json() == first
    assert error(shop.order(headers={"Idempotency-Key": "second"}, shownCurrency="GBP")) == refusal


@pytest.mark.parametrize("path", ["/checkout", "/v2/checkout"])
def test_a_pause_refuses_an_order_without_using_up_its_key(path: str) -> None:
    shop, notice = LiveShop(PAUSED), "Online orders are paused.\nBack on <b>Monday</b>."
    assert shop.get("/shop").get_json()["pauseNotice"] == notice
    assert shop.order(path=path, headers=KEY).get_json()["error"] == {"code": "orders_paused", "message": notice}
    assert not shop.queue.records
    shop.import_settings(replace(PAUSED, pause=replace(PAUSED.pause, active=False)))
    assert "Monday" not in shop.get("/shop").text
    assert shop.order(path=path, headers=KEY).status_code == 200


@pytest.mark.parametrize(
    "settings", [ShopSettings(stays_live=True), replace(SETTINGS, is_catching_up=True)], ids=["no payment", "restored"]
)
@pytest.mark.parametrize("method", ["card", "prepayment"])
def test_a_live_shop_that_cannot_sell_refuses_orders_as_in_a_pause(settings: ShopSettings, method: str) -> None:
    shop = LiveShop(replace(settings, pause=replace(PAUSED.pause, active=False)))
    notice = "Online orders are paused."
    assert shop.order(paymentMethod=method).get_json()["error"] == {"code": "orders_paused", "message": notice}
    assert (shop.get("/shop").get_json()["pauseNotice"], shop.queue.records) == (notice, {})


def test_a_paused_shop_stays_ready_and_its_orders_can_be_paid(shop: LiveShop) -> None:
    order_id = shop.order().get_json()["orderId"]
    shop.import_settings(PAUSED)
    assert shop.state(order_id)["bill"]["url"] == PAY_URL
    assert shop.get("/readyz/checkout").status_code == 200


def test_clients_learn_which_country_is_not_in_the_rest_of_the_world() -> None:
    details = LiveShop(replace(SETTINGS, tax=Tax("20", {"*": "0"}, home_country="IE"))).get("/shop").get_json()
    assert (details["tax"]["byCountry"], details["homeCountry"]) == ({"*": "0"}, "IE")


def test_card_data_that_a_client_sends_is_neither_passed_on_nor_hashed(shop: LiveShop) -> None:
    first = shop.order(headers=KEY, bankAccount={"iban": "DE89370400440532013000"})
    request = shop.verifier.orders[0].request
    assert (request.card.number, request.card.cvv, request.bank_account.iban) == ("", "", "")
    assert shop.order(headers=KEY, creditCard=None).get_json() == first.get_json()


@pytest.mark.parametrize(
    ("origin", "expected"),
    [
        (PAGE, PAGE),
        (URL, URL),
        ("http://till.lan:8080", "http://till.lan:8080"),
        ("https://other.example", URL),
        ("", URL),
    ],
)
def test_stripe_returns_the_customer_only_to_the_shop_s_own_pages(shop: LiveShop, origin: str, expected: str) -> None:
    shop.app.wsgi_app = accept_host_aliases(shop.app.wsgi_app, [PAGE])
    response = shop.order(headers={"Origin": origin, "Host": "till.lan:8081"})
    assert shop.terms(response).return_url == f"{expected}/?order={response.get_json()['orderId']}"
    assert response.headers.get("Access-Control-Allow-Origin") == (origin if origin == expected else None)


@pytest.mark.parametrize(("host", "expected"), [("localhost:9000", "http://localhost:9000"), ("other.example", URL)])
def test_stripe_returns_the_customer_to_a_forwarded_local_port(shop: LiveShop, host: str, expected: str) -> None:
    response = shop.order(headers={"Origin": f"http://{host}", "Host": host})
    assert shop.terms(response).return_url.startswith(f"{expected}/?order=")


def test_a_client_is_its_address_or_its_ipv6_network(shop: LiveShop) -> None:
    hashed = Identities("a secret of some length").client_hash
    assert hashed("2001:db8::1") == hashed("2001:db8::ffff:2") != hashed("2001:db8:0:1::1")
    assert hashed("::ffff:192.0.2.1") == hashed("192.0.2.1") != hashed("::ffff:192.0.2.2")
    shop.client.environ_base["REMOTE_ADDR"] = "192.0.2.1"
    assert shop.terms(shop.order()).client_hash == hashed("192.0.2.1")


@pytest.mark.parametrize("path", ["/checkout", "/v2/checkout"])
def test_a_customer_can_give_up_an_unpaid_stripe_order(shop: LiveShop, path: str) -> None:
    order_id = shop.order(path=path).get_json()["orderId"]
    for _ in range(2):
        bill = shop.cancel(order_id).get_json()["bill"]
        assert (bill["state"], bill["cause"], "url" in bill) == ("lapsed", "withdrawn", False)


def test_the_customer_learns_of_a_dispute_but_never_reads_a_notice(shop: LiveShop) -> None:
    order_id = shop.order().get_json()["orderId"]
    assert "disputed" not in shop.state(order_id)["bill"]
    shop.queue.change_bill(order_id, bill_events.Noticed("du_1", "Respond in the dashboard."))
    state = shop.state(order_id)
    assert (state["bill"]["disputed"], "dashboard" in str(state)) == (True, False)


def test_a_cancellation_that_cannot_be_made_says_so(shop: LiveShop) -> None:
    assert error(shop.cancel("0" * 32)) == (404, "order_not_found")
    assert error(shop.cancel(shop.order("prepayment").get_json()["orderId"])) == (409, "not_cancellable")
    # A second order by the same customer would exceed the limit of unpaid copies.
    order_id = shop.order(user={"name": "Grace Hopper", "contact": "grace@example.com"}).get_json()["orderId"]
    shop.queue.before = fail_first(1, "customer", Unavailable("no leader"))
    assert error(shop.cancel(order_id)) == (503, "unavailable")
    shop.queue.change_bill(order_id, bill_events.Received(1890, "cs_1", "pi_1"))
    assert shop.cancel(order_id).get_json()["bill"]["state"] == "paid"


def test_a_live_shop_shows_no_internals_even_of_its_test_orders() -> None:
    shop = LiveShop(None)
    shop.components["database"] = Component(ready=True, detail="db-node2 leads 3 of 3 nodes in term 4")
    order_id = shop.post().get_json()["orderId"]
    shop.queue.commit(words.change(order_id, RefundAll("a rude customer", True), 1, "ann", bounds=NO_BOUNDS))
    shop.histories.known[order_id] = CollectedHistory(shop.queue.records[order_id], ())

    def public_text() -> str:
        paths = [(f"/v2/orders/{order_id}{part}", ORDER + part) for part in ("", "/trace", "/clock")]
        return " ".join(shop.get(*path).text for path in [*paths, ("/readyz", "/readyz")])

    internals = ("riskScore", '"clock"', '"events"', "rude", "db-node2")
    assert [word for word in internals if word not in public_text()] == []
    shop.import_settings(SETTINGS)
    assert [word for word in internals if word in public_text()] == []
    # A rolling upgrade reads these numbers.
    assert "leads 3 of 3 nodes" in public_text()


@pytest.mark.parametrize("path", ["/checkout", "/v2/checkout"])
def test_a_live_shop_does_not_say_which_fraud_rule_applied(shop: LiveShop, path: str) -> None:
    shop.verifier.verdict = FRAUD
    text = shop.order(path=path).text
    assert "We cannot accept this order online. Please contact the shop." in text
    assert [word for word in ("suspect fraud", "fraud_domain", "/user/contact", "riskScore") if word in text] == []


def test_a_book_that_the_lab_has_left_behind_is_not_sold(shop: LiveShop) -> None:
    invented, own = "Lab Edition 3fa9", "Lab Edition 2024"
    shop.database.prices_cents[invented] = 1_500
    shop.database.add(own, 500, 1, title=own)
    shop.follower.refresh()
    for title, status in ((invented, 400), (own, 200)):
        items = [{"name": title, "quantity": 1}]
        assert shop.client.post("/quote", json={"items": items, "country": "GB"}).status_code == status
        shop.order(items=items)
    assert [order.unknown_titles for order in shop.verifier.orders] == [(invented,), ()]
