"""After a rejection, the verification services stop working on the order and release its data.

The real orchestrator code calls the services over real sockets. Everything runs on the single event loop of `runtime`.
"""

import asyncio
import secrets
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

import pytest
from structlog.testing import CapturingLogger

from orchestrator.clients import verification_cleanup
from orchestrator.clients.verification import VerificationRun, VerificationService
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.model.stages import PricedCheckout
from orchestrator.verification import Verdict, Verification
from tests.integration.verification.checkouts import (
    EXPIRED,
    FINAL,
    FRAUD_EVENTS_SEEN,
    ORDERS,
    TIMEOUT_S,
    VerificationStage,
    data_of_orders,
    order,
)
from tests.support.waiting import eventually
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import Reason
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.errors import InvalidArgument
from utils.verification.peer import RejectionError
from utils.verification.wire import outcome_to_proto


@pytest.fixture
def runtime() -> Iterator[BlockingRuntime]:
    runtime = BlockingRuntime()
    yield runtime
    runtime.close()


@pytest.fixture
def opened(runtime: BlockingRuntime) -> Iterator[Callable[..., VerificationStage]]:
    shops: list[VerificationStage] = []

    def open_shop(**asks: bool) -> VerificationStage:
        shops.append(VerificationStage(runtime, **asks))
        return shops[-1]

    yield open_shop
    for shop in shops:
        shop.close()


def test_fifty_concurrent_rejected_orders_leave_no_data(opened: Callable[..., VerificationStage]) -> None:
    """Each order fails a different check: the terms, the user's fraud check, or the card's expiry date."""
    shop = opened()
    wrong: tuple[dict[str, Any], ...] = (
        {"termsAndConditionsAccepted": False},
        {"user": {"name": "Mari", "contact": "mari@suspicious.ru"}},
        {"creditCard": EXPIRED},
    )
    with ThreadPoolExecutor(ORDERS) as pool:
        orders = [order(**wrong[number % 3]) for number in range(ORDERS)]
        verdicts = list(pool.map(lambda priced: shop.verification.verify(priced, timeout_s=30), orders))
    assert all(verdict.reasons for verdict in verdicts)
    shop.wait_until_gone()


@pytest.mark.parametrize("asks", ["fraud_asks", "suggestions_ask"])
def test_fifty_slow_model_calls_are_cancelled(opened: Callable[..., VerificationStage], asks: str) -> None:
    shop = opened(**{asks: True})

    runs = [
        VerificationRun(secrets.token_hex(16), secrets.token_hex(8), VectorClock(), timeout_s=60) for _ in range(ORDERS)
    ]
    calls = [rpc for run in runs for rpc in shop.client.prepare(order(), run).rpcs.values()]
    shop.runtime.submit_all(calls)
    eventually(lambda: shop.ai_server.open_requests >= ORDERS, "the model is asked about every order", TIMEOUT_S)
    assert data_of_orders(), "the search finds order data while orders are in flight"
    for run in runs:
        shop.client.stop(run, "customer_left")
        shop.client.forget(run, VectorClock(), [])
    shop.wait_until_gone()
    assert all(call.result(TIMEOUT_S).outcome.stopped for call in calls[2::3])


def test_a_service_that_never_responded_also_evicts_the_run(opened: Callable[..., VerificationStage]) -> None:
    """The suggestions service hangs, so the orchestrator proceeds without that service's response or clock."""
    shop = opened()
    shop.services.suggestions.work = asyncio.Event().wait
    verdict = shop.verification.verify(order(), timeout_s=30)
    assert not verdict.reasons
    assert "suggestions" not in verdict.clock.entries
    shop.wait_until_gone()


@pytest.fixture
def orchestrator_log(monkeypatch: pytest.MonkeyPatch) -> CapturingLogger:
    log = CapturingLogger()
    monkeypatch.setattr(verification_cleanup, "log", log)
    return log


def final_clock_lines(log: CapturingLogger, priced: PricedCheckout) -> dict[str, tuple[str, str]]:
    """Waits for the orchestrator's three lines about an order. Returns each service's level and message."""

    def lines() -> list[Any]:
        return [call for call in log.calls if call.kwargs["order_id"] == priced.order_id]

    eventually(
        lambda: len(lines()) == len(VerificationService), "the orchestrator logs each service's comparison", TIMEOUT_S
    )
    return {call.kwargs["peer"]: (call.method_name, *call.args) for call in lines()}


CONFIRMED = ("info", "a service confirmed the final clock")
EXCEEDED = ("error", "a service's clock exceeds the final clock")


@pytest.mark.parametrize("piggybacked", [False, True])
def test_each_service_checks_the_final_clock_and_deletes_the_order_and_both_sides_log_a_violation(
    opened: Callable[..., VerificationStage],
    monkeypatch: pytest.MonkeyPatch,
    orchestrator_log: CapturingLogger,
    piggybacked: bool,
) -> None:
    """Remove fraud detection's last event from the final clock. A service that knows of that event exceeds it."""
    log = CapturingLogger()
    monkeypatch.setattr("utils.verification.peer.log", log)
    monkeypatch.setattr(verification_cleanup, "FORGET_AFTER_S", 60 if piggybacked else 0)
    shop = opened()
    monkeypatch.setattr(shop.verification, "_client", EventDroppingClient(shop.client, "fraud_detection"))
    first = order()
    assert not shop.verification.verify(first, timeout_s=30).reasons
    if piggybacked:
        shop.verification.verify(order(), timeout_s=30)
    exceeding = {service: seen for service, seen in FRAUD_EVENTS_SEEN.items() if seen == FINAL["fraud_detection"]}
    assert final_clock_lines(orchestrator_log, first) == {
        service: EXCEEDED if service in exceeding else CONFIRMED for service in VerificationService
    }
    errors = [call.kwargs for call in log.calls if call.method_name == "error"]
    assert [fields["clock"]["fraud_detection"] for fields in errors] == list(exceeding.values())
    for peer in shop.services.verifications.values():
        assert first.order_id not in [run_id.order_id for run_id in peer.runs._started]
    # Closing sends the final clock of the second order, if there is one.
    shop.client.close()
    shop.wait_until_gone()


@pytest.mark.parametrize("fault", ["an older service", "a cancelled call"])
def test_a_piggybacked_final_clock_without_a_confirmation_is_sent_again(
    opened: Callable[..., VerificationStage],
    monkeypatch: pytest.MonkeyPatch,
    orchestrator_log: CapturingLogger,
    fault: str,
) -> None:
    monkeypatch.setattr(verification_cleanup, "FORGET_AFTER_S", 60)
    shop = opened()
    first = order()
    shop.verification.verify(first, timeout_s=30)
    if fault == "an older service":
        monkeypatch.setattr(
            "fraud_detection.servicer.outcome_to_proto",
            lambda outcome: outcome_to_proto(replace(outcome, within_final=())),
        )
    else:
        shop.services.suggestions.work = asyncio.Event().wait
    shop.verification.verify(order(), timeout_s=30)
    assert final_clock_lines(orchestrator_log, first) == dict.fromkeys(VerificationService, CONFIRMED)


def test_a_response_with_an_oversized_clock_is_a_defect(
    opened: Callable[..., VerificationStage], monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = VectorClock({f"process_{number}": 1 for number in range(17)})
    monkeypatch.setattr(
        "fraud_detection.servicer.outcome_to_proto", lambda outcome: outcome_to_proto(replace(outcome, clock=clock))
    )
    with pytest.raises(InvalidArgument, match="at most 16 entries"):
        opened().verification.verify(order(), timeout_s=30)


def test_a_client_that_closes_leaves_no_run_behind(
    opened: Callable[..., VerificationStage], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(verification_cleanup, "FORGET_AFTER_S", 60)
    shop = opened()
    client = VerificationClient(
        shop.runtime, {service: shop.services.addresses[service] for service in VerificationService}
    )
    verification = Verification(client, node_id="orchestrator", timeout_s=30)
    assert not verification.verify(order(), timeout_s=30).reasons
    verification.close()
    client.close()
    assert [len(peer.runs._started) for peer in shop.services.verifications.values()] == [0, 0, 0]


class EventDroppingClient:
    """Wraps the orchestrator's client, and decrements the entry for `service` in every final vector clock."""

    def __init__(self, client: VerificationClient, service: str) -> None:
        self._client = client
        self._service = service
        self.prepare, self.call = client.prepare, client.call
        self.stop, self.retraction = client.stop, client.retraction

    def forget(self, run: VerificationRun, final_clock: VectorClock, services: Collection[VerificationService]) -> None:
        entries = final_clock.entries
        entries[self._service] -= 1
        self._client.forget(run, VectorClock(entries), services)


@pytest.mark.parametrize("refusal", ["by verification", "afterwards", None])
def test_only_accepted_orders_count_against_a_neighbour(
    opened: Callable[..., VerificationStage], refusal: str | None
) -> None:
    shop = opened()

    def verify(contact: str) -> Verdict:
        # A published test card would not count.
        card = {"number": "5100000000000008", "expirationDate": "12/99", "cvv": "123"}
        return shop.verification.verify(order(user={"name": "Mari", "contact": contact}, creditCard=card), timeout_s=30)

    for number in range(4):
        verdict = verify(f"mari{number}@{'mailinator' if refusal == 'by verification' else 'example'}.com")
        assert bool(verdict.reasons) == (refusal == "by verification")
        if refusal == "afterwards":
            verdict.retract()
            eventually(lambda: not shop.services.detector._counted, "the order is retracted", TIMEOUT_S)
    assert bool(verify("mari@example.com").review_reasons) == (refusal is None)


def test_an_order_that_fails_a_check_after_those_for_fraud_is_retracted(
    opened: Callable[..., VerificationStage], monkeypatch: pytest.MonkeyPatch
) -> None:
    shop = opened()
    counted = []

    async def reject() -> None:
        counted.extend(shop.services.detector._counted)
        raise RejectionError([Reason("po_box", "Enter a street.")])

    shop.services.suggestions.work = reject
    monkeypatch.setattr("orchestrator.verification.SUGGESTIONS_S", 30)
    assert shop.verification.verify(order(), timeout_s=30).reasons
    assert counted
    eventually(lambda: not shop.services.detector._counted, "the order is retracted", TIMEOUT_S)
