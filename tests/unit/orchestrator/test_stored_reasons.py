"""The customer reads the full reasons for a rejection, but the queue stores no text that the customer typed."""

import dataclasses

import msgspec
import pytest

from bookstore.shop.rules.convert import order_record_to_proto
from bookstore.shop.rules.record.shop_record import ShopRecord
from fraud_detection.rules import Suspect, Thresholds, assess
from orchestrator.verification import Verdict
from tests.support.orchestrator.fakes import (
    PASSED,
)
from tests.support.order_queue import words
from tests.unit.orchestrator.checkout_on_fakes import CheckoutOnFakes
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import Address, Customer, OrderItem, Reason
from utils.domain.order_result import OrderState
from utils.verification import rules


def quoting_reasons() -> tuple[Reason, ...]:
    """Returns the real rules' reasons for orders that have "Estonia" in every field."""
    address = Address(*["Estonia"] * 5)
    reasons = [
        *rules.check_items([OrderItem("Estonia", 0)], ["Estonia"]),
        *rules.check_user(Customer("Estonia", "Estonia"), address, terms_accepted=False, shipping_address=address),
    ]
    for domain in ("estonia.test", "estonia.mailinator.com"):
        suspect = Suspect(Customer("Estonia", f"estonia@{domain}"), address, (), 100, None)
        reasons += assess(suspect, Thresholds(reject_score=70, review_score=40, copies_max=100)).user_reasons
    return tuple(reasons)


def test_a_rejection_quotes_the_request_in_every_response_to_it_but_is_stored_without_typed_text() -> None:
    reasons = quoting_reasons()
    assert sum("estonia" in reason.message.lower() for reason in reasons) == 5
    shop = CheckoutOnFakes(Verdict(reasons, 9, VectorClock(), None, ()))
    assert [shop.order("key").reasons for _ in range(2)] == [reasons] * 2
    (stored,) = shop.queue.records.values()
    assert b"estonia" not in msgspec.msgpack.encode(stored).lower()
    assert [(it.code, it.field) for it in stored.reasons] == [(it.code, it.field) for it in reasons]
    assert stored.reasons[0].message == "The basket has a book that we do not sell."

    shop.verifier.verdict = PASSED
    assert shop.order("key") == stored


@pytest.mark.parametrize(
    ("code", "message"),
    [
        ("po_box", "The order did not pass the check “po_box”."),
        ("fraud_alias", "We suspect fraud: the order did not pass the check “alias”."),
    ],
)
def test_the_message_of_a_new_rule_reaches_the_customer_but_is_not_stored(code: str, message: str) -> None:
    known = Reason("fraud_random_name", "We suspect fraud: the name looks random.")
    reasons = (Reason(code, "We do not serve Ada.", "/user/name"), known)
    shop = CheckoutOnFakes(Verdict(reasons, 9, VectorClock(), None, ()))
    assert [shop.order("key").reasons for _ in range(2)] == [reasons] * 2
    (stored,) = shop.queue.records.values()
    assert stored.reasons == (Reason(code, message, "/user/name"), known)


def test_a_new_signal_that_flags_an_order_is_stored_without_its_message() -> None:
    known = Reason("many_books", "the order has 60 books")
    shop = CheckoutOnFakes(dataclasses.replace(PASSED, review_reasons=(Reason("alias", "Ada is an alias"), known)))
    assert shop.order().order.review_reasons == (Reason("alias", "The order did not pass the check “alias”."), known)


def test_an_erased_rejection_of_an_earlier_release_shows_no_typed_text() -> None:
    record = ShopRecord(words.order_id(1), OrderState.REJECTED, 1, b"", reasons=quoting_reasons(), erased_index=2)
    assert "estonia" not in str(order_record_to_proto(record)).lower()
