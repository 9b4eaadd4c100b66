"""Tests the verification's thread pool with the real client, against services that respond when the test lets them."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
import yaml

from orchestrator.clients.verification import VerificationService
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.verification import ORDERS_MAX, Verification
from tests.integration.orchestrator.conftest import ROOT
from tests.integration.orchestrator.workers import threads_in_a_call
from tests.integration.verification.checkouts import order
from tests.support.orchestrator.cluster import BOOK, Cluster, Held, outcome
from tests.support.waiting import TIMEOUT_S, eventually
from utils.pb.fraud_detection_pb2 import DetectFraudResponse
from utils.pb.suggestions_pb2 import SuggestBooksResponse
from utils.pb.transaction_verification_pb2 import VerifyTransactionResponse
from utils.rpc.blocking import BlockingRuntime

NEVER_S = 3_600


@pytest.fixture
def verification(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Verification]:
    """Has workers for only one order."""
    monkeypatch.setattr("orchestrator.verification.ORDERS_MAX", 1)
    with (
        closing(BlockingRuntime()) as runtime,
        closing(VerificationClient(runtime, dict.fromkeys(VerificationService, cluster.address))) as client,
        closing(Verification(client, node_id="orchestrator", timeout_s=NEVER_S)) as verification,
    ):
        yield verification


def test_the_services_are_called_concurrently(
    cluster: Cluster, verification: Verification, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orchestrator.verification.SUGGESTIONS_S", TIMEOUT_S)
    held = {
        "VerifyTransaction": Held(VerifyTransactionResponse(outcome=outcome())),
        "DetectFraud": Held(DetectFraudResponse(outcome=outcome(), risk_score=7)),
        "SuggestBooks": Held(SuggestBooksResponse(outcome=outcome(), books=[BOOK])),
    }
    cluster.hooks |= held
    with ThreadPoolExecutor(1) as request:
        verdict = request.submit(verification.verify, order(), timeout_s=TIMEOUT_S)
        assert all(call.begun.wait(TIMEOUT_S) for call in held.values())
        callers = threads_in_a_call()
        for call in held.values():
            call.release()
    assert callers == {"verification_0", "verification_1", "verification_2"}
    assert (verdict.result().risk_score, len(verdict.result().books)) == (7, 1)


def test_a_hung_suggestions_service_does_not_use_up_the_pool(
    cluster: Cluster, verification: Verification, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orchestrator.verification.SUGGESTIONS_S", 0.01)
    cluster.hooks["SuggestBooks"] = lambda _: asyncio.Event().wait()
    with ThreadPoolExecutor(10) as requests:
        verdicts = list(requests.map(lambda _: verification.verify(order(), timeout_s=TIMEOUT_S), range(10)))
    assert {(verdict.reasons, verdict.books) for verdict in verdicts} == {((), ())}
    eventually(lambda: not threads_in_a_call(), "the workers are free")


def test_an_order_without_three_free_workers_calls_no_service(cluster: Cluster, verification: Verification) -> None:
    held = cluster.hooks["DetectFraud"] = Held(DetectFraudResponse(outcome=outcome()))
    with ThreadPoolExecutor(1) as request:
        first = request.submit(verification.verify, order(), timeout_s=TIMEOUT_S)
        assert held.begun.wait(TIMEOUT_S)
        with pytest.raises(ComponentUnavailable, match="No time was left"):
            verification.verify(order(), timeout_s=0.05)
        held.release()
    assert not first.result().reasons
    assert len(cluster.requests["VerifyTransaction"]) == 1


def test_the_container_allows_the_threads_of_the_largest_configuration() -> None:
    request_threads = 1_024
    # These belong to the lanes, the event loops' executors, gRPC and the HTTP server.
    other_threads = 60
    container = yaml.safe_load((ROOT / "docker-compose.yaml").read_text())["services"]["orchestrator"]
    assert request_threads + ORDERS_MAX * len(VerificationService) + other_threads <= container["pids_limit"]
