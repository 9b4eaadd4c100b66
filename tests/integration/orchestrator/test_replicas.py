"""An orchestrator whose services have replicas, some of which are silently dead."""

import contextlib
from collections.abc import Callable, Iterator

import pytest
from flask.testing import FlaskClient

from orchestrator.clients import probes
from orchestrator.composition import compose
from orchestrator.config import OrchestratorConfig
from orchestrator.deadline import ShutdownDeadline
from tests.integration.orchestrator.conftest import START_S_MAX, environment
from tests.support.orchestrator.api import check_response
from tests.support.orchestrator.cluster import Cluster, unavailable
from tests.support.orchestrator.fakes import body
from tests.support.waiting import eventually
from utils.config import ConfigError, from_environment
from utils.pb import raft_pb2
from utils.rpc.transport import listen

DOWN = "127.0.0.1:1"
Start = Callable[..., FlaskClient]


@pytest.fixture
def silent() -> Iterator[str]:
    """An address that accepts connections and never responds."""
    with listen("127.0.0.1", 0) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


@pytest.fixture
def start(cluster: Cluster) -> Iterator[Start]:
    with contextlib.ExitStack() as stack:

        def start(**settings: str) -> FlaskClient:
            config = from_environment(OrchestratorConfig, environment(cluster, port=1, **settings))
            app, closing, _ = compose(config, ShutdownDeadline())
            stack.enter_context(closing)
            client = app.test_client()
            eventually(lambda: client.get("/books").status_code == 200, "the catalogue is cached", START_S_MAX)
            return client

        yield start


def unready(client: FlaskClient, path: str = "/readyz/checkout") -> set[str]:
    response = client.get(path)
    check_response("get", path, response)
    names = {name for name, component in response.get_json()["components"].items() if not component["ready"]}
    assert response.status_code == (503 if names else 200)
    return names


def test_checkout_is_ready_and_accepts_an_order_without_the_other_services(start: Start, cluster: Cluster) -> None:
    client = start(SUGGESTIONS=DOWN, PAYMENT_SERVICE=DOWN, ORDER_EXECUTOR=DOWN)
    for method in ("Read", "ReadAll", "ReadChanges"):
        cluster.hooks[method] = unavailable
    assert unready(client, "/readyz") == {"suggestions", "payment", "order_executor"}
    assert unready(client) == set()
    assert client.post("/v2/checkout", json=body(items=[{"name": "Dune", "quantity": 1}])).status_code == 200


@pytest.mark.parametrize("name", ["transaction_verification", "fraud_detection", "order_queue"])
def test_checkout_is_not_ready_without_a_service_that_it_needs(
    start: Start, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setattr(probes, "ELECTION_S", 0)
    assert unready(start(**{name.upper(): DOWN})) == {name}


def test_checkout_readiness_does_not_wait_for_a_silent_minority(
    start: Start, cluster: Cluster, silent: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # With these timeouts, a probe that waited for the silent address would outlast the test.
    monkeypatch.setattr(probes, "_TIMEOUT_S", 3_600)
    monkeypatch.setattr("utils.rpc.stream.SILENCE_S_MAX", 3_600)
    monkeypatch.setattr("utils.rpc.stream.CONNECT_WAIT_S", 3_600)
    monkeypatch.setattr("utils.rpc.transport.CHANNEL_OPTIONS", [("grpc.min_reconnect_backoff_ms", 3_600_000)])
    both = f"{silent}, {cluster.address}"
    client = start(TRANSACTION_VERIFICATION=both, FRAUD_DETECTION=both, ORDER_QUEUE=f"{both},{cluster.address}")
    assert unready(client) == set()


def test_checkout_readiness_waits_for_an_election(
    start: Start, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def candidate_once(_request: object) -> raft_pb2.GetRaftStatusResponse:
        del cluster.hooks["GetRaftStatus"]
        return raft_pb2.GetRaftStatusResponse(node_id="n1", role="candidate", term=1)

    monkeypatch.setattr(probes, "ELECTION_S", 30)
    client = start()
    cluster.hooks["GetRaftStatus"] = candidate_once
    assert unready(client) == set()
    assert "GetRaftStatus" not in cluster.hooks


def test_search_uses_a_live_replica_and_several_payment_nodes_are_a_cluster(start: Start, cluster: Cluster) -> None:
    client = start(
        SUGGESTIONS=f"{DOWN},{cluster.address}", PAYMENT_SERVICE=f"{DOWN},{cluster.address},{cluster.address}"
    )
    # No title, author or subject has this word, so only the suggestions service can find a book.
    found = client.get("/books/search?q=shipwreck").get_json()
    assert ([book["title"] for book in found["books"]], found["ranking"]) == (["Book C"], "full-text")
    payment = client.get("/readyz").get_json()["components"]["payment"]
    assert payment == {"ready": True, "detail": "n1 leads 2 of 3 nodes in term 1"}


@pytest.mark.parametrize("setting", [" , ", "dns:///fraud-detection"])
def test_a_list_of_replicas_needs_complete_addresses(cluster: Cluster, setting: str) -> None:
    with pytest.raises(ConfigError, match="FRAUD_DETECTION"):
        from_environment(OrchestratorConfig, environment(cluster, port=1, FRAUD_DETECTION=setting))
