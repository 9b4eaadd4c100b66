"""The risk score: which signals reject an order, and which only raise the score."""

from typing import Any

import pytest
from hypothesis import given, strategies as st

from fraud_detection.rules import (
    CAPS,
    DECISIVE,
    Assessment,
    Instrument,
    Signal,
    SignalKind,
    Suspect,
    Thresholds,
    assess,
)
from utils.domain.order import Address, Customer, OrderItem, Reason

GOOD: dict[str, Any] = {
    "customer": Customer("Mari Maasikas", "mari@example.com"),
    "billing_address": Address("Narva mnt 18", "Tartu", "", "51009", "EE"),
    "items": (OrderItem("1984", 1),),
    "amount_cents": 1_299,
    "instrument": Instrument("card", "4111111111111111"),
    "device_language": "et-EE",
    "instrument_country": "",
    "customer_orders": 1,
    "instrument_orders": 1,
    "interval_s": None,
    "customer_new_instruments": 1,
    "address_new_instruments": 1,
}


def assessed(reject_score: int = 80, **changes: Any) -> Assessment:
    return assess(Suspect(**(GOOD | changes)), Thresholds(reject_score, 60, copies_max=100))


def contact(text: str) -> Customer:
    return Customer("Mari", text)


def test_a_usual_order_has_no_risk() -> None:
    assessment = assessed()
    assert assessment.score == 0
    assert assessment.signals == ()
    assert assessment.user_reasons == assessment.payment_reasons == ()


@pytest.mark.parametrize(
    "address",
    [
        "x@suspicious.ru", "X@Suspicious.RU", "x@mail.suspicious.ru", "x@shop.test", "x@a.b.test.", "x@mailinator.com",
        "x@eu.mailinator.com", "x@host.invalid",
    ],
)  # fmt: skip
def test_known_domains_are_fraud(address: str) -> None:
    assessment = assessed(customer=contact(address))
    assert assessment.score == 100
    [reason] = assessment.user_reasons
    assert "fraud" in reason.message
    assert reason.field == "/user/contact"
    assert assessment.payment_reasons == ()


@pytest.mark.parametrize(
    "address",
    [
        "olga@mail.ru",
        "x@yandex.ru",
        "x@notsuspicious.ru",
        "x@suspicious.ru.com",
        "x@test.com",
        "test@example.com",
        "+372 555 5555",
        "suspicious.ru",
        "",
    ],
)
def test_other_contacts_raise_no_signal(address: str) -> None:
    assessment = assessed(customer=contact(address))
    # The only signal allowed here is that the email address does not resemble the customer's name.
    assert {signal.reason.code for signal in assessment.signals} <= {"unlike_name"}
    assert not assessment.user_reasons


@pytest.mark.parametrize(
    ("items", "rejected"),
    [
        ([OrderItem("A", 20)], False),
        ([OrderItem("A", 99)], False),
        ([OrderItem("A", 100)], True),
        ([OrderItem("A", 60), OrderItem("A", 40)], True),
        ([OrderItem(f"Book {number}", 90) for number in range(10)], False),
    ],
)
def test_a_hundred_copies_of_one_title_are_fraud(items: list[OrderItem], rejected: bool) -> None:
    assert bool(assessed(items=items).user_reasons) == rejected


def test_twenty_copies_raise_nothing() -> None:
    assert assessed(items=[OrderItem("A", 20)]).score == 0


@pytest.mark.parametrize(("orders", "score"), [(1, 0), (10, 0), (11, 5), (100, 5), (101, 10), (10**6, 10)])
def test_velocity_raises_the_score_and_does_not_reject(orders: int, score: int) -> None:
    for count in ("customer_orders", "instrument_orders"):
        assessment = assessed(**{count: orders})
        assert assessment.score == score
        assert not assessment.user_reasons
        assert not assessment.payment_reasons


def test_the_pace_does_not_tip_an_order_into_a_rejection() -> None:
    borderline = {"customer_new_instruments": 6, "address_new_instruments": 6}
    assert assessed(**borderline).score == 75
    hurried = assessed(**borderline, customer_orders=10**6, interval_s=0.0)
    assert (hurried.score, hurried.review, hurried.payment_reasons) == (79, True, ())


def test_all_velocity_together_is_capped() -> None:
    assert assessed(customer_orders=10**6, instrument_orders=10**6, interval_s=0.0).score == CAPS[SignalKind.PACE]


@pytest.mark.parametrize(
    ("changes", "code", "score"),
    [
        ({"amount_cents": 40_000}, "high_amount", 20),
        ({"amount_cents": 40_000, "items": [OrderItem("A", 8)]}, "high_amount", 30),
        ({"items": [OrderItem("A", 21)]}, "many_copies", 10),
        ({"items": [OrderItem(title, 10) for title in "ABCDE"]}, "many_books", 5),
        ({"customer": Customer("Mari 2", "mari@example.com")}, "odd_name", 10),
        ({"customer": Customer("Mari Maasikas", "kassike@example.com")}, "unlike_name", 10),
        ({"instrument_country": "DE"}, "payment_country_mismatch", 35),
        ({"interval_s": 1.0}, "quick_repeat", 5),
        ({"customer_new_instruments": 5}, "many_cards", 40),
        ({"customer_new_instruments": 6}, "many_cards", 65),
        ({"address_new_instruments": 4}, "many_cards_at_address", 10),
        ({"address_new_instruments": 7}, "many_cards_at_address", 25),
        ({"address_has_tester": True}, "many_cards_at_address", 55),
        ({"address_new_contacts": 5}, "many_contacts_at_address", 60),
    ],
)
def test_each_signal_has_its_weight_and_does_not_reject_alone(changes: dict[str, Any], code: str, score: int) -> None:
    assessment = assessed(**changes)
    assert [signal.reason.code for signal in assessment.signals] == [code]
    assert assessment.score == score
    assert not assessment.user_reasons
    assert not assessment.payment_reasons


def test_a_random_address_is_also_unlike_the_name_and_no_more_than_that() -> None:
    assert assessed(customer=contact("x7k2qp9d@gmail.com")).score == 50


@pytest.mark.parametrize(
    ("name", "address"),
    [
        ("Ada Lovelace", "sunflower@home.example.com"), ("Maria Weber", "schmidt.family@gmail.com"),
        ("Laura Rossi", "kfz-werkstatt@gmx.de"), ("Ivan Petrov", "hr2dept@firm.example.com"),
        ("Raamatupood 24/7", "info@pood.ee"),
    ],
)  # fmt: skip
def test_signals_of_honest_customers_cause_a_review_but_no_rejection(name: str, address: str) -> None:
    moved: dict[str, Any] = {
        "instrument_country": "DE",
        "interval_s": 1.0,
        "address_new_instruments": 5,
    }
    items = [OrderItem("A", 30), OrderItem("B", 30)]
    assessment = assessed(customer=Customer(name, address), items=items, amount_cents=400_000, **moved)
    assert assessment.review
    assert not assessment.user_reasons
    assert not assessment.payment_reasons


def test_a_large_order_from_a_random_address_is_reviewed_unless_it_is_for_resale() -> None:
    large: dict[str, Any] = {"customer": contact("x7k2qp9d@gmail.com"), "amount_cents": 90_000}
    readers = assessed(**large, items=[OrderItem(f"Book {number}", 3) for number in range(10)])
    assert readers.review
    assert not readers.user_reasons
    [reason] = assessed(**large, items=[OrderItem("A", 30)]).user_reasons
    assert "please use another one" in reason.message


@pytest.mark.parametrize(("country", "code"), [("中国", "CN"), ("日本", "JP"), ("UK", "GB"), ("EL", "GR")])
def test_a_country_is_the_same_in_each_usual_form(country: str, code: str) -> None:
    address = Address("1 High St", "Town", "", "", country)
    assert assessed(billing_address=address, instrument_country=code).score == 0


@pytest.mark.parametrize("language", ["", "en-US", "zh-Hans-CN"])
def test_the_browsers_language_raises_no_signal(language: str) -> None:
    assert assessed(device_language=language).score == 0


def test_a_countrys_name_is_not_compared_with_a_code() -> None:
    address = Address("Narva mnt 18", "Tartu", "", "51009", "Estonia")
    assert assessed(billing_address=address, instrument_country="DE").score == 0


# For each kind of fraud signal, this table holds the order fields that maximise the signal's risk score.
WORST: dict[SignalKind, dict[str, Any]] = {
    SignalKind.CONTACT: {"customer": Customer("7uicll 91vfmuv", "x7k2qp9d@gmail.com")},
    SignalKind.BASKET: {"items": [OrderItem("A", 99), OrderItem("B", 99)], "amount_cents": 10**9},
    SignalKind.PLACE: {"instrument_country": "DE"},
    SignalKind.BURST: {"address_new_contacts": 16},
    SignalKind.PACE: {"customer_orders": 10**6, "instrument_orders": 10**6, "interval_s": 0.0},
}


@pytest.mark.parametrize("kind", WORST)
def test_no_single_kind_of_signal_rejects(kind: SignalKind) -> None:
    assessment = assessed(**WORST[kind])
    assert {signal.kind for signal in assessment.signals} == {kind}
    assert assessment.score == min(CAPS[kind], sum(signal.weight for signal in assessment.signals)) < 80
    assert not assessment.user_reasons
    assert not assessment.payment_reasons


def test_a_load_client_with_a_big_basket_abroad_is_not_rejected() -> None:
    changes = WORST[SignalKind.PACE] | {
        "instrument_country": "DE",
        "items": [OrderItem("A", 20)],
        "amount_cents": 90_000,
    }
    assessment = assessed(customer=Customer("User 1", "user1@example.com"), **changes)
    assert assessment.score == 79
    assert not assessment.user_reasons
    assert not assessment.payment_reasons


def test_several_kinds_together_reject_with_reasons() -> None:
    assessment = assessed(**WORST[SignalKind.CONTACT], **WORST[SignalKind.BASKET])
    assert assessment.score == 100
    # Weak signals, such as a large order, are not shown to the customer.
    assert {reason.code for reason in assessment.user_reasons} == {"fraud_random_contact", "fraud_random_name"}
    assert all("fraud" in reason.message for reason in assessment.user_reasons)


@pytest.mark.parametrize("reject_score", [80, 50])
def test_in_a_live_shop_guesses_hold_an_order_and_never_reject_it(reject_score: int) -> None:
    assessment = assessed(reject_score, instrument=None, **WORST[SignalKind.CONTACT], **WORST[SignalKind.BASKET])
    assessment = assessment.with_payment_signal(Signal(SignalKind.MODEL, Reason("second_opinion", "it is odd"), 30))
    assert (assessment.review, assessment.user_reasons, assessment.payment_reasons) == (True, (), ())


def test_payment_signals_fail_event_e() -> None:
    assessment = assessed(customer=contact("x7k2qp9d@gmail.com"), **WORST[SignalKind.PLACE])
    assert not assessment.user_reasons
    assert {reason.code for reason in assessment.payment_reasons} == {"fraud_random_contact"}


def test_seven_new_cards_of_one_contact_at_one_address_are_card_testing() -> None:
    assert assessed(customer_new_instruments=7, address_new_instruments=7).payment_reasons


@pytest.mark.parametrize(("cards", "usual", "random"), [(1, 0, 0), (2, 0, 15), (3, 0, 30), (4, 0, 30), (5, 40, 40)])
def test_a_few_cards_raise_a_signal_only_for_a_random_address(cards: int, usual: int, random: int) -> None:
    assert assessed(customer_new_instruments=cards).score == usual
    suspect = assessed(customer=contact("x7k2qp9d@gmail.com"), customer_new_instruments=cards)
    assert suspect.score == 50 + random


def test_an_order_between_the_thresholds_passes_for_review() -> None:
    assert not assessed(amount_cents=300_000).review
    assert assessed(customer=contact("x7k2qp9d@gmail.com"), amount_cents=40_000).review
    assert not assessed(**WORST[SignalKind.CONTACT], **WORST[SignalKind.BASKET]).review


def test_reasons_of_event_d_are_not_repeated_in_event_e() -> None:
    assert not assessed(customer=contact("x@shop.test"), instrument_orders=200).payment_reasons


SUSPECTS = st.builds(
    Suspect,
    customer=st.builds(Customer, st.text(max_size=50), st.text(max_size=50) | st.just("x7k2qp9d@gmail.com")),
    billing_address=st.builds(Address, *[st.text(max_size=10)] * 4, st.sampled_from(["EE", "DE", "Estonia"])),
    items=st.lists(st.builds(OrderItem, st.sampled_from("AB"), st.integers(0, 10_000)), max_size=5),
    amount_cents=st.integers(0, 10**12),
    instrument=st.sampled_from([None, GOOD["instrument"]]),
    instrument_country=st.sampled_from(["", "EE", "DE"]),
    customer_orders=st.integers(0, 1000),
    instrument_orders=st.integers(0, 1000),
    interval_s=st.none() | st.floats(0, 100),
    customer_new_instruments=st.integers(0, 16),
    address_new_instruments=st.integers(0, 16),
    address_new_contacts=st.integers(0, 16),
    address_has_tester=st.booleans(),
)


@given(SUSPECTS, st.integers(1, 100))
def test_reasons_are_given_exactly_from_the_threshold_on(suspect: Suspect, reject_score: int) -> None:
    assessment = assess(suspect, Thresholds(reject_score, 60, 100))
    assert 0 <= assessment.score <= 100
    rejected = bool(assessment.user_reasons or assessment.payment_reasons)
    assert rejected == (assessment.score >= reject_score)


@given(SUSPECTS, st.integers(0, 50))
def test_a_models_signal_only_adds(suspect: Suspect, weight: int) -> None:
    before = assess(suspect, Thresholds(80, 60, 100))
    after = before.with_payment_signal(Signal(SignalKind.MODEL, Reason("second_opinion", "it is odd"), weight))
    assert after.score >= before.score
    assert after.user_reasons == before.user_reasons
    assert bool(after.payment_reasons) >= bool(before.payment_reasons)
    assert after.score <= max(DECISIVE, before.score + weight)
