"""Tests how the detector uses earlier orders: ordering often is fine, but using a new card each time is suspicious."""

from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given, strategies as st

from fraud_detection.config import FraudDetectionConfig
from fraud_detection.detector import Detector
from fraud_detection.fingerprint import Fingerprints
from fraud_detection.rules import CAPS, Assessment, Instrument, OrderFacts, Signal, SignalKind
from utils.config import ConfigError, from_environment
from utils.domain.order import Address, Customer, OrderItem, Reason

CARD = Instrument("card", "4111 1111 1111 1111")


def facts(number: str = CARD.number, **changes: Any) -> OrderFacts:
    usual: dict[str, Any] = {
        "customer": Customer("John Doe", "john@example.com"),
        "billing_address": Address("Narva mnt 18", "Tartu", "", "51009", "EE"),
        "items": (OrderItem("1984", 2),),
        "amount_cents": 2_598,
        "instrument": Instrument("card", number),
    }
    return OrderFacts(**(usual | changes))


def card(number: int) -> str:
    return f"51{number:014d}"


def detector(**settings: str) -> Detector:
    return Detector(from_environment(FraudDetectionConfig, settings), Fingerprints("key"))


def rejected(assessment: Assessment) -> bool:
    return bool(assessment.user_reasons or assessment.payment_reasons)


@pytest.mark.parametrize("cards", [4, 5])
def test_a_load_client_with_the_same_few_cards_and_customers_is_never_rejected(cards: int) -> None:
    ours = detector()
    for number in range(2_000):
        customer = Customer(f"User {number % 3}", f"user{number % 3}@example.com")
        order = facts(card(number // 3 % cards), customer=customer)
        assert not rejected(ours.judge(order, number / 20))


def test_somebody_who_tests_stolen_cards_is_soon_rejected() -> None:
    ours = detector()
    verdicts = [rejected(ours.judge(facts(card(number)), 60.0 * number)) for number in range(20)]
    assert verdicts[:6] == [False] * 6
    assert all(verdicts[8:])


def codes(assessment: Assessment) -> set[str]:
    return {signal.reason.code for signal in assessment.signals}


def test_the_same_card_and_customer_over_a_hundred_times_raise_the_score_and_pass() -> None:
    ours = detector()
    assessments = [ours.judge(facts(), number / 20) for number in range(120)]
    scores = [assessment.score for assessment in assessments]
    assert not any(map(rejected, assessments))
    assert scores == sorted(scores)
    assert (scores[0], scores[-1]) == (0, CAPS[SignalKind.PACE])
    assert codes(assessments[-1]) == {"customer_velocity", "quick_repeat", "payment_velocity"}


@pytest.mark.parametrize("contact", ["joe+{}@example.com", "JOE+shop{}@Example.com", "j{dots}oe@googlemail.com"])
def test_the_spellings_of_one_mailbox_are_one_contact(contact: str) -> None:
    ours = detector()
    customers = [Customer("Joe", contact.format(number, dots="." * number)) for number in range(20)]
    verdicts = [rejected(ours.judge(facts(card(n), customer=one), 60.0 * n)) for n, one in enumerate(customers)]
    assert verdicts == [False] * 6 + [True] * 14


def test_a_card_testers_next_contact_is_rejected_at_the_same_address_for_a_day() -> None:
    ours = detector()
    for number in range(7):
        ours.judge(facts(card(number)), 0.0)
    bot = Customer("John Doe", "x7k2qp9d@gmail.com")
    assert rejected(ours.judge(facts(card(7), customer=bot), 3_600.0))
    assert not rejected(ours.judge(facts(card(8), customer=Customer("Mary", "kassike@example.com")), 3_600.0))
    assert not rejected(ours.judge(facts(card(7), customer=bot), 86_400.0))


def neighbour(number: int, **changes: Any) -> OrderFacts:
    return facts(card(number), customer=Customer("Mary", f"mary{number}@example.com"), **changes)


def test_a_random_looking_contact_in_a_hall_of_residence_is_not_rejected() -> None:
    ours = detector()
    for number in range(20):
        ours.judge(neighbour(number), float(number))
    assessment = ours.judge(facts(card(20), customer=Customer("Mary", "x7k2qp9d@gmail.com")), 20.0)
    assert (assessment.review, rejected(assessment)) == (True, False)


@pytest.mark.parametrize(("pause_s", "held"), [(200.0, [False] * 4 + [True] * 6), (230.0, [False] * 10)])
def test_a_live_shop_holds_the_fifth_new_contact_at_an_address_within_15_minutes(
    pause_s: float, held: list[bool]
) -> None:
    ours = detector()
    assert [ours.judge(neighbour(number, instrument=None), pause_s * number).review for number in range(10)] == held


def test_a_retry_does_not_change_a_contacts_place_in_a_burst() -> None:
    ours = detector()
    orders = [neighbour(number, instrument=None) for number in range(5)]
    assert [ours.judge(order, 1.0).review for order in orders * 2] == [False, False, False, False, True] * 2


def test_refused_orders_do_not_hold_a_residents_order() -> None:
    ours = detector()
    for number in range(20):
        assert rejected(
            ours.judge(facts(customer=Customer("Eve", f"eve{number}@mailinator.com"), instrument=None), 0.0)
        )
    assert not ours.judge(facts(instrument=None), 1.0).review


def test_a_refused_order_does_not_hide_its_contacts_accepted_one() -> None:
    ours = detector()
    for number in range(4):
        ours.judge(neighbour(number, instrument=None), 0.0, f"accepted {number}")
        ours.judge(neighbour(number, instrument=None), 0.0, f"refused {number}")
        ours.retract(f"refused {number}")
        ours.retract(f"refused {number}")
    assert ours.judge(facts(instrument=None), 1.0).review


@pytest.mark.parametrize(
    ("second_lines", "is_one_door"),
    [
        ([f"Flat {number}" for number in range(5)], False),
        ([f"3º {letter}" for letter in "ABCDE"], False),
        ([f"Postnummer 1234567{number}" for number in range(5)], False),
        (["Flat 3B", "Apt. 3 b", "#3-B", "3b, Miller", "Jones, flat 3B"], True),
        (["", "Miller", "Jones", "please ring", "-"], True),
    ],
)
def test_numbers_and_single_letters_of_the_second_line_tell_doors_apart(
    second_lines: list[str], is_one_door: bool
) -> None:
    ours = detector()
    addresses = [Address("Lai 1", "Tartu", "", "51005", "EE", street2=line) for line in second_lines]
    orders = [neighbour(number, instrument=None, billing_address=each) for number, each in enumerate(addresses)]
    assert [ours.judge(order, 0.0).review for order in orders] == [False] * 4 + [is_one_door]


def test_a_load_client_with_a_test_card_is_no_burst() -> None:
    ours = detector()
    orders = [replace(neighbour(number), instrument=CARD) for number in range(50)]
    assert not any(ours.judge(order, 0.0).review for order in orders)


def test_customers_without_an_address_are_not_neighbours() -> None:
    ours = detector()
    for number in range(10):
        assert not codes(ours.judge(neighbour(number, billing_address=Address("", "", "", "", "EE")), 0.0))


def test_a_rejected_card_stays_rejected_until_the_window_has_passed_however_often_it_is_tried() -> None:
    ours = detector()
    for number in range(6):
        ours.judge(facts(card(number)), 0.0)
    assert [rejected(ours.judge(facts(card(6)), 3_600.0 * hour)) for hour in range(26)] == [True] * 24 + [False] * 2


CUSTOMERS = (
    Customer("John Doe", "john@example.com"),
    Customer("John Doe", "x7k2qp9d@gmail.com"),
    Customer("Mary", "kassike@example.com"),
)
ORDERS = st.builds(
    facts,
    st.integers(0, 19).map(card),
    customer=st.sampled_from(CUSTOMERS),
    billing_address=st.sampled_from([Address(street, "Tartu", "", "51009", "EE") for street in ("Lai 1", "Riia 2")]),
    amount_cents=st.sampled_from([2_598, 50_000]),
)
# Each step is a pause, and an order. Together, the pauses of two such lists are much shorter than the link window.
STEPS = st.lists(st.tuples(st.sampled_from([0.1, 1.0, 3.0, 50.0, 200.0]), ORDERS), max_size=40)


@given(before=STEPS, order=ORDERS, between=STEPS, pause_s=st.floats(0, 59) | st.floats(0, 60_000))
def test_repeating_an_order_never_makes_it_look_safer(
    before: list[tuple[float, OrderFacts]], order: OrderFacts, between: list[tuple[float, OrderFacts]], pause_s: float
) -> None:
    """A rejection lasts for the link window, and the whole score for the shorter window of the pace."""
    ours = detector()
    now_s = 0.0

    def place(steps: list[tuple[float, OrderFacts]]) -> Assessment:
        nonlocal now_s
        for step_s, each in steps:
            now_s += step_s
            assessment = ours.judge(each, now_s)
        return assessment

    first, first_s = place([*before, (1.0, order)]), now_s
    again = place([*between, (pause_s, order)])
    assert rejected(again) >= rejected(first)
    weights = {signal.reason.code: signal.weight for signal in again.signals}
    for signal in first.signals:
        assert signal.kind is SignalKind.PACE or weights.get(signal.reason.code, 0) >= signal.weight
    if now_s - first_s < 60:
        assert again.score >= first.score


def test_the_models_worst_opinion_of_an_order_lasts_for_the_link_window() -> None:
    ours = detector(FRAUD_LINK_WINDOW_S="100", FRAUD_LINK_KEYS_MAX="2")
    mild, bad = (Signal(SignalKind.MODEL, Reason("second_opinion", "it is odd"), weight) for weight in (5, 30))
    opinions = [ours.worst_opinion(facts(), signal, 0.0) for signal in (None, mild, bad, mild, None)]
    assert opinions == [None, mild, bad, bad, bad]
    for other in (facts(card(1)), facts(customer=CUSTOMERS[2]), facts(items=(OrderItem("1984", 1),))):
        assert ours.worst_opinion(other, None, 0.0) is None
    assert ours.worst_opinion(facts(), None, 99.0) == bad
    assert ours.worst_opinion(facts(), None, 100.0) is None
    for number in range(5):
        ours.worst_opinion(facts(card(number)), bad, 100.0)
    assert len(ours._opinions) == 2


def test_cards_of_earlier_days_do_not_count() -> None:
    ours = detector()
    assert not any(rejected(ours.judge(facts(card(number)), 43_201.0 * number)) for number in range(40))


def test_cards_and_addresses_are_the_same_however_they_are_written() -> None:
    ours = detector()
    written = ("4012-8888-8888-1881", "4012 8888 8888 1881", "4012888888881881")
    for street, number in zip(("Narva mnt 18", "narva mnt  18,", "NARVA MNT 18"), written, strict=True):
        assessment = ours.judge(facts(number, billing_address=Address(street, "Tartu", "", "51009", "EE")), 100.0)
        assert not {"many_cards", "many_cards_at_address"} & codes(assessment)


def test_a_street_without_a_postal_code_is_another_one_in_each_city() -> None:
    ours = detector()
    for number in range(10):
        order = facts(
            card(number),
            customer=Customer("Mary", f"mary{number}@example.com"),
            billing_address=Address("Main Street", f"Town {number}", "", "", "IE"),
        )
        assert not ours.judge(order, 60.0 * number).signals


@pytest.mark.parametrize(
    ("instrument", "mismatch"),
    [
        (Instrument("iban", "DE89 3704 0044 0532 0130 00"), True),
        (Instrument("iban", "ee38 2200 2210 2014 5685"), False),
        (Instrument("card", "4111111111111111"), True),
        (Instrument("card", "4111 1199 9999 9999"), False),
        (Instrument("card", "5555555555554444"), False),
    ],
)
def test_a_card_has_a_country_only_if_the_list_names_one(instrument: Instrument, mismatch: bool) -> None:
    ours = detector(FRAUD_CARD_COUNTRIES="4111=US,411111=EE,41111111=DE")
    signals = ours.judge(facts(instrument=instrument), 0.0).signals
    assert ("payment_country_mismatch" in {signal.reason.code for signal in signals}) == mismatch


@pytest.mark.parametrize("value", ["4111", "4111=us", "x=EE", "123456789=EE"])
def test_a_wrong_list_of_issuers_is_named(value: str) -> None:
    with pytest.raises(ConfigError, match="FRAUD_CARD_COUNTRIES"):
        detector(FRAUD_CARD_COUNTRIES=value)


def test_no_card_shows_in_any_repr() -> None:
    assert "4111" not in repr(facts())


def test_a_flat_is_not_the_house_whose_number_has_the_same_digits() -> None:
    ours = detector()
    flat, house = (
        Address("Lai 1", "Tartu", "", "51005", "EE", street2="2"),
        Address("Lai 12", "Tartu", "", "51005", "EE"),
    )
    for number in range(4):
        ours.judge(neighbour(number, instrument=None, billing_address=flat), 0.0)
    assert not ours.judge(neighbour(4, instrument=None, billing_address=house), 0.0).review


def test_the_score_of_a_simulated_order_reveals_nothing_about_real_ones() -> None:
    ours = detector()
    for number in range(5):
        ours.judge(facts(instrument=None, customer=Customer("John Doe", f"john{number}@example.com")), 0)
    ours.judge(facts(instrument=None), 0)
    assert ours.judge(facts(card(1)), 1).score == 0
