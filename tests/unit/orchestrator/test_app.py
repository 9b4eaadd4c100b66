"""Tests the responses of the orchestrator's REST routes."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from bookstore.shop.rules.changes.fulfilment import Ship
from orchestrator.model.readiness import Component
from tests.support.orchestrator.api import FILE, check_response
from tests.support.orchestrator.fakes import UNAVAILABLE, body, fail_first
from tests.support.orchestrator.shop import FRAUD, LINKS, PAGE, AppOnFakes
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import NO_BOUNDS
from utils.catalogue.details import own_book_id
from utils.domain.order import Reason
from utils.rpc.errors import Internal, ResourceExhausted


@pytest.fixture
def shop() -> AppOnFakes:
    return AppOnFakes()


def test_checkout_responds_with_the_completed_order(shop: AppOnFakes) -> None:
    response = shop.post()
    assert response.status_code == 200
    payload = response.get_json()
    assert payload == {
        "orderId": payload["orderId"],
        "orderPath": LINKS.page_path(payload["orderId"]),
        "status": "Order Approved",
        "suggestedBooks": [{"bookId": "book-c", "title": "Book C", "author": "C. Author"}],
        "reasons": [],
        "riskScore": 7,
        "confirmationCode": "OK-1",
        "orderNumber": "000-013",
        "currency": "EUR",
        "currencyDecimals": 2,
        "amountCents": 1999,
        "shippingCents": 499,
        "taxCents": 0,
        "clock": {"orchestrator": 1},
    }


@pytest.mark.parametrize("sends_email", [False, True])
def test_an_order_records_whether_email_was_switched_on(sends_email: bool) -> None:
    shop = AppOnFakes(sends_email=sends_email)
    order_id = shop.post().get_json()["orderId"]
    order = shop.queue.records[order_id].order
    assert order is not None
    assert order.notify is shop.get("/shop").get_json()["sendsEmail"] is sends_email


def test_json_posted_as_plain_text_is_accepted(shop: AppOnFakes) -> None:
    response = shop.client.post(
        "/checkout",
        data=shop.app.json.dumps(body()),
        content_type="text/plain;charset=UTF-8",
        headers={"Origin": PAGE},
    )
    check_response("post", "/checkout", response)
    assert response.get_json()["status"] == "Order Approved"
    assert response.headers["Access-Control-Allow-Origin"] == PAGE


def test_checkout_returns_a_rejection_with_every_reason(shop: AppOnFakes) -> None:
    shop.verifier.verdict = FRAUD
    response = shop.post()
    assert response.status_code == 200
    payload = response.get_json()
    assert (payload["status"], payload["suggestedBooks"], payload["riskScore"]) == ("Order Rejected", [], 95)
    assert payload["reasons"] == [{"code": "fraud_domain", "message": "We suspect fraud.", "field": "/user/contact"}]


def test_a_rejection_after_acceptance_suggests_nothing(shop: AppOnFakes) -> None:
    out_of_stock = (Reason("out_of_stock", "Sold out."),)
    shop.queue.on_wait = lambda record: shop.queue.execute(record.order_id, *out_of_stock)
    payload = shop.post().get_json()
    assert (payload["status"], payload["suggestedBooks"], payload["amountCents"]) == ("Order Rejected", [], 1999)


def test_a_slow_order_is_reported_as_pending() -> None:
    shop = AppOnFakes(wait_s=0.1)
    shop.queue.on_wait = lambda record: None
    response = shop.post()
    assert response.status_code == 504
    payload = response.get_json()
    assert payload["error"]["code"] == "order_pending"
    assert response.headers["Location"] == f"/v2/orders/{payload['orderId']}"
    assert shop.get(response.headers["Location"], "/v2/orders/{orderId}").get_json()["status"] == "PENDING"


def test_the_asynchronous_checkout_responds_immediately(shop: AppOnFakes) -> None:
    response = shop.post("/v2/checkout")
    payload = response.get_json()
    accepted = {"orderId": payload["orderId"], "status": "PENDING", "orderPath": LINKS.page_path(payload["orderId"])}
    accepted["orderNumber"] = shop.get(response.headers["Location"], "/v2/orders/{orderId}").get_json()["orderNumber"]
    assert (response.status_code, payload) == (200, accepted)
    assert response.headers["Location"] == f"/v2/orders/{payload['orderId']}"
    order = shop.get(response.headers["Location"], "/v2/orders/{orderId}")
    assert (order.get_json()["status"], order.get_json()["suggestedBooks"]) == ("PENDING", [])
    assert order.headers["Cache-Control"] == "no-store"


def test_the_index_links_to_the_openapi_file(shop: AppOnFakes) -> None:
    index = shop.get("/")
    assert index.headers["Link"] == f'<{index.get_json()["openapi"]}>; rel="service-desc"'
    api = shop.client.get(index.get_json()["openapi"])
    assert (api.status_code, api.mimetype, api.data) == (200, "application/yaml", FILE.read_bytes())
    for path in ("/", index.get_json()["openapi"]):
        head = shop.client.head(path)
        assert (head.status_code, head.data) == (200, b"")
        assert head.content_length == shop.client.get(path).content_length


@pytest.mark.parametrize("prefer", ["respond-async", "wait=5, respond-async", "Respond-Async", "respond-async; a=b"])
def test_prefer_respond_async_gets_202(shop: AppOnFakes, prefer: str) -> None:
    response = shop.post("/v2/checkout", headers={"Prefer": prefer})
    assert response.status_code == 202
    assert response.headers["Preference-Applied"] == "respond-async"


def test_prefer_wait_gets_the_result_from_one_call_to_the_queue(shop: AppOnFakes) -> None:
    response = shop.post("/v2/checkout", headers={"Prefer": "summary, wait=99"})
    assert (response.get_json()["status"], response.headers["Preference-Applied"]) == ("Order Approved", "wait=20")
    assert response.get_json().keys() >= {"summary", "orderPath"}
    assert shop.queue.calls == ["enqueue"]


def test_an_order_that_outlasts_the_preferred_wait_is_pending() -> None:
    shop = AppOnFakes(wait_s=3_600)
    shop.queue.on_wait = lambda record: None
    response = shop.post("/v2/checkout", headers={"Prefer": "wait=1"})
    assert (response.status_code, response.get_json()["status"]) == (200, "PENDING")


def test_a_rejection_by_verification_is_400_with_its_causes(shop: AppOnFakes) -> None:
    shop.verifier.verdict = FRAUD
    response = shop.post("/v2/checkout")
    assert response.status_code == 400
    error = response.get_json()["error"]
    assert error["code"] == "order_rejected"
    assert "fraud" in error["message"]
    assert [reason["code"] for reason in error["reasons"]] == ["fraud_domain"]
    order = shop.get(f"/v2/orders/{response.get_json()['orderId']}", "/v2/orders/{orderId}")
    assert order.get_json()["status"] == "Order Rejected"


def test_a_retry_gets_the_same_response_after_the_order_has_completed(shop: AppOnFakes) -> None:
    headers = {"Idempotency-Key": "key-1"}
    first = shop.post("/v2/checkout", headers=headers)
    shop.queue.execute(first.get_json()["orderId"])
    assert shop.post("/v2/checkout", headers=headers).get_json() == first.get_json()
    assert shop.post("/checkout", headers=headers).get_json()["status"] == "Order Approved"
    reused = shop.post("/v2/checkout", headers=headers, giftMessage="Another")
    assert (reused.status_code, reused.get_json()["error"]["code"]) == (422, "idempotency_key_reused")
    invalid = shop.post("/v2/checkout", headers=headers, items=1)
    assert invalid.status_code in {400, 422}
    for refusal in (reused, invalid):
        assert first.get_json()["orderId"] not in f"{refusal.headers} {refusal.text}", "the key may be a stranger's"
    assert shop.post("/v2/checkout", headers=headers).get_json() == first.get_json()


def test_a_lost_response_is_recovered_by_its_key_alone(shop: AppOnFakes) -> None:
    headers = {"Idempotency-Key": "key-1"}
    order_id = shop.post("/v2/checkout", headers=headers).get_json()["orderId"]
    outcome = "/v2/checkout/outcome"
    payload = shop.checked("post", outcome, shop.client.post(outcome, headers=headers)).get_json()
    assert (payload["orderId"], payload["status"]) == (order_id, "PENDING")
    payload = shop.checked("post", outcome, shop.client.post(outcome, headers={"Idempotency-Key": "key-2"})).get_json()
    assert (payload["status"], payload["reasons"][0]["code"]) == ("Order Rejected", "withdrawn")
    assert shop.checked("post", outcome, shop.client.post(outcome)).status_code == 400


def test_the_customer_sees_that_the_order_is_sent(shop: AppOnFakes) -> None:
    order_id = shop.post("/v2/checkout").get_json()["orderId"]
    shop.queue.execute(order_id)
    assert "sentAt" not in shop.get(f"/v2/orders/{order_id}", "/v2/orders/{orderId}").get_json()
    shop.queue.commit(words.change(order_id, Ship("monday"), 1_767_225_600_000, "ada", bounds=NO_BOUNDS))
    order = shop.get(f"/v2/orders/{order_id}", "/v2/orders/{orderId}").get_json()
    assert order["sentAt"] == "2026-01-01T00:00:00+00:00"


def test_a_total_above_the_shown_one_is_refused_and_orders_nothing(shop: AppOnFakes) -> None:
    for path in ("/checkout", "/v2/checkout"):
        response = shop.post(path, shownTotalCents=1998)
        assert (response.status_code, response.get_json()["error"]["code"]) == (409, "total_raised")
        assert response.get_json()["totalCents"] == 1999
    assert shop.queue.records == {}


@pytest.mark.parametrize("key", ["", "a" * 256, "a b"])
def test_a_malformed_key_is_400(shop: AppOnFakes, key: str) -> None:
    response = shop.post(headers={"Idempotency-Key": key})
    assert (response.status_code, response.get_json()["error"]["code"]) == (400, "idempotency_key_invalid")


def test_an_unconfirmed_order_is_503_with_its_id_and_says_when_to_retry() -> None:
    shop = AppOnFakes(accept_s=0.1)
    shop.queue.before = fail_first(10**9, "enqueue", UNAVAILABLE)
    response = shop.post()
    assert (response.status_code, response.get_json()["error"]["code"]) == (503, "order_unconfirmed")
    assert response.headers["Location"] == f"/v2/orders/{response.get_json()['orderId']}"
    assert int(response.headers["Retry-After"]) > 0


def test_a_full_queue_is_503(shop: AppOnFakes) -> None:
    shop.queue.before = fail_first(1, "enqueue", ResourceExhausted("full"))
    response = shop.post()
    assert (response.status_code, response.get_json()["error"]["code"]) == (503, "queue_full")
    assert int(response.headers["Retry-After"]) > 0


def test_an_internal_error_is_500_in_the_error_format_and_leaks_no_detail(shop: AppOnFakes) -> None:
    shop.verifier.failure = Internal("127.0.0.1:50052 said something odd")
    response = shop.post()
    assert (response.status_code, response.get_json()["error"]["code"]) == (500, "internal")
    assert "127.0.0.1" not in response.get_data(as_text=True)


@pytest.mark.parametrize("path", ["/checkout", "/v2/checkout"])
@pytest.mark.parametrize("bug", ["in the queue", "in the response", "after the response"])
def test_a_bug_after_the_enqueue_leaves_the_order_unconfirmed(
    shop: AppOnFakes, monkeypatch: pytest.MonkeyPatch, path: str, bug: str
) -> None:
    if bug == "in the queue":
        shop.queue.after = fail_first(1, "enqueue", Internal("Enqueue failed", reported="true"))
    elif bug == "in the response":
        monkeypatch.setattr("orchestrator.api.responses.json_response", None)
    else:
        shop.app.after_request(lambda response: 1 / 0 if response.status_code == 200 else response)
    response = shop.post(path)
    assert (response.status_code, response.get_json()["error"]["code"]) == (503, "order_unconfirmed")
    assert list(shop.queue.records) == [response.get_json()["orderId"]]


def test_a_repeated_checkout_that_meets_a_bug_gets_the_id_of_the_first_order(shop: AppOnFakes) -> None:
    first = shop.post(headers={"Idempotency-Key": "key"})
    shop.queue.before = fail_first(10**9, "get_order", Internal("GetOrder failed", reported="true"))
    response = shop.post(headers={"Idempotency-Key": "key"})
    assert response.get_json()["error"]["code"] == "order_unconfirmed"
    assert response.get_json()["orderId"] == first.get_json()["orderId"]


BAD_BODIES: dict[str, tuple[int, str, dict[str, Any]]] = {
    "no body": (400, "body_invalid", {"data": b"", "content_type": "application/json"}),
    "no object": (400, "body_invalid", {"data": b"[]", "content_type": "application/json"}),
    "no order": (400, "request_invalid", {"json": {"items": 1}}),
    "a form": (415, "unsupported_media_type", {"data": {"items": "1"}}),
    "XML": (415, "unsupported_media_type", {"data": b"<a/>", "content_type": "application/xml"}),
    "Latin-1": (415, "unsupported_media_type", {"data": b"{}", "content_type": "text/plain; charset=iso-8859-1"}),
    "gzip": (
        415,
        "unsupported_media_type",
        {"data": b"\x1f\x8b", "content_type": "application/json", "headers": {"Content-Encoding": "gzip"}},
    ),
}


@pytest.mark.parametrize("path", ["/checkout", "/v2/checkout"])
@pytest.mark.parametrize(("status", "code", "request_"), BAD_BODIES.values(), ids=BAD_BODIES.keys())
def test_a_bad_body_is_refused_in_the_error_format(
    shop: AppOnFakes, path: str, status: int, code: str, request_: dict[str, Any]
) -> None:
    response = shop.checked("post", path, shop.client.post(path, **request_))
    assert (response.status_code, response.get_json()["error"]["code"]) == (status, code)
    assert shop.verifier.orders == []


@pytest.mark.parametrize("charset", ["UTF-8", "UTF-16", "UTF-16LE"])
def test_every_supported_charset_is_accepted(shop: AppOnFakes, charset: str) -> None:
    content_type = f"application/json; charset={charset}"
    response = shop.client.post("/v2/checkout", data=json.dumps(body()).encode(charset), content_type=content_type)
    assert response.status_code == 200


def test_a_wrong_field_is_named(shop: AppOnFakes) -> None:
    error = shop.post(items=[{"name": "Book A", "quantity": "1"}]).get_json()["error"]
    assert error["reasons"][0]["field"] == "/items/0/quantity"


@pytest.mark.parametrize(
    ("method", "path", "status", "code"),
    [
        ("GET", "/nowhere", 404, "not_found"),
        ("GET", "/v2//checkout", 404, "not_found"),
        ("GET", "/checkout", 405, "method_not_allowed"),
        ("DELETE", "/books", 405, "method_not_allowed"),
        ("GET", "/v2/orders/", 404, "not_found"),
        ("GET", "/v2/orders/nothing", 404, "order_not_found"),
        ("GET", "/v2/orders/%00", 404, "order_not_found"),
        ("GET", "/v2/orders/" + "0" * 32, 404, "order_not_found"),
        ("GET", "/api/database/stock/Nobody%20wrote%20this", 404, "book_not_found"),
        ("GET", "/api/database/stock/%0d%0aa", 404, "not_found"),
    ],
)
def test_a_missing_resource_is_reported_in_the_error_format(
    shop: AppOnFakes, method: str, path: str, status: int, code: str
) -> None:
    response = shop.client.open(path, method=method)
    assert response.status_code == status
    assert response.mimetype == "application/json"
    assert response.get_json()["error"]["code"] == code
    assert response.headers["Cache-Control"] == "no-store"
    assert ("Allow" in response.headers) == (status == 405)


def test_a_slash_at_the_end_of_an_order_s_path_is_harmless(shop: AppOnFakes) -> None:
    location = shop.post("/v2/checkout").headers["Location"]
    assert shop.get(f"{location}/", "/v2/orders/{orderId}").get_json()["status"] == "PENDING"


@pytest.mark.parametrize(
    ("prefer", "ended"),
    [
        ("wait=5", True),
        ("wait=5000", True),
        ("wait=0", False),
        ('wait="5"', True),
        ("wait=5; a=b", True),
        ("Wait = 5", True),
        ('a="b, wait=0", wait=5', True),
        ("a; wait=5", False),
        ('"; =,*=,', False),
        ("wait=x", False),
        ("", False),
        ("wait=5, wait=0", True),
        ("wait=0, wait=5", False),
    ],
)
def test_prefer_wait_waits_for_the_order_to_complete(shop: AppOnFakes, prefer: str, ended: bool) -> None:
    location = shop.post("/v2/checkout").headers["Location"]
    status = shop.get(location, "/v2/orders/{orderId}", Prefer=prefer).get_json()["status"]
    assert status == ("Order Approved" if ended else "PENDING")


def test_the_catalogue_is_listed(shop: AppOnFakes) -> None:
    (book,) = shop.get("/books").get_json()["books"]
    assert (book["title"], book["priceCents"], book["stock"]) == ("Book A", 1000, 9)


def test_a_book_is_returned_by_its_id_with_its_editions(shop: AppOnFakes) -> None:
    shop.database.add("Second copy", 400, title="Book A", author="An Author", condition="Used")
    shop.follower.refresh()
    book = shop.get("/books/book-a", "/books/{bookId}").get_json()
    (edition,) = book.pop("editions")
    assert (edition["title"], edition["condition"], edition["priceCents"]) == ("Book A", "Used", 400)
    assert shop.get(f"/books?id=book-a&id={edition['bookId']}", "/books").get_json()["books"] == [book, edition]
    assert shop.get("/books/nothing", "/books/{bookId}").get_json()["error"]["code"] == "book_not_found"


@pytest.mark.parametrize("path", ["/checkout", "/v2/checkout"])
def test_an_ambiguous_name_gets_the_candidates_and_one_of_them_can_be_ordered(shop: AppOnFakes, path: str) -> None:
    shop.database.add("Second copy", 400, title="Book A", author="Bo", format="Hardcover", condition="Used")
    shop.follower.refresh()
    key, used_id = {"Idempotency-Key": "one-key"}, own_book_id("Second copy")
    response = shop.post(
        path, headers=key, items=[{"name": "Book B", "quantity": 1}, {"name": "Book A", "quantity": 1}]
    )
    payload = response.get_json()
    assert (response.status_code, payload["error"]["code"]) == (409, "book_ambiguous")
    assert payload["error"]["message"] == (
        "This name matches more than one book. Choose a book by its id: "
        f"“Book A”, An Author, id book-a; “Book A”, Bo, Hardcover, Used, id {used_id}."
    )
    assert payload["error"]["reasons"][0]["field"] == "/items/1/name"
    assert [candidate["bookId"] for candidate in payload["candidates"]] == ["book-a", used_id]
    assert shop.post(headers=key, items=[{"bookId": used_id, "quantity": 1}]).get_json()["amountCents"] == 899


@pytest.mark.parametrize(
    ("key", "details"), [("Emma", {"title": "Other"}), ("Emma", {"removed": True}), ("Emma [2]", {"title": "Emma"})]
)
def test_a_retry_returns_the_earlier_order_after_the_catalogue_has_changed(
    shop: AppOnFakes, key: str, details: dict[str, Any]
) -> None:
    shop.database.add("Emma")
    shop.follower.refresh()
    order = {"headers": {"Idempotency-Key": "one-key"}, "items": [{"name": "Emma", "quantity": 1}]}
    first = shop.post(**order).get_json()
    shop.database.add(key, **details)
    shop.follower.refresh()
    shop.queue.is_behind = True
    shop.verifier.verdict = FRAUD
    assert shop.post(**order).get_json() == first
    assert first["status"] == "Order Approved"


def test_the_fingerprint_uses_the_typed_title_and_the_order_the_resolved_one(shop: AppOnFakes) -> None:
    key = {"Idempotency-Key": "one-key"}
    order_id = shop.post(headers=key, items=[{"name": "book a", "quantity": 1}]).get_json()["orderId"]
    order = shop.queue.records[order_id].order
    assert order is not None
    assert [item.book_key for item in order.items] == ["Book A"]
    assert shop.post(headers=key, items=[{"name": "Book A", "quantity": 1}]).status_code == 422


@pytest.mark.parametrize(("path", "title"), [("Book%20A", "Book A"), ("A%2FB%3F", "A/B?")])
def test_the_stock_of_a_book_is_returned(shop: AppOnFakes, path: str, title: str) -> None:
    payload = shop.get(f"/api/database/stock/{path}", "/api/database/stock/{book}").get_json()
    assert payload["book"] == title
    assert payload["stock"] == shop.database.stocks[title].stock


def test_an_unavailable_database_is_503(shop: AppOnFakes) -> None:
    shop.database.failure = UNAVAILABLE
    response = shop.get("/api/database/stock/Book%20A", "/api/database/stock/{book}")
    assert response.status_code == 503
    assert shop.post(items=[{"name": "Book Z", "quantity": 1}]).status_code == 503


def test_liveness_depends_only_on_this_process(shop: AppOnFakes) -> None:
    shop.database.failure = UNAVAILABLE
    assert shop.get("/healthz").get_json() == {"status": "ok"}


def test_readiness_depends_on_every_component(shop: AppOnFakes) -> None:
    assert shop.get("/readyz").get_json()["ready"]
    shop.components["payment"] = Component(ready=False, detail="does not respond (unavailable)")
    response = shop.get("/readyz")
    assert response.status_code == 503
    assert response.get_json()["components"]["payment"] == {"ready": False, "detail": "does not respond (unavailable)"}
    assert "payment" in response.get_json()["error"]["message"]


def test_cors_allows_only_configured_origins(shop: AppOnFakes) -> None:
    def preflight(origin: str) -> Any:
        headers = {
            "Origin": origin,
            "Access-Control-Request-Method": "POST",
            "Access-Control-Request-Headers": "content-type, idempotency-key, prefer",
        }
        return shop.client.options("/v2/checkout", headers=headers).headers

    allowed = preflight(PAGE)
    assert allowed["Access-Control-Allow-Origin"] == PAGE
    assert "Idempotency-Key".lower() in allowed["Access-Control-Allow-Headers"].lower()
    assert preflight("https://elsewhere.example").get("Access-Control-Allow-Origin") != "https://elsewhere.example"


def test_an_error_can_be_read_by_the_page(shop: AppOnFakes) -> None:
    responses: list[Callable[[], Any]] = [
        lambda: shop.client.get("/nowhere", headers={"Origin": PAGE}),
        lambda: shop.client.post("/checkout", data=b"", headers={"Origin": PAGE}, content_type="text/plain"),
    ]
    for response in responses:
        assert response().headers["Access-Control-Allow-Origin"] == PAGE
