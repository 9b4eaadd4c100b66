from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from orchestrator.api.schemas import parse_checkout
from orchestrator.checkout import CheckoutFlow
from orchestrator.clients.verification import VerificationService
from orchestrator.identity import Identities
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.model.stages import PricedCheckout
from orchestrator.sale import Sales
from orchestrator.verification import COLLECT_S, SUGGESTIONS_S, Verdict, Verification
from tests.support.orchestrator.fakes import (
    BOOK,
    INSTRUMENT,
    SEALER,
    UNAVAILABLE,
    FakePrices,
    FakeQueue,
    FakeServices,
    Script,
    body,
    rejected,
)
from utils.clocks.history import HistoryEvent, pack
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import OrderItem, PricedItem
from utils.rpc.errors import DeadlineExceeded, Internal

ORDER = PricedCheckout(
    order_id="0" * 32,
    request=parse_checkout(body()),
    requested=(OrderItem("Book A", 1),),
    items=(PricedItem("Book A", 1, 1000),),
    unknown_titles=(),
    shipping_cents=0,
    amount_cents=1000,
    customer_hash="c" * 32,
)


@pytest.fixture
def closing() -> Iterator[list[Verification]]:
    opened: list[Verification] = []
    yield opened
    for verification in opened:
        verification.close()


@pytest.fixture
def verify(closing: list[Verification]) -> "type[_Verify]":
    _Verify.closing = closing
    return _Verify


class _Verify:
    """Verifies one order with fake verification services."""

    closing: list[Verification]

    def __init__(self, services: FakeServices, timeout_s: float = 5.0) -> None:
        self._verification = Verification(services, node_id="orchestrator", timeout_s=timeout_s)
        self.closing.append(self._verification)

    def __call__(self) -> Verdict:
        return self._verification.verify(ORDER, timeout_s=10.0)


def test_an_order_passes_when_every_service_accepts_it(verify: type[_Verify]) -> None:
    services = FakeServices()
    verdict = verify(services)()
    final = {"orchestrator": 1, "transaction_verification": 3, "fraud_detection": 2, "suggestions": 1}
    received = pack(HistoryEvent("orchestrator", "received", VectorClock({"orchestrator": 1})))
    assert verdict == Verdict((), 7, VectorClock(final), INSTRUMENT, (BOOK,), (received,))
    assert services.forget_calls == [(VectorClock(final), set(VerificationService))]
    assert services.stops == []
    assert {run.run for run in services.runs} == {services.runs[0].run}
    assert services.runs[0].clock == VectorClock({"orchestrator": 1})


def test_the_first_failure_stops_all_services_and_their_reasons_are_returned(verify: type[_Verify]) -> None:
    services = FakeServices(
        hanging_first=2,
        transaction_verification=Script(
            rejected(VerificationService.TRANSACTION_VERIFICATION, "card_expired", "terms")
        ),
        fraud_detection=Script(
            after_stop=rejected(VerificationService.FRAUD_DETECTION, "fraud_domain", "card_expired")
        ),
        suggestions=Script(after_stop=rejected(VerificationService.SUGGESTIONS)),
    )
    verdict = verify(services)()
    assert [reason.code for reason in verdict.reasons] == ["card_expired", "terms", "fraud_domain"]
    assert services.stops == ["card_expired"]
    assert services.forget_calls[0][1] == set(VerificationService)
    assert not any(call.cancelled() for call in services.calls.values())


def test_calls_to_services_that_do_not_stop_are_cancelled(verify: type[_Verify]) -> None:
    services = FakeServices(
        hanging_first=2,
        transaction_verification=Script(rejected(VerificationService.TRANSACTION_VERIFICATION, "items_missing")),
        fraud_detection=Script(),
        suggestions=Script(),
    )
    verdict = verify(services)()
    assert [reason.code for reason in verdict.reasons] == ["items_missing"]
    assert services.calls[VerificationService.FRAUD_DETECTION].cancelled()
    assert services.calls[VerificationService.SUGGESTIONS].cancelled()
    # The orchestrator does not send the final vector clock to a service that never responded, because the clock may
    # lack that service's events.
    assert services.forget_calls[0][1] == {VerificationService.TRANSACTION_VERIFICATION}


@pytest.mark.parametrize("service", [VerificationService.TRANSACTION_VERIFICATION, VerificationService.FRAUD_DETECTION])
@pytest.mark.parametrize("error", [UNAVAILABLE, DeadlineExceeded("late")], ids=["gone", "late"])
def test_a_dead_service_does_not_reject_the_order(
    verify: type[_Verify], service: VerificationService, error: Exception
) -> None:
    hanging = {str(other): Script() for other in VerificationService if other is not service}
    services = FakeServices(hanging_first=2, **{**hanging, str(service): Script(error)})
    with pytest.raises(ComponentUnavailable, match=str(service).replace("_", " ")):
        verify(services)()
    assert services.stops == ["unavailable"]
    assert all(services.calls[other].cancelled() for other in VerificationService if other is not service)


def test_a_service_that_never_responds_times_out(verify: type[_Verify]) -> None:
    services = FakeServices(fraud_detection=Script())
    with pytest.raises(ComponentUnavailable, match="fraud detection"):
        verify(services, timeout_s=0.2)()
    assert services.calls[VerificationService.FRAUD_DETECTION].cancelled()


def test_a_run_that_was_stopped_without_a_reason_does_not_reject_the_order(verify: type[_Verify]) -> None:
    services = FakeServices(
        transaction_verification=Script(rejected(VerificationService.TRANSACTION_VERIFICATION)),
        fraud_detection=Script(rejected(VerificationService.FRAUD_DETECTION)),
    )
    with pytest.raises(ComponentUnavailable):
        verify(services)()


def test_the_service_with_the_reasons_may_respond_last(verify: type[_Verify]) -> None:
    services = FakeServices(
        hanging_first=1,
        transaction_verification=Script(
            after_stop=rejected(VerificationService.TRANSACTION_VERIFICATION, "card_expired")
        ),
        fraud_detection=Script(rejected(VerificationService.FRAUD_DETECTION)),
        suggestions=Script(rejected(VerificationService.SUGGESTIONS)),
    )
    assert [reason.code for reason in verify(services)().reasons] == ["card_expired"]


@pytest.mark.parametrize(
    "script", [Script(UNAVAILABLE), Script(Internal("broken")), Script()], ids=["gone", "broken", "slow"]
)
def test_an_order_passes_without_suggestions(verify: type[_Verify], script: Script) -> None:
    services = FakeServices(suggestions=script)
    verdict = verify(services)()
    assert (verdict.reasons, verdict.books, verdict.instrument) == ((), (), INSTRUMENT)
    assert services.forget_calls[0][1] == {
        VerificationService.TRANSACTION_VERIFICATION,
        VerificationService.FRAUD_DETECTION,
    }


def test_a_suggestions_service_that_gives_up_does_not_stop_the_order(verify: type[_Verify]) -> None:
    verdict = verify(FakeServices(suggestions=Script(rejected(VerificationService.SUGGESTIONS))))()
    assert (verdict.reasons, verdict.books, verdict.instrument) == ((), (), INSTRUMENT)


def test_an_internal_error_of_a_service_is_raised(verify: type[_Verify]) -> None:
    with pytest.raises(Internal):
        verify(FakeServices(fraud_detection=Script(Internal("broken"))))()


def test_the_wait_for_late_responses_is_short() -> None:
    assert COLLECT_S < 1
    assert SUGGESTIONS_S < 1


def test_orders_in_parallel_do_not_mix(closing: list[Verification]) -> None:
    services = FakeServices()
    verification = Verification(services, node_id="orchestrator", timeout_s=5.0)
    closing.append(verification)
    identities = Identities("s" * 16)
    checkout = CheckoutFlow(
        identities=identities,
        sales=Sales(identities, FakePrices()),
        verifier=verification,
        queue=FakeQueue(),
        sealer=SEALER,
    )
    with ThreadPoolExecutor(8) as clients:
        records = list(clients.map(lambda _: checkout.accept(checkout.begin(None), body()), range(40)))
    assert len({record.order_id for record in records}) == 40
    assert len({run.run for run in services.runs}) == 40
