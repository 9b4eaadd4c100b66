"""Once a verification event fails, no later event runs, and the services stop waiting for those events.

The stateless checks A, B and C still report all their reasons. Fraud detection reports only the checks that it reached.
"""

import asyncio
from typing import Any
from unittest.mock import AsyncMock

import pytest
from structlog.testing import CapturingLogger

from tests.integration.verification.services import ADDRESS, CARD, History, VerificationServices
from tests.support.waiting import eventually_async
from utils.pb import order_pb2, vector_clock_pb2, verification_pb2
from utils.rpc.errors import Internal, InvalidArgument
from utils.verification import wire
from utils.verification.events import (
    CAUSAL_ORDER,
    CLOCK_OF,
    FRAUD_DETECTION as FD,
    OWNER,
    SERVICES,
    SUGGESTIONS as SG,
    TRANSACTION_VERIFICATION as TV,
    Event,
    events_of,
)

EXPIRED = order_pb2.PaymentCard(number=CARD.number, expiration_date="01/20", cvv="12")
SUSPICIOUS = order_pb2.Customer(name="Mari", contact="mari@suspicious.ru")
MISTYPED = order_pb2.PaymentCard(number="4111111111111112", expiration_date=CARD.expiration_date, cvv=CARD.cvv)
NO_STREET = order_pb2.Address(city=ADDRESS.city, zip=ADDRESS.zip, country=ADDRESS.country)
# This contact is not enough for a rejection at D. It is at E, together with an account from another country.
FOREIGN_ACCOUNT = {
    "customer": order_pb2.Customer(name="Mari Maasikas", contact="xk7q9zw2vb4j@gmail.com"),
    "billing_address": order_pb2.Address(street=ADDRESS.street, city=ADDRESS.city, zip=ADDRESS.zip, country="EE"),
    "payment_method": order_pb2.PAYMENT_METHOD_BANK_TRANSFER,
    "bank_account": order_pb2.BankAccount(iban="DE89370400440532013000"),
}


def codes(outcome: verification_pb2.RunOutcome) -> list[str]:
    return [reason.code for reason in outcome.reasons]


async def test_a_failed_event_stops_all_services_and_reports_every_mistake_in_the_form(
    services: VerificationServices, history: History
) -> None:
    start = services.start_message(deadline_s=30)
    verified, detected, suggested = await asyncio.wait_for(
        asyncio.gather(
            services.verify(start, items=[], card=EXPIRED, terms_accepted=False),
            services.detect(start, customer=SUSPICIOUS),
            services.suggest(start),
        ),
        15,
    )
    assert codes(verified.outcome) == ["items_missing", "terms_not_accepted", "card_expired", "card_cvv_invalid"]
    assert (codes(detected.outcome), detected.risk_score, list(detected.signals)) == ([], 0, [])
    assert codes(suggested.outcome) == []
    assert all(response.outcome.stopped for response in (verified, detected, suggested))
    assert not verified.HasField("instrument")
    assert history.events == []


@pytest.mark.parametrize(
    ("failing", "form", "facts", "reasons"),
    [
        (Event.A, {"items": []}, {}, ["items_missing"]),
        (Event.B, {"customer": order_pb2.Customer(contact="mari@example.com")}, {}, ["name_missing"]),
        (Event.B, {"billing_address": NO_STREET}, {}, ["street_missing"]),
        (Event.D, {}, {"customer": SUSPICIOUS}, ["fraud_suspicious_contact"]),
        (Event.C, {"card": MISTYPED}, {}, ["card_number_invalid"]),
        (Event.C, {"card": EXPIRED}, {}, ["card_expired", "card_cvv_invalid"]),
        (Event.E, {}, FOREIGN_ACCOUNT, ["fraud_random_contact"]),
    ],
)
async def test_each_check_fails_at_its_own_event_and_the_earlier_events_are_reported(
    services: VerificationServices,
    history: History,
    *,
    failing: Event,
    form: dict[str, Any],
    facts: dict[str, Any],
    reasons: list[str],
) -> None:
    start = services.start_message(deadline_s=30)
    calls = services.verify(start, **form), services.detect(start, **facts), services.suggest(start)
    responses = await asyncio.wait_for(asyncio.gather(*calls), 15)
    earlier = CAUSAL_ORDER[: CAUSAL_ORDER.index(failing)]
    assert tuple(history.events) == earlier
    for service, response in zip(SERVICES, responses, strict=True):
        assert codes(response.outcome) == (reasons if service == OWNER[failing] else [])
        assert list(wire.events(response.outcome.events)) == [event for event in earlier if OWNER[event] == service]
        assert response.outcome.stopped is (events_of(service)[-1] not in earlier)


async def place(services: VerificationServices, number: str, **form: Any) -> Any:
    """Sends one order to both required services. Returns the response of fraud detection."""
    start = services.start_message(deadline_s=30)
    card = order_pb2.PaymentCard(**{"number": number, "expiration_date": "12/99", "cvv": "123"} | form.pop("card", {}))
    _, detected = await asyncio.gather(
        services.verify(start, card=card, **form), services.detect(start, card=order_pb2.PaymentCard(number=number))
    )
    return detected


def signals(detected: Any) -> set[str]:
    return {signal.code for signal in detected.signals}


async def test_orders_that_fail_before_event_d_are_not_counted_or_logged_as_assessed(
    services: VerificationServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = CapturingLogger()
    monkeypatch.setattr("fraud_detection.servicer.log", log)
    for _ in range(11):
        await place(services, CARD.number, terms_accepted=False)
    assert {call.args for call in log.calls} == {("request received",)}
    assert signals(await place(services, CARD.number)) == set()


async def test_mistyped_card_numbers_do_not_count_as_cards(services: VerificationServices) -> None:
    for last_digit in "234567":
        assert list((await place(services, CARD.number[:-1] + last_digit)).outcome.events) == [verification_pb2.EVENT_D]
    detected = await place(services, CARD.number)
    assert not detected.outcome.stopped
    assert signals(detected) <= {"quick_repeat"}


async def test_an_order_that_ends_at_event_d_shows_nothing_of_event_e(services: VerificationServices) -> None:
    # The test cards of the API's description would not be counted.
    *others, seventh = (
        "4000000000000077", "4000000000000093", "4012888888881881", "2223003122003222", "5105105105105100",
        "4000056655665556", "5200828282828210",
    )  # fmt: skip
    for number in others:
        assert not (await place(services, number)).outcome.stopped
    expired = await place(services, seventh, card={"expiration_date": "01/20"})
    assert (list(expired.outcome.events), codes(expired.outcome)) == ([verification_pb2.EVENT_D], [])
    assert signals(expired) <= {"quick_repeat"}
    assert "fraud_many_cards" in codes((await place(services, seventh)).outcome)


async def test_no_books_are_chosen_for_an_order_that_fails_before_event_f(services: VerificationServices) -> None:
    services.suggestions.work = work = AsyncMock()
    start = services.start_message(deadline_s=30)
    await asyncio.gather(services.verify(start, card=EXPIRED), services.detect(start), services.suggest(start))
    work.assert_not_called()


async def test_the_orchestrators_stop_cancels_work_in_progress(
    services: VerificationServices, history: History
) -> None:
    working, cancelled = asyncio.Event(), asyncio.Event()

    async def work() -> None:
        working.set()
        try:
            await asyncio.Event().wait()
        finally:
            cancelled.set()

    services.suggestions.work = work
    start = services.start_message(deadline_s=30)
    calls = asyncio.create_task(services.all_three(start))
    await asyncio.wait_for(working.wait(), 15)
    request = verification_pb2.StopRequest(run_id=start.run_id, cause="customer_left")
    await services.peer(SG).Stop(request, timeout=5)
    await services.peer(SG).Stop(request, timeout=5)
    await asyncio.wait_for(cancelled.wait(), 15)
    suggested = (await asyncio.wait_for(calls, 15))[2]
    assert suggested.outcome.stopped
    assert tuple(history.events) == CAUSAL_ORDER[:-1]


async def test_a_stop_before_the_order_stops_it(services: VerificationServices, history: History) -> None:
    start = services.start_message(deadline_s=30)
    await services.peer(FD).Stop(verification_pb2.StopRequest(run_id=start.run_id, cause="name_missing"), timeout=5)
    detected = await asyncio.wait_for(services.detect(start, customer=SUSPICIOUS), 15)
    assert detected.outcome.stopped
    assert codes(detected.outcome) == []
    assert history.events == []


async def test_a_notification_after_stop_does_not_exceed_the_final_clock(services: VerificationServices) -> None:
    """Transaction verification does not respond in time, so the final clock lacks its events."""
    start = services.start_message(deadline_s=30)
    await services.peer(FD).Stop(verification_pb2.StopRequest(run_id=start.run_id, cause="unavailable"), timeout=5)
    final_clock = (await services.detect(start)).outcome.clock
    late = verification_pb2.Notification(
        run_id=start.run_id,
        sender=TV,
        clock=vector_clock_pb2.VectorClock(entries={TV: 2}),
    )
    assert not (await services.notify(FD, late)).refused
    request = verification_pb2.ForgetRequest(run_id=start.run_id, final_clock=final_clock)
    assert (await services.peer(FD).Forget(request, timeout=5)).within_final


async def test_an_error_in_work_releases_the_peers_without_a_rejection(services: VerificationServices) -> None:
    async def work() -> None:
        raise RuntimeError("broken")

    services.suggestions.work = work
    start = services.start_message(deadline_s=30)
    verified, detected, suggested = await asyncio.wait_for(services.all_three(start), 15)
    assert isinstance(suggested, Internal)
    assert not verified.outcome.reasons
    assert not detected.outcome.reasons


async def test_a_cancelled_call_ends_its_run(services: VerificationServices, history: History) -> None:
    start = services.start_message(deadline_s=30)
    detecting = asyncio.create_task(services.detect(start))
    run = await asyncio.wait_for(services.begun(FD, start), 15)
    detecting.cancel()
    await asyncio.wait_for(run.stopped.wait(), 15)
    notification = verification_pb2.Notification(
        run_id=start.run_id,
        sender=TV,
        clock=vector_clock_pb2.VectorClock(entries={TV: 2}),
    )
    assert not (await services.notify(FD, notification)).refused
    assert not run.active
    assert history.events == []


@pytest.mark.parametrize(("card", "sender"), [(CARD, OWNER[CAUSAL_ORDER[-2]]), (EXPIRED, TV)])
async def test_eviction_stops_retries_to_a_dead_peer(
    services: VerificationServices, card: order_pb2.PaymentCard, sender: str
) -> None:
    await services.servers[SG].stop(0)
    start = services.start_message(deadline_s=30)
    await asyncio.gather(services.verify(start, card=card), services.detect(start))
    senders = services.verifications[sender]._notifier._senders
    assert not senders[services.addresses[SG]].idle, "without Forget the sender retries until the deadline"
    final = vector_clock_pb2.VectorClock(entries=CLOCK_OF[CAUSAL_ORDER[-2]].entries)
    await services.peer(sender).Forget(
        verification_pb2.ForgetRequest(run_id=start.run_id, final_clock=final), timeout=5
    )
    await eventually_async(lambda: senders[services.addresses[SG]].idle, "the sender stops long before the deadline", 3)


@pytest.mark.parametrize("cause", ["", "Drop Table", "x" * 65, "line\nbreak"])
async def test_a_stop_cause_must_be_a_reason_code(services: VerificationServices, cause: str) -> None:
    with pytest.raises(InvalidArgument):
        await services.peer(FD).Stop(
            verification_pb2.StopRequest(run_id=services.start_message().run_id, cause=cause), timeout=5
        )
