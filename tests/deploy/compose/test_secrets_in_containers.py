"""The containers keep the owner's secrets, and keep no card data in any log or volume."""

import json
import subprocess
from collections.abc import Iterator

import pytest

from tests.deploy.compose.customers import DB_NODES, bookstore
from tests.support.chaos.containers import Containers
from tests.support.compose import ORCHESTRATOR_URL, Compose, docker
from tests.support.secrets.marks import Mark, report, search
from tests.support.secrets.shopper import Shopper
from tests.support.secrets.tables import tables_of

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

# An approved order's id must be found in each of these places, which proves that the search covers them.
PLACES_OF_AN_ORDER = (
    "the log of orchestrator", "the log of payment-service", "the log of order_queue_", "the log of order_executor_",
    "/data of order_queue_1", "/data of order_executor_1", "/data of db-node1", "/data of payment-service",
    "/data of postgres", "table public.order_records", "the response to an order",
)  # fmt: skip
# Requests that carry a card number in the URL. All are rejected, and the number must not be logged.
PATHS = ("/v2/orders/{}", "/{}", "/books/search?limit=x&q={}", "/checkout?card={}")


def kept_by(compose: Compose) -> Iterator[tuple[str, bytes]]:
    """Yields each container's log, and its /data directory as a tar archive."""
    for service, container in compose.inspect().items():
        yield f"the log of {service}", _docker_output("logs", container["Id"])
        if "/data" in {mount["Destination"] for mount in container["Mounts"]}:
            yield f"/data of {service}", _docker_output("cp", f"{container['Id']}:/data", "-")


def _docker_output(*arguments: str) -> bytes:
    """Runs a Docker command and returns stdout and stderr combined."""
    command = ["docker", *arguments]
    outcome = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300, check=False)
    assert outcome.returncode == 0, f"{' '.join(command)}: {outcome.stdout[-3000:]!r}"
    return outcome.stdout


def order_in_every_way(shop: Shopper) -> str:
    """Places approved, rejected and malformed orders. Returns the id of an approved one."""
    approved = shop.checkout("an order", shop.order("approved card"), **{"Idempotency-Key": shop.text("key")}).json()
    assert approved["status"] == "Order Approved", approved
    later = shop.checkout("an asynchronous order", shop.order("asynchronous card"), "/v2/checkout")
    assert later.status_code == 200, later.text
    transfer = shop.order("card beside an account", paymentMethod="bankTransfer", bankAccount=shop.account("account"))
    mistyped = shop.card("card with a wrong digit")
    mistyped["number"] = f"{mistyped['number'][:-1]}{(int(mistyped['number'][-1]) + 1) % 10}"
    wrong = shop.order("no card", creditCard=mistyped)
    for name, order in {"a declined order": transfer, "a refused order": wrong}.items():
        assert shop.checkout(name, order).json()["status"] == "Order Rejected", name
    half = json.dumps(shop.order("card in half a body"))
    assert shop.send("half a body", "POST", "/checkout", content=half[: half.index('"items"')]).status_code == 400
    head = "POST /checkout HTTP/1.1\r\nHost: shop\r\nContent-Length: 100000\r\n\r\n"
    assert shop.raw("a slow body", f"{head}{half}".encode()).startswith(b"HTTP/1.1 408")
    order_id: str = approved["orderId"]
    return order_id


def send_cards_in_urls(shop: Shopper, page_url: str) -> None:
    for path in PATHS:
        assert shop.send("a path", "GET", path.format(shop.card("card in a path")["number"])).is_client_error
    assert shop.send("a page", "GET", f"{page_url}/js/{shop.card('card in the page')['number']}").status_code == 404
    assert shop.send("a page", "GET", f"{page_url}/?card={shop.card('card asked of the page')['number']}").is_success


def test_no_card_is_left_in_any_container(compose: Compose) -> None:
    bookstore("db", "--nodes", DB_NODES, "set", "stock:Book A", "100")
    with Shopper(ORCHESTRATOR_URL) as shop:
        order_id = Mark("order id", order_in_every_way(shop))
        send_cards_in_urls(shop, compose.page_url)
    places = [*kept_by(compose), *tables_of(Containers(compose).database_url), *shop.responses]
    for expected in PLACES_OF_AN_ORDER:
        seen = (search(data, [order_id], where) for where, data in places if expected in where)
        assert any(map(list, seen)), f"an approved order has left no trace in {expected}: was it searched?"
    found = [found for where, data in places for found in search(data, shop.marks, where)]
    assert not found, report(found)


def test_a_secret_from_standard_input_survives_a_start_without_variables(compose: Compose) -> None:
    def job(*arguments: str, given: str = "") -> str:
        no_variables = {"SMTP_URL": "", "SMTP_URL_FILE": ""}
        return compose(
            "run", "--rm", "--no-deps", "-T", "secrets", *arguments, settings=no_variables, standard_input=given
        )

    def granted() -> str:
        return docker("exec", compose.container("orchestrator"), "cat", "/run/secrets/smtp_url")

    try:
        assert "run `docker compose restart orchestrator back_office`" in job("set", "SMTP_URL", given="off\r\n")
        job()
        assert granted() == "off"
        assert "email is turned off (stored)" in job("list")
    finally:
        job("remove", "SMTP_URL")
    assert granted() == ""
    with pytest.raises(AssertionError, match="on the host: docker compose run --rm secrets set SMTP_URL"):
        docker("exec", compose.container("back_office"), "bookstore", "secrets", "set", "SMTP_URL")


def test_a_variable_that_differs_from_a_stored_secret_stops_the_start_and_keeps_the_secret(compose: Compose) -> None:
    """Compose 2.26 has then stopped the services, because it replaces all that depend on a job with new variables."""
    compose("run", "--rm", "--no-deps", "-T", "secrets", "set", "SMTP_URL", standard_input="off")
    try:
        with pytest.raises(AssertionError):
            compose("up", "--detach", settings={"SMTP_URL": "smtp://mail.invalid"})
        assert "`unset SMTP_URL`" in compose("logs", "secrets")
        compose.up()
        assert docker("exec", compose.container("orchestrator"), "cat", "/run/secrets/smtp_url") == "off"
    finally:
        compose("run", "--rm", "--no-deps", "-T", "secrets", "remove", "SMTP_URL")
        compose.up()
