"""Slow, numerous or greedy clients must not affect the real server's other clients."""

import contextlib
import json
import signal
import socket
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import httpx
import psutil
import pytest

from tests.integration.orchestrator.conftest import Orchestrator, running_orchestrator
from tests.support.orchestrator.cluster import Cluster, Held, outcome
from tests.support.orchestrator.fakes import body
from tests.support.platforms import needs_linux, needs_loopback_aliases
from tests.support.waiting import eventually
from utils.pb import fraud_detection_pb2 as fraud, order_queue_pb2 as queue

STALLED = 64
# The smallest HTTP_CONNECTIONS, and the files that the orchestrator adds for its other needs.
OPEN_FILES = 16 + 256
TIMEOUT_S = 60
PAGE = "http://localhost:8080"
TEXT = json.dumps(body()).encode()
HEAD = (
    b"POST /checkout HTTP/1.1\r\nHost: shop\r\nConnection: close\r\nContent-Type: text/plain\r\n"
    b"Content-Length: %d\r\n\r\n" % len(TEXT)
)


@contextlib.contextmanager
def client(server: Orchestrator, address: str) -> Iterator[httpx.Client]:
    """Yields a client with the source IP `address` and no connection limit."""
    transport = httpx.HTTPTransport(local_address=address, limits=httpx.Limits(max_connections=None))
    with httpx.Client(base_url=server.url, transport=transport, timeout=TIMEOUT_S) as http:
        yield http


def orders(
    http: httpx.Client, threads: ThreadPoolExecutor, count: int, path: str = "/v2/checkout"
) -> "list[Future[httpx.Response]]":
    """Sends `count` orders concurrently."""
    return [threads.submit(http.post, path, json=body()) for _ in range(count)]


@pytest.mark.slow
def test_idle_connections_are_closed_and_free_their_slots(cluster: Cluster, tmp_path: Path) -> None:
    """Idle clients use up all connection slots.

    Some send nothing, some stop in the middle of the headers, and some go quiet after their first response.
    """
    with (
        running_orchestrator(cluster, tmp_path, HTTP_CONNECTIONS="16") as server,
        contextlib.ExitStack() as connections,
    ):
        silent = [connections.enter_context(server.connect()) for _ in range(OPEN_FILES)]
        for connection in silent[6:18]:
            connection.sendall(b"GET /healthz HTTP/1.1\r\nHost: shop\r\n")
        for connection in silent[12:18]:
            connection.sendall(b"\r\n")
            assert connection.recv(65_536).startswith(b"HTTP/1.1 200")
        response = httpx.post(f"{server.url}/checkout", json=body(), timeout=TIMEOUT_S, trust_env=False)
        assert response.json()["status"] == "Order Approved"
        assert {connection.recv(65_536) for connection in silent} == {b""}


@needs_linux("TCP_USER_TIMEOUT")
def test_clients_that_do_not_read_their_responses_are_disconnected(cluster: Cluster, tmp_path: Path) -> None:
    """The client requests more data than fits in the socket buffers."""
    with running_orchestrator(cluster, tmp_path, ANSWER_TIMEOUT_S="1") as server, server.connect() as not_reading:

        def is_connected() -> bool:
            connections = psutil.Process(server.process.pid).net_connections()
            return not_reading.getsockname() in [connection.raddr for connection in connections]

        eventually(is_connected, "the server accepts the connection")
        not_reading.sendall(b"GET /books HTTP/1.1\r\nHost: shop\r\n\r\n" * 200)
        eventually(lambda: not is_connected(), "the server closes the connection")
        response = httpx.post(f"{server.url}/checkout", json=body(), timeout=TIMEOUT_S, trust_env=False)
        assert response.json()["status"] == "Order Approved"


def refusal(connection: socket.socket) -> tuple[int, str]:
    """Reads until the connection closes, and returns the status and code of the error response."""
    head, _, content = connection.makefile("rb").read().partition(b"\r\n\r\n")
    return int(head.split()[1]), json.loads(content)["error"]["code"]


@needs_loopback_aliases
def test_the_per_address_limit_gives_429_and_the_global_limit_503(cluster: Cluster, tmp_path: Path) -> None:
    """Each client address may use four of the server's eight threads, and one is reserved for accepted orders.

    A stalled upload does not occupy a thread.
    """
    usual = fraud.DetectFraudResponse(outcome=outcome(transaction_verification=3, fraud_detection=2))
    cluster.hooks["DetectFraud"] = held = Held(usual)
    limits = {"HTTP_THREADS": "8", "HTTP_THREADS_PER_ADDRESS": "4"}
    with (
        running_orchestrator(cluster, tmp_path, **limits) as server,
        client(server, "127.0.0.2") as greedy,
        client(server, "127.0.0.3") as other,
        client(server, "127.0.0.4") as third,
        ThreadPoolExecutor(8) as threads,
        contextlib.ExitStack() as connections,
    ):
        stalled = [connections.enter_context(server.connect()) for _ in range(STALLED)]
        for connection in stalled:
            connection.sendall(HEAD + TEXT[:10])
        begun = orders(greedy, threads, 4)
        cluster.wait_for("DetectFraud", 4)
        refused = greedy.post("/checkout", json=body(), headers={"Origin": PAGE})
        assert (refused.status_code, refused.json()["error"]["code"]) == (429, "too_many_requests")
        assert int(refused.headers["Retry-After"]) > 0
        assert refused.headers["Access-Control-Allow-Origin"] == PAGE
        assert other.get("/books").status_code == 200
        begun += orders(other, threads, 3)
        cluster.wait_for("DetectFraud", 7)
        refused = third.post("/checkout", json=body())
        assert (refused.status_code, refused.json()["error"]["code"]) == (503, "overloaded")
        assert int(refused.headers["Retry-After"]) > 0
        assert third.get("/healthz").status_code == 200
        assert third.get(f"/v2/orders/{'f' * 32}").json()["error"]["code"] == "order_not_found"
        held.release()
        assert {response.result().json()["status"] for response in begun} == {"PENDING"}
        assert third.post("/checkout", json=body()).json()["status"] == "Order Approved"
        assert len(cluster.records) == 8
        assert {refusal(connection) for connection in stalled} == {(408, "body_too_slow")}
        assert server.logs("requests were refused at the edge")


def test_every_request_in_flight_gets_a_response_after_sigterm(cluster: Cluster, tmp_path: Path) -> None:
    """Sends SIGTERM with three requests in flight.

    One finishes in time, one is waiting for a pending order, and one has a body that never arrives.
    """

    async def pending(request: queue.GetOrderRequest) -> queue.GetOrderResponse:
        return await cluster.queue.call("GetOrder", request)

    held = Held(fraud.DetectFraudResponse(outcome=outcome(transaction_verification=3, fraud_detection=2)))
    with (
        running_orchestrator(cluster, tmp_path) as server,
        client(server, "127.0.0.1") as http,
        ThreadPoolExecutor(2) as threads,
        server.connect() as stalled,
    ):
        cluster.hooks["GetOrder"] = pending
        (waiting,) = orders(http, threads, 1, "/checkout")
        cluster.wait_for("GetOrder")
        cluster.hooks["DetectFraud"] = held
        (verified,) = orders(http, threads, 1)
        assert held.begun.wait(30)
        stalled.sendall(HEAD + TEXT[:10])
        server.process.send_signal(signal.SIGTERM)
        assert server.stopped_listening()
        held.release()
        assert verified.result().json()["status"] == "PENDING"
        response = waiting.result()
        assert (response.status_code, response.json()["error"]["code"]) == (504, "order_pending")
        assert cluster.records.keys() == {response.json()["orderId"], verified.result().json()["orderId"]}
        assert refusal(stalled) == (408, "body_too_slow")
        # Wait for the exit here. Otherwise the fixture would send a second SIGTERM, which would kill the process if it
        # had already removed its signal handlers.
        assert server.process.wait(30) == 0
