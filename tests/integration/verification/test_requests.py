"""Tests request validation in transaction verification and fraud detection. The causal protocol is not tested."""

import asyncio
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from structlog.testing import CapturingLogger

from suggestions.recommender import Suggestions
from suggestions.servicer import SuggestionsServicer
from tests.integration.verification.services import CARD, VerificationServices
from utils.pb import order_pb2, suggestions_pb2
from utils.rpc.errors import InvalidArgument
from utils.verification.events import CAUSAL_ORDER, CLOCK_OF, SERVICES, SUGGESTIONS, events_of

LONG = "x" * 501
IBAN = order_pb2.BankAccount(iban="EE38 2200 2210 2014 5685")


def items(count: int, *, quantity: int = 1) -> list[order_pb2.OrderItem]:
    return [order_pb2.OrderItem(title=f"Book {number}", quantity=quantity) for number in range(count)]


async def test_a_bank_transfer_is_checked_by_its_iban(services: VerificationServices) -> None:
    fields: dict[str, Any] = {
        "payment_method": order_pb2.PAYMENT_METHOD_BANK_TRANSFER, "card": None, "bank_account": IBAN,
    }  # fmt: skip
    start = services.start_message(deadline_s=30)
    verified, detected = await asyncio.gather(services.verify(start, **fields), services.detect(start, **fields))
    assert verified.instrument.method == order_pb2.PAYMENT_METHOD_BANK_TRANSFER
    assert verified.instrument.last_four == "5685"
    assert not detected.outcome.stopped


async def outcomes(services: VerificationServices, verify: dict[str, Any], detect: dict[str, Any]) -> Any:
    """Verifies an order with a real payment method. `verify` and `detect` override the fields of the two requests."""
    start = services.start_message(deadline_s=30)
    real: dict[str, Any] = {"payment_method": order_pb2.PAYMENT_METHOD_STRIPE, "card": None}
    return await asyncio.gather(services.verify(start, **real | verify), services.detect(start, **real | detect))


@pytest.mark.parametrize("method", ["STRIPE", "PREPAYMENT", "ON_COLLECTION"])
async def test_a_real_method_needs_no_card_and_collection_no_address(
    services: VerificationServices, method: str
) -> None:
    fields = {"payment_method": f"PAYMENT_METHOD_{method}", "billing_address": None}
    verified, detected = await outcomes(services, fields | {"collect": True}, fields | {"device_language": "en-GB"})
    assert verified.instrument == order_pb2.PaymentInstrument(method=f"PAYMENT_METHOD_{method}")
    assert (list(verified.outcome.reasons), detected.outcome.stopped, detected.risk_score) == ([], False, 0)


async def test_a_burst_of_contacts_with_one_shipping_address_is_held(services: VerificationServices) -> None:
    flat = order_pb2.Address(street="Lai 1", city="Tartu", zip="51005", country="EE")
    held = []
    for number in range(5):
        fields = {
            "customer": order_pb2.Customer(name="Mari", contact=f"mari{number}@example.com"),
            "billing_address": order_pb2.Address(street=f"Riia {number}", city="Tartu", zip="51010", country="EE"),
            "shipping_address": flat,
        }
        _, detected = await outcomes(services, fields, fields)
        held.append(detected.review)
    assert held == [False, False, False, False, True]


async def test_a_shipping_address_is_checked_like_the_billing_address(services: VerificationServices) -> None:
    address = order_pb2.Address(city="Austin", zip="787", country="US")
    verified, _ = await outcomes(services, {"shipping_address": address}, {})
    assert [(reason.field, reason.message) for reason in verified.outcome.reasons] == [
        ("/shippingAddress/street", "Your shipping address has no street."),
        ("/shippingAddress/zip", "Enter a valid postal code for United States, for example 95014."),
    ]


@pytest.mark.parametrize(("currency", "score"), [("", 20), ("GBP", 20), ("JPY", 0), ("IDR", 0)])
async def test_an_amount_is_high_only_in_a_currency_like_the_euro(
    services: VerificationServices, currency: str, score: int
) -> None:
    _, detected = await outcomes(services, {}, {"amount_cents": 20_000_000, "currency": currency})
    assert detected.risk_score == score


REFUSED_BY_BOTH: list[dict[str, Any]] = [
    {"items": items(101)},
    {"items": items(1, quantity=10_001)},
    {"items": [order_pb2.OrderItem(title="x" * 201, quantity=1)]},
    {"customer": order_pb2.Customer(name=LONG)},
    {"billing_address": order_pb2.Address(country=LONG)},
    {"card": order_pb2.PaymentCard(number=LONG)},
    {"payment_method": order_pb2.PAYMENT_METHOD_UNSPECIFIED},
    {"payment_method": order_pb2.PAYMENT_METHOD_BANK_TRANSFER, "bank_account": order_pb2.BankAccount(iban=LONG)},
]


@pytest.mark.parametrize("fields", REFUSED_BY_BOTH)
async def test_requests_beyond_the_limits_are_refused_without_a_verdict(
    services: VerificationServices, fields: dict[str, Any]
) -> None:
    for call in (services.verify, services.detect):
        with pytest.raises(InvalidArgument):
            await call(services.start_message(), **fields)


@pytest.mark.parametrize(
    "fields", [{"card": CARD}, {"amount_cents": 10**12 + 1}, {"device_language": LONG}, {"currency": "euro"}]
)
async def test_fraud_detection_refuses_a_security_code_and_what_is_out_of_bounds(
    services: VerificationServices, fields: dict[str, Any]
) -> None:
    with pytest.raises(InvalidArgument):
        await services.detect(services.start_message(), **fields)


async def test_too_many_unknown_titles_are_refused(services: VerificationServices) -> None:
    with pytest.raises(InvalidArgument):
        await services.verify(services.start_message(), unknown_titles=["x"] * 101)


async def test_the_retries_of_an_order_do_not_raise_its_fraud_score(services: VerificationServices) -> None:
    async def score_of(order_id: str) -> int:
        start = services.start_message()
        start.run_id.order_id = order_id
        return int((await services.all_three(start))[1].risk_score)

    first, *retries = [await score_of("a" * 32) for _ in range(3)]
    assert retries == [first, first]
    assert await score_of("b" * 32) > first


async def test_each_service_logs_its_request_and_its_response(
    services: VerificationServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = CapturingLogger()
    for module in (*(f"{service}.servicer" for service in SERVICES), "utils.verification.peer"):
        monkeypatch.setattr(f"{module}.log", log)
    recommender = Mock(suggest=AsyncMock(return_value=Suggestions((), "static")))
    suggestions = SuggestionsServicer(services.verifications[SUGGESTIONS], recommender)
    start = services.start_message()
    await asyncio.gather(
        services.verify(start),
        services.detect(start),
        suggestions.SuggestBooks(suggestions_pb2.SuggestBooksRequest(start=start), None),
    )

    def logged(message: str, field: str) -> list[str]:
        return sorted(call.kwargs[field] for call in log.calls if call.args == (message,))

    assert logged("request received", "method") == ["DetectFraud", "SuggestBooks", "VerifyTransaction"]
    assert logged("verification ended", "events") == sorted("".join(events_of(service)) for service in SERVICES)
    assert {call.kwargs["order_id"] for call in log.calls} == {start.run_id.order_id}
    vectors = {}
    for call in log.calls:
        for event, clock in call.kwargs.get("event_clocks", {}).items():
            vectors[event] = [clock.get(service, 0) for service in SERVICES]
    assert vectors == {event: [CLOCK_OF[event][service] for service in SERVICES] for event in CAUSAL_ORDER}
