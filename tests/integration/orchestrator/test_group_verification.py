"""The orders of a group share three workers, and nothing else: each has its own responses, failures and deadline."""

import asyncio
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing
from typing import Any

import pytest

from orchestrator.clients.groups import GROUPS, OrderGroups
from orchestrator.clients.verification import RPC_OF, Finding, VerificationService
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.model.stages import PricedCheckout
from orchestrator.verification import ORDERS_MAX, Verdict, Verification
from tests.integration.orchestrator.workers import threads_in_a_call
from tests.integration.verification.checkouts import order
from tests.support.orchestrator.cluster import Cluster, Held, Hook, outcome, unavailable
from tests.support.waiting import TIMEOUT_S, eventually
from utils.pb.fraud_detection_pb2 import DetectFraudResponse
from utils.pb.suggestions_pb2 import SuggestBooksResponse
from utils.pb.transaction_verification_pb2 import VerifyTransactionResponse
from utils.rpc.blocking import BlockingRuntime

NEVER_S = 3_600
PASSED = DetectFraudResponse(outcome=outcome())


class Group:
    """Four orders that are half of the checkouts in progress, so they leave together."""

    def __init__(self, stack: ExitStack, cluster: Cluster) -> None:
        self.groups = OrderGroups()
        runtime = stack.enter_context(closing(BlockingRuntime()))
        client = VerificationClient(runtime, dict.fromkeys(VerificationService, cluster.address))
        stack.callback(client.close)
        self.verification = Verification(client, node_id="orchestrator", timeout_s=NEVER_S, groups=self.groups)
        stack.callback(self.verification.close)
        self._requests = stack.enter_context(ThreadPoolExecutor(4))
        self._stack = stack
        self.orders = [order() for _ in range(4)]

    def start(self, timeout_s: float = TIMEOUT_S) -> list[Future[Verdict]]:
        others = [order() for _ in range(len(self.orders) * (GROUPS - 1))]
        for each in self.orders + others:
            self._stack.enter_context(self.groups.in_progress(each.order_id))
        return [self._requests.submit(self.verification.verify, each, timeout_s=timeout_s) for each in self.orders]


@pytest.fixture
def group(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Group]:
    monkeypatch.setattr("orchestrator.clients.groups.WAIT_S_MAX", TIMEOUT_S)
    monkeypatch.setattr("orchestrator.verification.SUGGESTIONS_S", TIMEOUT_S)
    with ExitStack() as stack:
        yield Group(stack, cluster)


def only_for(chosen: PricedCheckout, hook: Hook, others_get: object) -> Hook:
    async def respond(request: Any) -> object:
        return await hook(request) if request.start.run_id.order_id == chosen.order_id else others_get

    return respond


def have_passed(verdicts: Sequence[Future[Verdict]]) -> bool:
    return not any(verdict.result(TIMEOUT_S).reasons for verdict in verdicts)


def test_a_group_has_one_worker_for_each_service(cluster: Cluster, group: Group) -> None:
    held = {
        "VerifyTransaction": Held(VerifyTransactionResponse(outcome=outcome())),
        "DetectFraud": Held(PASSED),
        "SuggestBooks": Held(SuggestBooksResponse(outcome=outcome())),
    }
    cluster.hooks |= held
    verdicts = group.start()
    for method in held:
        cluster.wait_for(method, len(group.orders))
    workers = threads_in_a_call()
    for call in held.values():
        call.release()
    assert len(workers) == len(VerificationService)
    assert have_passed(verdicts)


@pytest.mark.parametrize("position", [0, -1])
def test_a_slow_order_does_not_delay_its_group(cluster: Cluster, group: Group, position: int) -> None:
    held = Held(PASSED)
    cluster.hooks["DetectFraud"] = only_for(group.orders[position], held, PASSED)
    verdicts = group.start()
    slow = verdicts.pop(position)
    assert have_passed(verdicts)
    assert held.begun.wait(TIMEOUT_S)
    assert not slow.done()
    held.release()
    assert have_passed([slow])


def test_a_failure_stops_only_the_calls_of_its_own_order(cluster: Cluster, group: Group) -> None:
    own, others = Held(PASSED), Held(PASSED)
    rejected_id = group.orders[0].order_id

    async def reject(_request: object) -> VerifyTransactionResponse:
        await asyncio.to_thread(own.begun.wait, TIMEOUT_S)
        return VerifyTransactionResponse(outcome=outcome(reasons=("card_expired",), stopped=True))

    passed = VerifyTransactionResponse(outcome=outcome())
    cluster.hooks["VerifyTransaction"] = only_for(group.orders[0], reject, passed)
    cluster.hooks["DetectFraud"] = lambda call: (own if call.start.run_id.order_id == rejected_id else others)(call)
    rejected, *rest = group.start()
    assert [reason.code for reason in rejected.result(TIMEOUT_S).reasons] == ["card_expired"]
    assert own.cancelled.wait(TIMEOUT_S)
    cluster.wait_for("Stop", len(VerificationService), order_id=rejected_id)
    others.release()
    assert have_passed(rest)


def test_a_bug_that_one_order_meets_fails_only_that_order(group: Group, monkeypatch: pytest.MonkeyPatch) -> None:
    detect_fraud = RPC_OF[VerificationService.FRAUD_DETECTION]

    async def with_bug(channel: Any, start: Any, priced: PricedCheckout, run: Any) -> Finding:
        if priced is group.orders[1]:
            raise ZeroDivisionError
        return await detect_fraud(channel, start, priced, run)

    monkeypatch.setitem(RPC_OF, VerificationService.FRAUD_DETECTION, with_bug)
    verdicts = group.start()
    assert isinstance(verdicts.pop(1).exception(TIMEOUT_S), ZeroDivisionError)
    assert have_passed(verdicts)


def test_a_hung_service_keeps_no_worker_after_the_deadline(cluster: Cluster, group: Group) -> None:
    cluster.hooks["DetectFraud"] = Held(PASSED)
    for verdict in group.start(timeout_s=0.5):
        assert isinstance(verdict.exception(TIMEOUT_S), ComponentUnavailable)
    eventually(lambda: not threads_in_a_call(), "the workers are free")


def test_after_a_restart_of_a_service_each_order_is_retried_alone(cluster: Cluster, group: Group) -> None:
    cluster.hooks["DetectFraud"] = unavailable
    for verdict in group.start():
        assert isinstance(verdict.exception(TIMEOUT_S), ComponentUnavailable)
    del cluster.hooks["DetectFraud"]
    for each in group.orders:
        assert not group.verification.verify(each, timeout_s=TIMEOUT_S / 2).reasons


def test_every_order_of_a_burst_is_verified_once(
    cluster: Cluster, group: Group, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Half of the burst is more than the pool admits, so groups must also leave by their timer.
    monkeypatch.setattr("orchestrator.clients.groups.WAIT_S_MAX", 0.01)
    burst = [order() for _ in range(3 * ORDERS_MAX)]
    with ExitStack() as in_progress, ThreadPoolExecutor(len(burst)) as requests:
        for each in burst:
            in_progress.enter_context(group.groups.in_progress(each.order_id))
        verdicts = [requests.submit(group.verification.verify, each, timeout_s=TIMEOUT_S) for each in burst]
        assert have_passed(verdicts)
    for method in ("VerifyTransaction", "DetectFraud", "SuggestBooks"):
        called = [request.start.run_id.order_id for request in cluster.requests[method]]
        assert sorted(called) == sorted(each.order_id for each in burst)
