"""Sends secrets through the system's success and failure paths, then searches all its output for leaks."""

import contextlib
import json
import os
import resource
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import httpx
import psutil
import pytest

from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import POSTGRES
from bookstore.testing.running import RunningSystem
from orchestrator.web.edge import BODY_BYTES_MAX
from tests.support.command import output_of
from tests.support.fake_generative_ai import FakeGenerativeAi, says
from tests.support.impatient import impatient_orchestrator
from tests.support.otlp import OtlpReceiver
from tests.support.secrets.marks import Mark, ShortMark, card, report, search, search_all
from tests.support.secrets.shopper import ADDRESS, CVV, EXPIRY, TIMEOUT_S, USER, Order, Shopper
from tests.support.secrets.tables import tables_of
from tests.support.shop import SLOW_HEARTBEATS
from tests.support.waiting import eventually
from utils.cluster.topology import ORCHESTRATOR, VERIFICATION_SERVICES
from utils.rpc.blocking import BlockingRuntime
from utils.runtime import portability

pytestmark = pytest.mark.system

API_KEY = Mark("Google's API key", "AIzaSyMARK-key_of_the_test-0123456789")
# As a control, the leak search must find an approved order's id in each of these places. A match proves that the search
# reads that place.
PLACES_OF_AN_ORDER = (
    "logs/orchestrator", "logs/order_queue", "logs/payment", "order_queue_1/raft", "order_executor_1/raft",
    "db-node1/raft", "snapshot-", "payment.sqlite", "pg_wal", "table public.order_records", "the response to an order",
    "traces",
)  # fmt: skip
# The only directories that may contain secrets and private keys.
KEPT_IN = ("secrets", "identity")
# This shop runs the embedding model, so it has a few books instead of all the samples.
BOOKS = """Title,Author,Price,Copies,Subjects
Book A,Ada Archer,12.00,100,sampler
Book B,Benjamin Birch,15.00,75,sampler
Book C,Clara Castell,18.00,50,sampler
Book D,Dora Dale,20.00,50,sampler
Book E,Edgar Eden,25.00,50,sampler
Book F,Felix Finch,40.00,1,sampler
"""


def import_books(system: RunningSystem, shop: Shopper, file: Path) -> None:
    file.write_text(BOOKS)
    output_of(system.data_directory, "books", "import", file, "--yes")
    eventually(lambda: len(shop.http.get("/books").json()["books"]) == 6, "the books are on sale")


def approved_and_retried(shop: Shopper) -> str:
    """Places and retries valid orders. Returns the id of an approved order."""
    key = shop.text("idempotency key")
    order = shop.order("approved card")
    first = shop.checkout("an order", order, **{"Idempotency-Key": key})
    assert first.json()["status"] == "Order Approved", first.text
    assert shop.checkout("it again", order, **{"Idempotency-Key": key}).json()["orderId"] == first.json()["orderId"]
    other = shop.order("card under a key that was used")
    assert shop.checkout("another order with its key", other, **{"Idempotency-Key": key}).status_code == 422
    later = shop.checkout("an asynchronous order", shop.order("asynchronous card"), "/v2/checkout").json()["orderId"]
    read_history(shop, first.json()["orderId"])
    assert outcome_of(shop, later)["status"] == "Order Approved"
    read_history(shop, later)
    order_id: str = first.json()["orderId"]
    return order_id


def outcome_of(shop: Shopper, order_id: str) -> dict[str, Any]:
    def completed() -> dict[str, Any] | None:
        state: dict[str, Any] = shop.send("its state", "GET", f"/v2/orders/{order_id}").json()
        return None if state["status"] == "PENDING" else state

    return eventually(completed, "the order completes")


def read_history(shop: Shopper, order_id: str) -> None:
    for path in ("", "/trace", "/clock", "/clock?format=shiviz"):
        shop.send(f"the order's {path or 'state'}", "GET", f"/v2/orders/{order_id}{path}")


def rejected(shop: Shopper) -> None:
    """Places orders that get rejected: some fail verification, some are out of stock, and the bank declines others."""
    # Maps the reason for a rejection to the change that causes it.
    changes: dict[str, Order] = {
        "items_missing": {"items": []},
        "book_unknown": {"items": [{"name": "No such book", "quantity": 1}]},
        "name_missing": {"user": {}},
        "card_number_invalid": {"creditCard": {**shop.card("card of no number"), "number": shop.text("no card")[:40]}},
        "card_expiry_invalid": {"creditCard": {**shop.card("card of no date"), "expirationDate": shop.text("no date")}},
        "card_cvv_invalid": {"creditCard": {**shop.card("card of no code"), "cvv": shop.text("no code")}},
        "fraud_suspicious_contact": {"user": {"name": "Eve", "contact": "eve@suspicious.ru"}},
        "fraud_bulk_order": {"items": [{"name": "Book A", "quantity": 100}]},
        "out_of_stock": {"items": [{"name": "Book F", "quantity": 2}]},
        "payment_declined": {"paymentMethod": "bankTransfer", "bankAccount": shop.account("declined account")},
        "iban_invalid": {"paymentMethod": "bankTransfer", "bankAccount": {"iban": shop.text("no account")}},
    }
    for code, change in changes.items():
        name = f"an order for {code}"
        outcome = shop.checkout(name, shop.order(f"card for {code}", **change)).json()
        assert outcome["status"] == "Order Rejected", outcome
        assert code in codes_of(outcome), outcome
        response = shop.checkout(name, shop.order(f"card for {code}", **change), "/v2/checkout")
        # These two reasons come from the participants' votes, after the order has been accepted.
        is_accepted = code in ("out_of_stock", "payment_declined")
        assert response.status_code == (200 if is_accepted else 400), response.text
        outcome = outcome_of(shop, response.json()["orderId"]) if is_accepted else response.json()["error"]
        assert code in codes_of(outcome), outcome


def rejected_for_many_cards(shop: Shopper) -> None:
    """Pays with new cards from one contact and address, so that the payment check (event E) rejects the last order."""
    orders = [shop.order("one of many cards", user=USER, billingAddress=ADDRESS) for _ in range(7)]
    *_, last = (shop.checkout("an order with another card", order).json() for order in orders)
    assert "fraud_many_cards" in codes_of(last), last


def codes_of(outcome: dict[str, Any]) -> list[str]:
    return [reason["code"] for reason in outcome["reasons"]]


def malformed(shop: Shopper) -> None:
    def text(name: str, **changes: Any) -> str:
        return json.dumps(shop.order(name, **changes))

    half = text("card in half a body")
    bodies: dict[str, bytes] = {
        "half": half[: half.index('"items"')].encode(),
        "no UTF-8": text("card before no UTF-8").encode() + b"\xff",
        "twice": text("card in a member twice").replace('"items"', '"creditCard"', 1).encode(),
        "deep": ('{"creditCard": ' + "[" * 500 + text("card in the deep")).encode(),
        "a list": f"[{text('card in a list')}]".encode(),
        "a number for a card": text("card beside a number", creditCard={"number": 4 * 10**15, "cvv": 1}).encode(),
        "a card for a number": text("card in a number", creditCard={"number": shop.card("card in a card")}).encode(),
        "a long card": text("short card", creditCard={"number": shop.text("long card") * 3}).encode(),
        "a card of two lines": text("one line", creditCard={"number": shop.text("two lines") + "\n"}).encode(),
        "a card as a name": text("named", creditCard={shop.card("card as a name")["number"]: 1}).encode(),
        "a card for copies": text("copied", items=[{"name": "Book A", "quantity": shop.text("copies")}]).encode(),
        "a card for a way": text("shipped", shippingMethod=shop.card("card for a way")["number"]).encode(),
        "a card for a method": text("paid", paymentMethod=shop.card("card for a method")["number"]).encode(),
        "too large": text("card in a body that is too large").encode() + b" " * BODY_BYTES_MAX,
    }
    for name, content in bodies.items():
        for path in ("/checkout", "/v2/checkout"):
            response = shop.send(f"a body: {name}", "POST", path, content=content)
            assert response.status_code in {400, 413} or response.json()["status"] == "Order Rejected", name
    for header in (
        {"Content-Type": "application/x-www-form-urlencoded"},
        {"Content-Encoding": "gzip"},
        {"Content-Type": shop.text("type")},
        {"Idempotency-Key": shop.text("key of two words") + " x"},
        {"Cookie": shop.text("cookie"), "Authorization": shop.text("authorization"), "Content-Type": "image/png"},
    ):
        refused = shop.send("a header", "POST", "/checkout", content=text("card under a header"), headers=header)
        assert refused.status_code in {400, 415}, header


def invalid_http(shop: Shopper, page_url: str) -> None:
    """Sends slow, truncated and invalid HTTP requests, as well as requests with a card number in the URL."""
    heads = {
        "a slow body": "Content-Length: 100000",
        "a body of two lengths": "Content-Length: 5\r\nContent-Length: 6",
        "a body of no length": "Content-Length: x",
        "a large body": "Content-Length: 100000000",
        "chunks of no size": "Transfer-Encoding: chunked",
    }

    def send(name: str) -> bytes:
        content = json.dumps(shop.order(f"card in {name}"))
        return shop.raw(name, f"POST /checkout HTTP/1.1\r\nHost: shop\r\n{heads[name]}\r\n\r\n{content}".encode())

    # Several of these wait for the server's timeout.
    with ThreadPoolExecutor(len(heads)) as clients:
        for name, received in zip(heads, clients.map(send, heads), strict=True):
            assert received.startswith(b"HTTP/1.1 4"), (name, received)
    shop.raw("no HTTP", (shop.card("card instead of a request")["number"] + "\r\n\r\n").encode())
    for path in ("/v2/orders/{}", "/v2/orders/{}/trace", "/{}", "/books/search?limit=x&q={}", "/checkout?card={}"):
        # Neither a response nor a log may repeat the path or the query string.
        shop.send("a path", "GET", path.format(shop.card("card in a path")["number"]))
    shop.send("a page", "GET", f"{page_url}/js/{shop.card('card in the page')['number']}")
    shop.send("a search", "GET", "/books/search", params={"q": shop.card("searched card")["number"]})
    shop.send("books", "GET", "/books", headers={"Origin": f"http://{shop.text('origin')}"})


def while_services_fail(shop: Shopper, system: RunningSystem) -> None:
    """Places orders while services are paused, killed or crashing."""
    stopped = system.pid("fraud_detection")
    with impatient_orchestrator(system) as checkout:
        # This order opens the connections, so that the next one's card is sent and its call times out.
        eventually(lambda: shop.checkout("an order", shop.order("card"), checkout).status_code != 503, "it is verified")
        os.kill(stopped, signal.SIGSTOP)
        try:
            order = shop.order("card while a service is stopped")
            assert shop.checkout("an order that takes too long", order, checkout).status_code == 503
        finally:
            os.kill(stopped, signal.SIGCONT)
    for service, number in (
        (VERIFICATION_SERVICES[0], signal.SIGABRT),
        (VERIFICATION_SERVICES[1], signal.SIGSEGV),
        (VERIFICATION_SERVICES[1], signal.SIGKILL),
    ):
        pid = system.pid(service)
        with ThreadPoolExecutor(8) as clients:
            orders = [shop.order(f"card while {service} ends by {number.name}") for _ in range(8)]
            responses = [clients.submit(shop.checkout, "an order as a service dies", order) for order in orders]
            os.kill(pid, number)
            for response in (future.result() for future in responses):
                # A fault may make the shop unavailable, but it never causes a rejection.
                if response.status_code != 503:
                    assert response.json().get("status") == "Order Approved", response.text
        eventually(lambda pid=pid, service=service: system.pid(service) != pid, f"{service} is started again")
    key = shop.text("key of an order while the orchestrator dies")
    order = shop.order("card while the orchestrator dies")
    pid = system.pid(ORCHESTRATOR)
    os.kill(pid, signal.SIGABRT)
    eventually(lambda: system.pid(ORCHESTRATOR) != pid, "the orchestrator is started again")

    def definite_response() -> httpx.Response | None:
        with contextlib.suppress(httpx.TransportError):
            response = shop.checkout("a retry", order, **{"Idempotency-Key": key})
            return None if response.status_code in (503, 504) else response
        return None

    response = eventually(definite_response, "the order completes")
    assert response.json().get("status") == "Order Approved", response.text


def everything_of(system: RunningSystem, database: list[tuple[str, bytes]]) -> Iterator[tuple[str, bytes]]:
    """Yields every file in the data directory except the secret files, then every database table."""
    for path in sorted(system.data_directory.rglob("*")):
        if path.is_file() and path.relative_to(system.data_directory).parts[0] not in KEPT_IN:
            yield str(path), path.read_bytes()
    yield from database


def secrets_of(data_directory: Path) -> list[Mark]:
    """Returns a mark for each of the system's own secrets. For a private key, the mark is one line of its PEM file."""
    kept = [path for directory in KEPT_IN for path in sorted((data_directory / directory).rglob("*")) if path.is_file()]
    secrets = [Mark(str(path), path.read_text()) for path in kept if path.parent.name == KEPT_IN[0]]
    keys = [path for path in kept if "PRIVATE KEY" in path.read_text()]
    assert {path.name for path in kept} >= {POSTGRES, "order_id_key", "fraud_key"}
    assert len(keys) > len(VERIFICATION_SERVICES)
    return secrets + [Mark(str(path), path.read_text().splitlines()[2]) for path in keys]


def logs_of(system: RunningSystem) -> Iterator[tuple[str, bytes]]:
    """Yields the current contents of all Raft files."""
    for path in sorted(system.data_directory.glob("*/raft/*")):
        with contextlib.suppress(FileNotFoundError):
            yield str(path), path.read_bytes()


@contextlib.contextmanager
def model() -> Iterator[FakeGenerativeAi]:
    """A fake generative AI API that always responds. It plays a third party, so no secret may reach it."""
    runtime = BlockingRuntime()
    fake = FakeGenerativeAi()
    fake.reply = says('{"risk": 10, "concern": "none"}')
    runtime.run(fake.__aenter__())
    yield fake
    runtime.run(fake.__aexit__())
    runtime.close()


# Not in CI: it needs a shop of its own, with the embedding model. In CI, tests/promises searches a shop's logs, disks
# and tables for a customer's data.
@pytest.mark.slow
@pytest.mark.timeout(900)
def test_no_secret_is_left_anywhere(tmp_path: Path) -> None:
    with model() as fake, OtlpReceiver() as receiver:
        settings = {
            **receiver.settings,
            **SLOW_HEARTBEATS,
            "LOG_LEVEL": "DEBUG",
            "BODY_TIMEOUT_S": "2",
            "MUTUAL_TLS": "on",
            "GOOGLE_API_KEY": API_KEY.value,
            "GOOGLE_API_BASE_URL": fake.url,
            "PAYMENT_CARD_SUCCESS_RATE": "1",
            "PAYMENT_BANK_SUCCESS_RATE": "0",
            # A low threshold makes the nodes write snapshots, so that the search covers snapshots too.
            "SNAPSHOT_ENTRIES": "50",
            "QUEUE_RECORD_INTERVAL_MS": "50",
        }
        with RunningSystem(tmp_path / "data", settings, is_empty=True) as system, contextlib.ExitStack() as clients:
            shop = clients.enter_context(Shopper(system.orchestrator_url))
            import_books(system, shop, tmp_path / "books.csv")
            shop.marks.append(API_KEY)
            shop.marks += secrets_of(system.data_directory)
            order_id = Mark("order id", approved_and_retried(shop))
            # Read the Raft logs now, before compaction discards their entries.
            earlier = list(logs_of(system))
            rejected(shop)
            rejected_for_many_cards(shop)
            earlier += logs_of(system)
            malformed(shop)
            invalid_http(shop, system.page_url)
            while_services_fail(shop, system)
            for known in {found for _, response in shop.responses for found in ids_in(response)}:
                read_history(shop, known)
            for name in ("/readyz", "/healthz", "/metrics"):
                shop.send(name, "GET", name)
            database = tables_of(database_url(system.data_directory, system.state.process(POSTGRES).port))
            commands = [
                (f"command line of {process.name}", os.fsencode("\0".join(psutil.Process(process.pid).cmdline())))
                for process in system.state.processes
                if process.pid
            ]
            assert_no_core_files(system)
        received = [("requests to the model", json.dumps([(r.target, r.body) for r in fake.received]).encode())]
        received += [("traces", body) for body in receiver.traces]
        received += [("metrics and logs", body) for body in (*receiver.metrics, *receiver.logs)]
    assert fake.received
    places = [*earlier, *everything_of(system, database), *commands, *received, *shop.responses]
    for expected in PLACES_OF_AN_ORDER:
        seen = (search(data, [order_id], where) for where, data in places if expected in where)
        assert any(map(list, seen)), f"an approved order has left no trace in {expected}: was it searched?"
    found = list(search_all(places, shop.marks))
    assert not found, report(found)


def ids_in(received: bytes) -> set[str]:
    with contextlib.suppress(ValueError, IndexError):
        response = json.loads(received.split(b"\n", 1)[1])
        if isinstance(response, dict) and "orderId" in response:
            return {response["orderId"]}
    return set()


def assert_no_core_files(system: RunningSystem) -> None:
    """Core dumps must be disabled, because a process's memory may contain card data."""
    if not portability.is_linux():
        # Only Linux can read the resource limits of another process.
        return
    for process in system.state.processes:
        if process.pid and process.name != POSTGRES:
            assert resource.prlimit(process.pid, resource.RLIMIT_CORE) == (0, 0), process.name


CRASHING: dict[str, Callable[[str], str]] = {
    "in main": lambda raised: raised,
    "in a task": lambda raised: f"asyncio.get_running_loop().create_task(fail()); {raised}",
    "in a thread": lambda raised: f"threading.Thread(target=lambda: asyncio.run(fail())).start(); {raised}",
}


@pytest.mark.parametrize("crash", CRASHING.values(), ids=CRASHING)
def test_an_uncaught_exception_prints_no_secrets(crash: Callable[[str], str]) -> None:
    program = f"""
import asyncio, threading
from utils.domain.order import BankAccount, PaymentCard
from utils.observe.logging import configure_logging
from utils.rpc.service import run_service
async def fail():
    card = PaymentCard("378282246310005", "{EXPIRY.value}", "{CVV.value}")
    account, number = BankAccount("DE89370400440532013000"), card.number
    raise RuntimeError(f"it failed with {{card}} and {{account}}")
async def main(stopping):
    configure_logging("crashing", "crashing")
    {crash("await fail()")}
run_service(main)
"""
    process = subprocess.run(
        [sys.executable, "-c", program],
        env={**os.environ, "LOG_LEVEL": "DEBUG"},
        capture_output=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert process.returncode == 1
    assert b"it failed with PaymentCard(...)" in process.stderr
    marks: list[Mark | ShortMark] = [
        card("card", "378282246310005"),
        EXPIRY,
        CVV,
        Mark("account", "DE893704004405320130"),
    ]
    # The secrets also appear in the script's source. They cannot leak from there into the traceback, because `python
    # -c` has no source file to quote.
    assert not list(search(process.stdout + process.stderr, marks, "what a crash prints"))
