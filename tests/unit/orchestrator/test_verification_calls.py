"""A request's thread is woken only when it can go on, and then gets every response that has arrived."""

from concurrent.futures import Future
from typing import Any
from unittest.mock import patch

import pytest

from orchestrator.clients.verification import REQUIRED, VerificationRun, VerificationService
from orchestrator.clients.verification_calls import OrderCalls
from tests.support.orchestrator.fakes import UNAVAILABLE, passed
from utils.clocks.vector_clock import VectorClock
from utils.rpc.errors import DeadlineExceeded

SUGGESTIONS = VerificationService.SUGGESTIONS


@pytest.fixture
def calls() -> OrderCalls:
    run = VerificationRun("0" * 32, "0" * 16, VectorClock(), timeout_s=3_600, suggestions_wait_s=0.01)
    rpcs: dict[VerificationService, Any] = {service: Future() for service in VerificationService}
    return OrderCalls(run, rpcs)


def test_only_the_last_response_wakes_the_thread_of_a_good_order(calls: OrderCalls) -> None:
    wake_ups = []
    with patch.object(calls._changed, "notify") as notify:
        for service in VerificationService:
            calls.deliver(service, passed(service))
            wake_ups.append(notify.call_count)
    assert wake_ups == [0, 0, 1]
    assert calls.first_failure() is None


def test_a_failure_of_suggestions_wakes_nobody_and_that_of_a_check_does(calls: OrderCalls) -> None:
    with patch.object(calls._changed, "notify") as notify:
        calls.deliver(SUGGESTIONS, UNAVAILABLE)
        assert not notify.called
        calls.deliver(REQUIRED[0], UNAVAILABLE)
        assert notify.called
    assert calls.first_failure() == "unavailable"


def test_a_response_counts_although_its_worker_is_late(calls: OrderCalls) -> None:
    calls.rpcs[SUGGESTIONS].set_result(passed(SUGGESTIONS))
    calls.cancel()
    responses = calls.responses()
    assert responses[SUGGESTIONS] == passed(SUGGESTIONS)
    assert all(isinstance(responses[service], DeadlineExceeded) for service in REQUIRED)
