"""The real processes use the parts without which an order would still be approved. Other tests cover their rules."""

import json
from collections import Counter
from typing import Any

import httpx
import psycopg
import pytest

from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import DB_NODES, POSTGRES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import RPC_TIMEOUT_S, runtime, with_channel
from tests.support.waiting import eventually
from tests.support.whole_shop.customer import Customer
from utils.api.sample_order import order_body
from utils.cluster.topology import ORCHESTRATOR
from utils.pb.introspection_pb2 import GetCountersRequest
from utils.pb.introspection_pb2_grpc import IntrospectionServiceStub
from utils.rpc.channel import Channel
from utils.verification.events import SERVICES

pytestmark = pytest.mark.system

TITLE = "To Kill a Mockingbird"
# Fraud detection does not count the test cards of the API's description, so these are others.
CARDS = (
    "4012888888881881", "5105105105105100", "4000056655665556", "5200828282828210", "2223003122003222",
    "6011111111111117", "6011000990139424",
)  # fmt: skip


def wait_for_log(system: RunningSystem, process: str, **fields: str) -> None:
    def is_logged() -> bool:
        *lines, _unfinished = (system.data_directory / "logs" / f"{process}.log").read_text().split("\n")
        return any(fields.items() <= json.loads(line).items() for line in lines if fields["order_id"] in line)

    eventually(is_logged, f"{process} logs {fields}")


def reads_served(system: RunningSystem) -> Counter[str]:
    async def ask(channel: Any) -> int:
        response = await IntrospectionServiceStub(channel).GetCounters(GetCountersRequest(), timeout=RPC_TIMEOUT_S)
        return response.counters["rpc.server./bookstore.v1.DatabaseService/Read"]

    def reads_at(node: str) -> int:
        return runtime().run(with_channel(lambda: Channel(system.address(node)), ask))

    return Counter({node: reads_at(node) for node in DB_NODES})


def test_each_verification_service_logs_the_order_and_confirms_its_final_clock(
    system: RunningSystem, http: httpx.Client
) -> None:
    order_id = Customer(http, system).order_with_suggestions()["orderId"]
    for service in SERVICES:
        wait_for_log(system, service, order_id=order_id, event="request received")
        wait_for_log(system, service, order_id=order_id, event="verification ended")
        wait_for_log(system, ORCHESTRATOR, order_id=order_id, event="a service confirmed the final clock", peer=service)


def test_a_customer_with_many_cards_is_rejected_and_a_retry_keeps_the_risk_score(http: httpx.Client) -> None:
    def pay_with(card: str) -> Any:
        # Fraud detection remembers the contact and the address, so no other test may use them.
        body = order_body((TITLE, 1), user={"name": "Moll Flanders", "contact": "moll.flanders@example.com"})
        body["billingAddress"]["street"] = "7 Newgate Street"
        body["creditCard"]["number"] = card
        return http.post("/checkout", json=body).json()

    first, *_, last = map(pay_with, CARDS)
    retried = pay_with(CARDS[-1])
    assert first["status"] == "Order Approved"
    for order in (last, retried):
        assert "fraud_many_cards" in [reason["code"] for reason in order["reasons"]]
    assert first["riskScore"] < last["riskScore"] <= retried["riskScore"]


def test_postgresql_has_the_details_of_a_book_on_sale(system: RunningSystem) -> None:
    with psycopg.connect(database_url(system.data_directory, system.state.process(POSTGRES).port)) as connection:
        query = "SELECT author, year FROM books WHERE title = %s"
        details = eventually(lambda: connection.execute(query, (TITLE,)).fetchone(), "the book is stored")
    assert details == ("Harper Lee", 1960)


def test_the_orchestrator_spreads_its_reads_over_the_database_nodes(system: RunningSystem, http: httpx.Client) -> None:
    reads_per_node = 3

    def is_spread() -> bool:
        before = reads_served(system)
        for _ in range(reads_per_node * len(DB_NODES)):
            http.get(f"/api/database/stock/{TITLE}").raise_for_status()
        served = reads_served(system) - before
        return all(served[node] >= reads_per_node for node in DB_NODES)

    # A slow node is skipped for a while, and the orchestrator's polls take turns too.
    eventually(is_spread, "each node serves its share")
