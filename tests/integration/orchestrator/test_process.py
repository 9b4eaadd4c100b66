"""Tests the orchestrator as a real process, with real sockets and fake gRPC services."""

import asyncio
import json
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import httpx

from tests.integration.orchestrator.conftest import ROOT, Orchestrator, environment
from tests.support.orchestrator.cluster import Cluster, Held, outcome, unavailable
from tests.support.orchestrator.fakes import CARD_NUMBER, CVV, body
from utils.pb import (
    fraud_detection_pb2 as fraud,
    order_queue_pb2 as queue,
    transaction_verification_pb2 as transaction,
)
from utils.rpc.errors import Unavailable

IBAN = "DE89370400440532013000"


def test_an_order_as_the_page_posts_it_is_approved(http: httpx.Client, cluster: Cluster) -> None:
    response = http.post(
        "/checkout",
        content=json.dumps(body()),
        headers={"Content-Type": "text/plain;charset=UTF-8", "Origin": "http://localhost:8080"},
    )
    assert response.status_code == 200
    assert response.headers["Access-Control-Allow-Origin"] == "http://localhost:8080"
    payload = response.json()
    assert (payload["status"], payload["confirmationCode"], payload["riskScore"]) == ("Order Approved", "OK-1", 7)
    clock = {"orchestrator": 1, "transaction_verification": 3, "fraud_detection": 2, "suggestions": 1}
    assert payload["clock"] == clock
    assert [book["title"] for book in payload["suggestedBooks"]] == ["Book C"]
    forgets = cluster.wait_for("Forget", 3, order_id=payload["orderId"])
    assert all(dict(forget.final_clock.entries) == clock for forget in forgets)
    (run_id,) = {(forget.run_id.order_id, forget.run_id.run) for forget in forgets}
    start = cluster.requests["VerifyTransaction"][0].start
    assert (start.run_id.order_id, start.run_id.run) == run_id
    assert dict(start.peers) == dict.fromkeys(clock.keys() - {"orchestrator"}, cluster.address)


def test_the_log_has_the_request_its_threads_and_the_response(http: httpx.Client, orchestrator: Orchestrator) -> None:
    order_id = http.post("/checkout", json=body()).json()["orderId"]
    # Lines are written in order, so once a later order is in the log, the lines of the first are too.
    assert orchestrator.logs(http.post("/checkout", json=body()).json()["orderId"])
    lines = (json.loads(line) for line in orchestrator.log.read_text().splitlines() if order_id in line)
    logged = {line["event"]: line for line in lines}
    assert logged["request received"]["items"] == len(body()["items"])
    assert logged["work handed to threads"]["services"] == [
        "transaction_verification",
        "fraud_detection",
        "suggestions",
    ]
    assert logged["response sent"]["status"] == 200


def test_suggestions_get_the_basket_and_the_customer_hash_of_the_stored_order(
    http: httpx.Client, cluster: Cluster
) -> None:
    http.post("/checkout", json=body())
    [suggest], [enqueue] = cluster.requests["SuggestBooks"], cluster.requests["Enqueue"]
    assert list(suggest.titles) == [item["name"] for item in body()["items"]]
    assert suggest.customer_hash == enqueue.order.customer_hash != ""


def test_card_data_reaches_only_the_services_that_check_it(
    http: httpx.Client, cluster: Cluster, orchestrator: Orchestrator
) -> None:
    http.post("/checkout", json=body())
    http.post("/checkout", json=body(paymentMethod="bankTransfer", bankAccount={"iban": IBAN}))
    http.post("/checkout", json=body(creditCard={"number": [CARD_NUMBER], "cvv": CVV}))
    http.post("/checkout", content=f'{{"creditCard": {{"number": "{CARD_NUMBER}" "cvv": "{CVV}"}}}}')
    by_card, by_bank = cluster.requests["VerifyTransaction"]
    assert (by_card.card.number, by_card.card.cvv, by_card.bank_account.iban) == (CARD_NUMBER, CVV, "")
    assert (by_bank.card.number, by_bank.card.cvv, by_bank.bank_account.iban) == ("", "", IBAN)
    assert cluster.requests["DetectFraud"][0].card.number == CARD_NUMBER
    assert cluster.requests["DetectFraud"][0].card.cvv == ""
    cluster.wait_for("Forget", 3)
    others = {"VerifyTransaction", "DetectFraud"}
    forwarded = repr([request for method, sent in cluster.requests.items() if method not in others for request in sent])
    # Lines are written in order, so once a later order is in the log, the lines of those requests are too.
    assert orchestrator.logs(http.post("/checkout", json=body()).json()["orderId"])
    log = orchestrator.log.read_text()
    assert "request received" in log
    for secret in (CARD_NUMBER, CVV, IBAN):
        assert secret not in forwarded
        assert secret not in log
    assert "ada@example.com" not in repr(cluster.requests["SuggestBooks"])


def test_the_first_failure_cancels_the_other_calls_at_their_services(http: httpx.Client, cluster: Cluster) -> None:
    held = Held(fraud.DetectFraudResponse())
    cluster.hooks["DetectFraud"] = held

    async def reject(_request: Any) -> Any:
        await asyncio.to_thread(held.begun.wait, 30)
        return transaction.VerifyTransactionResponse(outcome=outcome(reasons=("card_expired",), stopped=True))

    cluster.hooks["VerifyTransaction"] = reject
    payload = http.post("/checkout", json=body()).json()
    assert (payload["status"], payload["suggestedBooks"]) == ("Order Rejected", [])
    assert [reason["code"] for reason in payload["reasons"]] == ["card_expired"]
    assert held.cancelled.wait(30)
    assert {stop.cause for stop in cluster.wait_for("Stop", 3, order_id=payload["orderId"])} == {"card_expired"}


def test_an_order_whose_client_has_left_is_still_placed(orchestrator: Orchestrator, cluster: Cluster) -> None:
    held = cluster.hooks["DetectFraud"] = Held(fraud.DetectFraudResponse(outcome=outcome()))
    content = json.dumps(body())
    head = f"POST /checkout HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(content)}\r\n"
    with orchestrator.connect() as client:
        client.sendall(f"{head}Content-Type: application/json\r\n\r\n{content}".encode())
        assert held.begun.wait(30)
    held.release()
    cluster.wait_for("Enqueue")
    assert not held.cancelled.is_set()


def test_a_briefly_unavailable_service_is_retried(http: httpx.Client, cluster: Cluster) -> None:
    async def unavailable_once(request: Any) -> Any:
        del cluster.hooks["DetectFraud"]
        return await unavailable(request)

    cluster.hooks["DetectFraud"] = unavailable_once
    assert http.post("/checkout", json=body()).json()["status"] == "Order Approved"
    assert len(cluster.requests["DetectFraud"]) == 2
    assert len(cluster.requests["Enqueue"]) == 1


def test_readiness_reports_which_components_are_unavailable(http: httpx.Client, cluster: Cluster) -> None:
    cluster.hooks["GetRaftStatus"] = unavailable
    components = http.get("/readyz").json()["components"]
    assert {name: component["ready"] for name, component in components.items()} == {
        **dict.fromkeys(("order_queue", "order_executor", "database"), False),
        **dict.fromkeys(("transaction_verification", "fraud_detection", "suggestions", "payment", "shelf"), True),
    }


def test_a_lost_response_from_the_queue_makes_one_order(http: httpx.Client, cluster: Cluster) -> None:
    async def enqueue_and_lose(request: Any) -> Any:
        await cluster.queue.call("Enqueue", queue.EnqueueRequest(order=request.order, fingerprint=request.fingerprint))
        del cluster.hooks["Enqueue"]
        raise Unavailable("the response is lost")

    cluster.hooks["Enqueue"] = enqueue_and_lose
    payload = http.post("/checkout", json=body()).json()
    assert payload["status"] == "Order Approved"
    assert list(cluster.records) == [payload["orderId"]]
    assert len(cluster.requests["Enqueue"]) == 2


def test_books_and_stock_are_served(http: httpx.Client) -> None:
    assert len(http.get("/books").json()["books"]) >= 15
    stock = http.get("/api/database/stock/To%20Kill%20a%20Mockingbird").json()
    assert (stock["book"], stock["stock"], stock["version"]) == ("To Kill a Mockingbird", 120, 1)
    assert http.get("/api/database/stock/Nobody").status_code == 404


def test_queries_reach_suggestions_and_an_outage_is_503(http: httpx.Client, cluster: Cluster) -> None:
    books = [{"bookId": "book-c", "title": "Book C", "author": "C. Author"}]
    found = http.get("/books/search", params={"q": "white whale", "limit": 3})
    assert found.json() == {"books": books, "ranking": "full-text"}
    recommended = http.get("/books/recommendations", params={"title": ["Dune", "1984"]})
    assert recommended.json() == {"books": [books[0] | {"reason": "same_author"}], "source": "static"}
    [search], [recommend] = cluster.requests["SearchBooks"], cluster.requests["RecommendBooks"]
    assert (search.query, search.limit) == ("white whale", 3)
    assert (list(recommend.titles), recommend.limit) == (["Dune", "1984"], 5)
    cluster.hooks |= {"SearchBooks": unavailable, "RecommendBooks": unavailable}
    for path, params in (("/books/search", {"q": "shipwreck"}), ("/books/recommendations", {"title": "Dune"})):
        refused = http.get(path, params=params)
        assert (refused.status_code, refused.json()["error"]["code"]) == (503, "unavailable")
    # The orchestrator matches titles itself, and Moby-Dick is also called "The Whale".
    found_alone = http.get("/books/search", params={"q": "whale"}).json()
    assert ([book["title"] for book in found_alone["books"]], found_alone["ranking"]) == (["Moby-Dick"], "full-text")


def test_a_chunked_body_is_read(http: httpx.Client) -> None:
    def chunks(text: bytes) -> Iterator[bytes]:
        for start in range(0, len(text), 100):
            yield text[start : start + 100]

    headers = {"Content-Type": "application/json"}
    response = http.post("/checkout", content=chunks(json.dumps(body()).encode()), headers=headers)
    assert response.json()["status"] == "Order Approved"


def test_a_client_that_disconnects_mid_request_does_no_harm(http: httpx.Client, orchestrator: Orchestrator) -> None:
    with orchestrator.connect() as client:
        client.sendall(b"POST /checkout HTTP/1.1\r\nHost: shop\r\nContent-Length: 100\r\n\r\n{")
    assert http.get("/healthz").status_code == 200


def test_an_invalid_variable_is_named_and_the_process_exits(cluster: Cluster) -> None:
    exited = _start(environment(cluster, 1, ORDER_ID_KEY="short"))
    assert exited.returncode == 2
    assert "ORDER_ID_KEY must have at least" in exited.stderr


def test_a_second_process_does_not_share_the_port(orchestrator: Orchestrator, cluster: Cluster) -> None:
    exited = _start(environment(cluster, orchestrator.port))
    assert exited.returncode == 1
    assert str(orchestrator.port) in exited.stderr


def _start(variables: dict[str, str]) -> "subprocess.CompletedProcess[str]":
    """Runs an orchestrator and waits for it to exit on its own."""
    return subprocess.run(
        [sys.executable, "-m", "orchestrator"],
        cwd=ROOT,
        env=variables,
        capture_output=True,
        text=True,
        timeout=100,
        check=False,
    )


def test_the_reasons_for_a_fraud_review_reach_the_queue_but_not_the_customer(
    http: httpx.Client, cluster: Cluster
) -> None:
    reviews = [True, False]

    async def suspect(_request: Any) -> Any:
        signal = {"code": "random_contact", "message": "the email address looks random; please use another one"}
        passed = outcome(transaction_verification=3, fraud_detection=2)
        return fraud.DetectFraudResponse(outcome=passed, signals=[signal], review=reviews.pop(0))

    cluster.hooks["DetectFraud"] = suspect
    for _ in range(2):
        response = http.post("/checkout", json=body())
        assert response.json()["status"] == "Order Approved"
        assert "random" not in response.text
    reasons = [[reason.message for reason in sent.order.review_reasons] for sent in cluster.requests["Enqueue"]]
    assert reasons == [["the email address looks random"], []]
