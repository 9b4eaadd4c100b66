"""An orchestrator with the default Extension sells for simulated payments, and refuses the shop's data."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
from flask.testing import FlaskClient
from structlog.testing import capture_logs

from tests.integration.orchestrator.conftest import composed
from tests.support.orchestrator.api import check_response
from tests.support.orchestrator.cluster import Cluster
from tests.support.orchestrator.fakes import body
from tests.support.orchestrator.shop import ORDER, SETTINGS
from utils.extensions import SHOP_IS_MISSING
from utils.pb import database_pb2 as db, order_queue_pb2
from utils.settings import stored


@pytest.fixture(autouse=True)
def _without_shop(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.extensions.has_shop", lambda: False)


@pytest.fixture
def client(cluster: Cluster) -> Iterator[FlaskClient]:
    async def without_ledger(request: order_queue_pb2.GetOrderRequest) -> Any:
        """The cluster has the shop's queue, which adds a ledger entry to an approved order."""
        if request.wait_ms:
            cluster.queue.execute(request.order_id)
        response = await cluster.queue.call("GetOrder", request)
        response.record.ClearField("entries")
        return response

    cluster.hooks["GetOrder"] = without_ledger
    with composed(cluster) as client:
        yield client


def json_of(method: str, path: str, response: Any, status: int = 200) -> Any:
    check_response(method, path, response)
    assert response.status_code == status, response.text
    return response.get_json()


def test_a_checkout_is_approved_and_links_to_no_page(client: FlaskClient) -> None:
    response = client.post("/checkout", json=body(), headers={"Prefer": "summary"})
    order = json_of("post", "/checkout", response)
    assert order["status"] == "Order Approved"
    assert order["confirmationCode"]
    assert order.keys().isdisjoint({"orderPath", "summary"})


def test_an_asynchronous_checkout_can_be_followed(client: FlaskClient) -> None:
    response = client.post("/v2/checkout", json=body())
    assert json_of("post", "/v2/checkout", response).keys() == {"orderId", "orderNumber", "status"}
    order = json_of("get", ORDER, client.get(response.location, headers={"Prefer": "wait=10"}))
    assert order["status"] == "Order Approved"


def test_a_rejection_is_recorded(client: FlaskClient) -> None:
    response = client.post("/checkout", json=body(items=[{"name": "No Such Book", "quantity": 1}]))
    order_id = json_of("post", "/checkout", response)["orderId"]
    assert json_of("get", ORDER, client.get(f"/v2/orders/{order_id}"))["status"] == "Order Rejected"


@pytest.mark.parametrize("page", ["/home", "/book/book-a", "/info/delivery", "/info/no-such-text"])
def test_a_page_links_only_to_pages_that_exist(client: FlaskClient, page: str) -> None:
    links = re.findall(r'<a [^>]*href="(/[^"?#]+)', client.get(page).text)
    assert "/basket" in links
    assert [link for link in set(links) if client.get(link).status_code >= 400] == []


@pytest.mark.parametrize("method", ["stripe", "prepayment", "onCollection"])
def test_a_real_payment_method_is_not_offered(cluster: Cluster, client: FlaskClient, method: str) -> None:
    response = client.post("/checkout", json=body(paymentMethod=method))
    (reason,) = json_of("post", "/checkout", response, 400)["error"]["reasons"]
    assert reason["field"] == "/paymentMethod"
    assert "Enqueue" not in cluster.requests


@pytest.mark.parametrize("method", ["prepayment", "card"])
def test_nothing_is_sold_under_the_settings_of_a_live_shop(cluster: Cluster, method: str) -> None:
    async def with_live_settings(request: db.ReadAllRequest) -> db.ReadAllResponse:
        entries = [
            db.Entry(key=key, value=db.Value(text=text), version=1)
            for key, text in stored.encode(SETTINGS).items()
            if key.startswith(request.prefix)
        ]
        return db.ReadAllResponse(entries=entries, stale_ms=3, revision=1)

    cluster.hooks["ReadAll"] = with_live_settings
    with composed(cluster) as client, capture_logs() as logs:
        response = client.post("/checkout", json=body(paymentMethod=method, shippingMethod=""))
    assert SHOP_IS_MISSING in json_of("post", "/checkout", response, 503)["error"]["message"]
    assert any(SHOP_IS_MISSING in line.get("error", "") for line in logs)
    assert "Enqueue" not in cluster.requests


def test_a_record_with_the_shops_fields_is_refused_and_never_called_a_failed_order(
    cluster: Cluster, client: FlaskClient
) -> None:
    async def with_refund(request: order_queue_pb2.GetOrderRequest) -> Any:
        response = await cluster.queue.call("GetOrder", request)
        response.record.refund.SetInParent()
        return response

    async def with_note(request: order_queue_pb2.EnqueueRequest) -> Any:
        request.wait_ms = 0
        response = await cluster.queue.call("Enqueue", request)
        response.record.note = b"encrypted"
        return response

    cluster.hooks |= {"GetOrder": with_refund, "Enqueue": with_note}
    with capture_logs() as logs:
        placed = json_of("post", "/checkout", client.post("/checkout", json=body()), 503)
        read = json_of("get", ORDER, client.get(f"/v2/orders/{placed['orderId']}"), 503)
    for response in (placed, read):
        assert response["error"]["code"] == "order_unconfirmed"
        assert SHOP_IS_MISSING in response["error"]["message"]
    assert sum(SHOP_IS_MISSING in line.get("error", "") for line in logs) == 2
