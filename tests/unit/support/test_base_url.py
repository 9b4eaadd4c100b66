"""`pytest --base-url` orders only from a demonstration that is ready. tests/e2e/test_checkout.py runs it."""

import functools

import httpx
import pytest

from bookstore.launcher.ports import reserve_ports
from tests.support import base_url
from tests.support.whole_shop.customer import Customer

DEMONSTRATION = {"/readyz": {"ready": True}, "/shop": {"live": False}, "/books": {"books": [{"stock": 9}]}}


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"/shop": {"live": True}}, "is live"),
        ({"/shop": {"error": {}}}, "unexpected response"),
        ({"/books": {"books": []}}, "no books in stock"),
        ({"/readyz": {"ready": False, "error": {"message": "not ready: payment"}}}, "is not ready: payment"),
        ({"/readyz": None}, "it is at http://localhost:8081"),
    ],
)
def test_an_unsuitable_shop_is_refused(
    changes: dict[str, object], message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop = httpx.MockTransport(lambda request: httpx.Response(200, json=(DEMONSTRATION | changes)[request.url.path]))
    monkeypatch.setattr(httpx, "Client", functools.partial(httpx.Client, transport=shop))
    monkeypatch.setattr(base_url, "READY_TIMEOUT_S", 0)
    with pytest.raises(pytest.UsageError, match=message):
        base_url.check_shop("http://127.0.0.1")


@pytest.mark.parametrize("url", ["http://127.0.0.1:{}", "127.0.0.1:{}", "http://127.0.0.1:x", ""])
def test_an_address_without_a_shop_is_explained(url: str) -> None:
    with pytest.raises(pytest.UsageError, match="No shop's REST API responds"):
        base_url.check_shop(url.format(*reserve_ports(1)))


def test_the_customer_avoids_a_last_copy_that_is_sold_but_still_listed() -> None:
    stock = {"a": 0, "b": 1}

    def respond(request: httpx.Request) -> httpx.Response:
        if request.url.path == "/books":
            return httpx.Response(200, json={"books": [{"bookId": it, "title": it, "stock": 1} for it in stock]})
        return httpx.Response(200, json={"stock": stock[request.url.path[-1]]})

    with httpx.Client(base_url="http://127.0.0.1", transport=httpx.MockTransport(respond)) as http:
        customer = Customer(http, system=None)
        assert customer.title() == "b"
        with pytest.raises(pytest.skip.Exception, match="too few books"):
            customer.in_stock(besides=customer.in_stock())
