"""Tests each guarantee in the README against a running bookstore, with injected crashes.

Its payments are simulated. tests/e2e/test_bills.py tests what guarantee 3 says about real ones, which need a live shop.
"""

import os
import shutil
import signal
import threading
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, suppress
from typing import Any

import httpx
import pytest

from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import POSTGRES, QUEUE_NODES
from bookstore.shop.books import catalogue, levels, stock as counting
from bookstore.shop.connection import Shop
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import runtime, set_stock
from tests.promises import leader_kills
from tests.promises.leader_kills import APPROVED, REJECTED, LeaderKills, paused
from tests.support.impatient import impatient_orchestrator
from tests.support.needs import skip_without
from tests.support.secrets.marks import Mark, card, report, search_all
from tests.support.secrets.shopper import ADDRESS, CVV, USER
from tests.support.secrets.tables import tables_of
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, WITHOUT_MODEL, bank_transfer_body, captures, leader, stock
from tests.support.waiting import eventually
from tests.support.whole_shop.customer import Customer, codes_of
from tests.support.whole_shop.customers_log import CustomersLog
from tests.support.whole_shop.shop_http import shop_http
from utils.api.sample_order import expiration, order_body
from utils.catalogue import load_catalogue
from utils.cluster.topology import PAYMENT
from utils.pb import raft_pb2
from utils.pb.raft_pb2_grpc import RaftAdminServiceStub
from utils.rpc.channel import Channel
from utils.rpc.errors import PermissionDenied, ServiceError, Unavailable
from utils.rpc.transport import CLEAR_TEXT
from utils.storage.postgres_stand_in import StandIn

pytestmark = pytest.mark.system

CARD_NUMBER = "378282246310005"
PRIVATE_MARKS = (
    card("the card's number", CARD_NUMBER),
    CVV,
    Mark("the customer's name", USER["name"]),
    Mark("the customer's email address", USER["contact"]),
    Mark("the customer's street", ADDRESS["street"]),
)
BUYERS = 50
# The number of titles that have only one copy for the buyers to compete for. `make last-copy` uses 100.
LAST_COPIES = int(os.environ.get("LAST_COPY_ROUNDS", "3"))


@pytest.fixture(scope="module")
def system(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningSystem]:
    """A bookstore with mutual TLS, as in the container deployment."""
    settings = {**FIXED_PAYMENT_OUTCOMES, **WITHOUT_MODEL, "MUTUAL_TLS": "on"}
    with RunningSystem(tmp_path_factory.mktemp("bookstore"), settings) as running:
        yield running


@pytest.fixture(scope="module")
def kills(system: RunningSystem) -> LeaderKills:
    """The tests of guarantees 1, 2, 3 and 5 share one run, because elections take seconds."""
    with shop_http(system) as http:
        return leader_kills.run(system, http)


def _all_pids(system: RunningSystem) -> dict[str, int]:
    names = [process.name for process in system.state.processes]
    if StandIn.of(system.data_directory).is_active():
        names.remove(POSTGRES)
    return {name: system.pid(name) for name in names}


def test_1_accepted_orders_complete_once_though_every_leader_is_killed(kills: LeaderKills) -> None:
    assert {order.result["status"] for order in kills.payable} == {APPROVED}
    assert [codes_of(order.result) for order in kills.declined] == [["payment_declined"]] * len(kills.declined)


def test_1_accepted_orders_complete_once_though_every_process_is_killed(
    system: RunningSystem, http: httpx.Client
) -> None:
    """This is no power failure: unsynced writes survive SIGKILL in the page cache.

    tests/faults/simulation/test_power_cuts.py tests Raft's storage on a disk that loses them.
    """
    log = CustomersLog(system)
    with paused(system, PAYMENT):
        log.order(http, 10)
        for pid in _all_pids(system).values():
            os.kill(pid, signal.SIGKILL)
    log.check(http)


def test_1_accepted_orders_survive_a_lost_disk_while_their_only_other_copy_is_unavailable(
    system: RunningSystem, http: httpx.Client
) -> None:
    log = CustomersLog(system)
    intact = leader(system, "order_queue")
    emptied, lagging = (node for node in QUEUE_NODES if node != intact)
    eventually(lambda: all(_is_recovered(system, node) for node in QUEUE_NODES), "all nodes count")
    pids = _all_pids(system)
    supervisor = system.state.pid
    with paused(system, PAYMENT, lagging):
        log.order(http, 4)
        # The supervisor must not restart the node before its disk is lost.
        os.kill(supervisor, signal.SIGSTOP)
        try:
            for pid in pids.values():
                os.kill(pid, signal.SIGKILL)
            shutil.rmtree(system.data_directory / emptied)
        finally:
            os.kill(supervisor, signal.SIGCONT)
    eventually(lambda: system.pid(intact) != pids[intact], "the intact node restarts")
    with paused(system, intact):
        eventually(lambda: _view(system, emptied) and _view(system, lagging), "the two other nodes respond")
        # The lagging node starts a pre-vote at least every 0.7 s, and would win it if the empty node's vote counted.
        deadline = time.monotonic() + 3
        while time.monotonic() < deadline:
            assert _view(system, lagging, wait_ms=500).role != "leader"
    log.check(http)
    eventually(lambda: _is_recovered(system, emptied), "the node repairs itself")
    assert f"Its data in {system.data_directory / emptied} was missing" in _view(system, emptied).disk_fault


def _view(system: RunningSystem, node: str, *, wait_ms: int = 0) -> Any:
    """Returns the node's Raft status, or None if it does not respond. Waits up to `wait_ms` for a change first."""

    async def ask() -> Any:
        async with aclosing(Channel(system.address(node))) as channel:
            watch = RaftAdminServiceStub(channel).WatchNode
            changes = (await watch(raft_pb2.WatchNodeRequest(), timeout=10)).changes
            request = raft_pb2.WatchNodeRequest(after=changes[-1].number, wait_ms=wait_ms)
            return (await watch(request, timeout=10)).cluster.status

    with suppress(ServiceError):
        return runtime().run(ask())
    return None


def _is_recovered(system: RunningSystem, node: str) -> bool:
    return (status := _view(system, node)) is not None and not status.doubt


def test_2_each_last_copy_is_sold_to_one_of_fifty_buyers(system: RunningSystem, http: httpx.Client) -> None:
    titles = [book.book.title for book in load_catalogue()][-LAST_COPIES:]
    set_stock(system, dict.fromkeys(titles, 1))
    captured_before = captures(system).keys()
    together = threading.Barrier(BUYERS)

    def buys(title: str) -> dict[str, Any]:
        together.wait(60)
        result: dict[str, Any] = http.post("/checkout", json=order_body((title, 1))).json()
        return result

    sold = set()
    with ThreadPoolExecutor(BUYERS) as buyers:
        for title in titles:
            results = list(buyers.map(buys, [title] * BUYERS))
            assert Counter(result["status"] for result in results) == {
                "Order Approved": 1,
                "Order Rejected": BUYERS - 1,
            }
            assert {reason["code"] for result in results for reason in result["reasons"]} == {"out_of_stock"}
            sold |= {result["orderId"] for result in results if result["status"] == "Order Approved"}
    left = stock(system)
    assert {title: left[title] for title in titles} == dict.fromkeys(titles, 0)
    assert captures(system).keys() - captured_before == sold


def test_2_the_stock_falls_by_the_approved_copies_though_every_leader_is_killed(kills: LeaderKills) -> None:
    outcomes = sorted((order.result["status"], codes_of(order.result)) for order in kills.rivals)
    assert outcomes == [(APPROVED, []), *[(REJECTED, ["out_of_stock"])] * (len(kills.rivals) - 1)]
    approved_copies: Counter[str] = Counter()
    for order in kills.approved:
        approved_copies[order.title] += order.copies
    assert kills.sold == approved_copies


def test_2_a_stocktake_does_not_offer_a_copy_that_waits_for_shipping(system: RunningSystem, http: httpx.Client) -> None:
    title = "Book E"
    set_stock(system, {title: 1})
    assert http.post("/checkout", json=order_body((title, 1))).json()["status"] == APPROVED
    nodes = system.state.addresses
    with Shop(database_nodes=nodes("db_node"), queue_nodes=nodes("order_queue")) as shop:
        book = catalogue.get_book(shop, title)
        before = counting.count_baseline(shop, book)
        # The bookseller counts the sold copy, and finds one more.
        counting.set_stock(shop, book.book_id, 2, before, request_id=uuid.uuid4().hex, is_count=True)
        assert levels.exact_levels(shop, [book])[book.key] == levels.Level(available=1, committed=1)
    assert codes_of(http.post("/checkout", json=order_body((title, 2))).json()) == ["out_of_stock"]


def test_3_only_approved_orders_are_charged_though_every_leader_is_killed(kills: LeaderKills) -> None:
    assert kills.captured == {order.result["orderId"]: order.result["amountCents"] for order in kills.approved}


def test_3_an_order_is_charged_what_it_costs_and_a_rejected_one_nothing(
    system: RunningSystem, http: httpx.Client
) -> None:
    before = stock(system)
    price_cents = next(book["priceCents"] for book in http.get("/books").json()["books"] if book["title"] == "Book B")
    approved = http.post("/checkout", json=order_body(("Book B", 2), shippingMethod="Express")).json()
    assert approved["status"] == "Order Approved"
    declined = http.post("/checkout", json=bank_transfer_body(("Book B", 1))).json()
    assert [reason["code"] for reason in declined["reasons"]] == ["payment_declined"]
    captured = captures(system)
    assert captured[approved["orderId"]] == approved["amountCents"] == 2 * price_cents + 499
    assert declined["orderId"] not in captured
    assert stock(system) == {**before, "Book B": before["Book B"] - 2}


def test_4_a_server_fault_is_reported_as_such_with_a_way_to_retry(system: RunningSystem, http: httpx.Client) -> None:
    body, headers = order_body(("Book A", 1)), {"Idempotency-Key": str(uuid.uuid4())}
    with impatient_orchestrator(system) as checkout, paused(system, PAYMENT):
        assert http.post("/v2/checkout", json=body, headers=headers).json()["status"] == "PENDING"
        timed_out = http.post(checkout, json=body, headers=headers)
        with paused(system, "transaction_verification"):
            refused = http.post(checkout, json=body)
    assert (refused.status_code, refused.json()["error"]["code"]) == (503, "unavailable")
    assert "Retry-After" in refused.headers
    assert (timed_out.status_code, timed_out.json()["error"]["code"]) == (504, "order_pending")
    order_id = timed_out.json()["orderId"]
    completed = http.get(f"/v2/orders/{order_id}", headers={"Prefer": "wait=20"}).json()
    assert completed["status"] == "Order Approved"


def test_5_the_same_key_gives_the_same_order(customer: Customer) -> None:
    book = customer.in_stock()
    before = customer.stock(book)

    def ordered(copies: int, key: str) -> httpx.Response:
        body = order_body((book["title"], copies))
        return customer.http.post("/checkout", json=body, headers={"Idempotency-Key": key})

    def place_four_times() -> dict[str, Any]:
        key = str(uuid.uuid4())
        with ThreadPoolExecutor(4) as pool:
            results = list(pool.map(lambda _: ordered(1, key).json(), range(4)))
        assert len({(result["orderId"], result.get("confirmationCode")) for result in results}) == 1
        assert ordered(2, key).status_code == 422
        return results[0]

    assert customer.approved(place_four_times)["confirmationCode"]
    assert customer.stock(book) == before - 1


def test_5_the_same_key_gives_the_same_order_though_every_leader_is_killed(
    kills: LeaderKills, http: httpx.Client
) -> None:
    def outcome(response: dict[str, Any]) -> list[object]:
        return [response.get(name) for name in ("orderId", "status", "amountCents", "confirmationCode", "reasons")]

    for order in kills.orders:
        assert set(order.ids) == {order.result["orderId"]}
    # Of each kind, one order was complete before the kills, and one was in flight.
    for order in (*kills.earlier, kills.payable[0], kills.declined[0]):
        repeated = leader_kills.post(http, "/checkout", order.body, order.key)
        assert outcome(repeated.json()) == outcome(order.result)
        other_body = order_body((order.title, order.copies + 1))
        assert leader_kills.post(http, "/checkout", other_body, order.key).status_code == 422


def _order_by_card(http: httpx.Client) -> bytes:
    """Returns the id of an approved order."""
    details = {"number": CARD_NUMBER, "expirationDate": expiration(years=2), "cvv": CVV.value}
    body = order_body(("Book A", 1), creditCard=details, user=USER, billingAddress=ADDRESS)
    result = http.post("/checkout", json=body).json()
    assert result["status"] == "Order Approved"
    return str(result["orderId"]).encode()


def test_6_no_card_name_or_address_is_readable_in_a_log_or_on_a_disk(system: RunningSystem, http: httpx.Client) -> None:
    order_id = _order_by_card(http)
    kept = []
    for path in system.data_directory.rglob("*"):
        # A temporary file may be renamed meanwhile.
        with suppress(FileNotFoundError):
            if path.is_file():
                kept.append((str(path), path.read_bytes()))
    # As a control, the search must find the order id. A match proves that the search reads the places where such data
    # could leak.
    assert sum(order_id in data for _, data in kept) > 5
    assert not (found := list(search_all(kept, PRIVATE_MARKS))), report(found)


def test_6_no_card_name_or_address_is_readable_in_postgresql(system: RunningSystem, http: httpx.Client) -> None:
    if StandIn.of(system.data_directory).is_active():
        skip_without("postgres", "PostgreSQL with pgvector is not installed, and could not be downloaded")
    order_id = _order_by_card(http)
    url = database_url(system.data_directory, system.state.process(POSTGRES).port)
    eventually(lambda: any(order_id in data for _, data in tables_of(url)), "PostgreSQL has the order", 60)
    assert not (found := list(search_all(tables_of(url), PRIVATE_MARKS))), report(found)


def test_7_services_accept_only_authorised_callers(system: RunningSystem) -> None:
    async def call(method: str, **credentials: Any) -> None:
        channel = Channel(system.address(PAYMENT), **credentials)
        try:
            await channel.call(method, b"", timeout_s=30)
        finally:
            await channel.close()

    health, prepare = "/grpc.health.v1.Health/Check", "/bookstore.v1.ParticipantService/Prepare"
    runtime().run(call(health))
    with pytest.raises(PermissionDenied):
        runtime().run(call(prepare))
    with pytest.raises(Unavailable):
        runtime().run(call(health, credentials=CLEAR_TEXT))
