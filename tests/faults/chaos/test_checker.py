"""The checker finds each violation that is injected into a recorded log, and none in a correct log."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest
from msgspec.structs import replace

from tests.support.chaos.checker import Rule, check
from tests.support.chaos.evidence import Capture, Evidence, HandOut, Record, StockLevel
from tests.support.chaos.history import (
    APPROVED,
    PENDING,
    REJECTED,
    Disturbance,
    Exchange,
    History,
    PaymentMethod,
    Purchase,
    Refund,
    Route,
)

HEALED_AT_S = 100.0


@dataclass
class Log:
    """A recorded run in which three buyers compete for two copies of a book. Some other orders are rejected."""

    history: History
    evidence: Evidence

    def exchange(self, key: str, **changes: Any) -> None:
        """Appends a copy of the purchase's last exchange, with `changes` applied."""
        last = [exchange for exchange in self.history.exchanges if exchange.key == key][-1]
        self.history.exchanges.append(replace(last, **changes))

    def alter(self, key: str, **changes: Any) -> None:
        """Applies `changes` to the responses of a purchase."""
        self.history.exchanges = [
            replace(exchange, **changes) if exchange.key == key else exchange for exchange in self.history.exchanges
        ]

    def truncate(self, key: str, *, keep: int = 0) -> None:
        """Drops all but the first `keep` exchanges of a purchase."""
        seen = [exchange for exchange in self.history.exchanges if exchange.key == key]
        self.history.exchanges = [
            exchange for exchange in self.history.exchanges if exchange.key != key or exchange in seen[:keep]
        ]

    def capture(self, order_id: str, **changes: Any) -> None:
        self.evidence.captures = [
            replace(capture, **changes) if capture.order_id == order_id else capture
            for capture in self.evidence.captures
        ]

    def record(self, order_id: str, **changes: Any) -> None:
        self.evidence.records = [
            replace(record, **changes) if record.order_id == order_id else record for record in self.evidence.records
        ]


def purchase(key: str, items: dict[str, int], means: PaymentMethod = PaymentMethod.CARD) -> Purchase:
    return Purchase(key, items, means, shipping_cents=0, amount_cents=1000 * sum(items.values()))


def response(key: str, route: Route, at_s: float, **what: Any) -> Exchange:
    known: dict[str, Any] = {"http_status": 200, "order_id": f"order-{key}"}
    return Exchange(key=key, route=route, sent_at_s=at_s - 0.5, answered_at_s=at_s, **(known | what))


def approval(key: str, copies: int) -> dict[str, Any]:
    return {"order_status": APPROVED, "confirmation_code": f"PAY-{key}", "amount_cents": 1000 * copies}


def rejection(copies: int, *codes: str) -> dict[str, Any]:
    return {"order_status": REJECTED, "reason_codes": codes, "amount_cents": 1000 * copies}


def refusal(*codes: str) -> dict[str, Any]:
    return {"error_code": "order_rejected", "reason_codes": codes}


@pytest.fixture
def log() -> Log:
    wanted = [
        purchase("first", {"edition": 1, "plenty": 2}),
        purchase("second", {"edition": 1}),
        purchase("late", {"edition": 1}),
        purchase("transfer", {"plenty": 1}, PaymentMethod.BANK_TRANSFER),
        purchase("expired", {"plenty": 1}, PaymentMethod.EXPIRED_CARD),
        purchase("given up", {"plenty": 5}),
        purchase("returned", {"plenty": 4}),
    ]
    exchanges = [
        response("first", Route.CHECKOUT, 10, **approval("first", 3)),
        response("second", Route.CHECKOUT_V2, 11, http_status=0, order_id=""),
        response("second", Route.CHECKOUT_V2, 12, order_status=PENDING),
        response("second", Route.ORDER, 14, http_status=503, error_code="unavailable", order_id=""),
        response("second", Route.ORDER, 15, **approval("second", 1)),
        response("late", Route.CHECKOUT, 40, http_status=504, error_code="order_pending"),
        response("late", Route.ORDER, 101, **rejection(1, "out_of_stock")),
        response("transfer", Route.CHECKOUT, 20, **rejection(1, "payment_declined")),
        response("expired", Route.CHECKOUT_V2, 21, http_status=400, **refusal("card_expired")),
        response("returned", Route.CHECKOUT, 23, **approval("returned", 4)),
        response("given up", Route.CHECKOUT, 22, http_status=503, error_code="unavailable", order_id=""),
    ]  # fmt: skip
    history = History(
        {"edition": 2, "plenty": 100},
        {each.key: each for each in wanted},
        exchanges,
        healed_at_s=HEALED_AT_S,
        refunds={"order-returned": Refund(restock=True, codes=["REF-1", "REF-1"])},
    )
    evidence = Evidence(
        stock={"edition": StockLevel(0, 0), "plenty": StockLevel(98, 0)},
        reservations=[],
        captures=[
            Capture("order-first", 3000, "PAY-first"),
            Capture("order-returned", 4000, "PAY-returned", "REF-1"),
            Capture("order-second", 1000, "PAY-second"),
        ],
        holds=[],
        records=[
            Record("order-first", "approved", 3000, "PAY-first", {"edition": 1, "plenty": 2}, position=10),
            Record("order-second", "approved", 1000, "PAY-second", {"edition": 1}, position=12),
            Record("order-late", "rejected", 1000, "", {"edition": 1}, position=20),
            Record("order-transfer", "rejected", 1000, "", {"plenty": 1}, position=13),
            Record("order-expired", "rejected", None, "", None),
            Record("order-returned", "approved", 4000, "PAY-returned", {"plenty": 4}, "REF-1", position=15),
        ],
        # The list is deliberately out of chronological order: it starts with the current queue leader's batches, and
        # ends with the previous leader's.
        hand_outs=[
            HandOut(("order-returned", "order-second"), 16),
            # The executor never received the previous batch, so the queue hands out the same orders again.
            HandOut(("order-second", "order-transfer"), 17),
            HandOut(("order-late",), 20),
            # Skipping the four-book order does not violate priority, because this node had not enqueued it yet.
            HandOut(("order-first",), 11),
        ],
    )
    return Log(history, evidence)


def test_correct_run_has_no_violation(log: Log) -> None:
    assert check(log.history, log.evidence) == []


def no_outcome(log: Log) -> None:
    log.truncate("second", keep=2)
    log.exchange("second", route=Route.ORDER, order_status=PENDING, sent_at_s=150, answered_at_s=150)


def outcome_after_the_limit(log: Log) -> None:
    log.truncate("late", keep=1)
    log.exchange(
        "late", route=Route.ORDER, http_status=200, error_code="", sent_at_s=100, answered_at_s=131,
        **rejection(1, "out_of_stock"),
    )  # fmt: skip


def accepted_order_is_unknown(log: Log) -> None:
    unknown = {"http_status": 404, "error_code": "order_not_found", "order_id": "", "order_status": ""}
    log.exchange("first", route=Route.ORDER, sent_at_s=10.1, answered_at_s=10.2, **unknown)


def no_response_ever(log: Log) -> None:
    log.exchange("given up", http_status=0, error_code="")


def pending_after_the_outcome(log: Log) -> None:
    log.exchange(
        "first", route=Route.ORDER, sent_at_s=10.1, answered_at_s=10.2,
        order_status=PENDING, confirmation_code="", amount_cents=None,
    )  # fmt: skip


def retry_gets_another_outcome(log: Log) -> None:
    log.exchange("first", **rejection(3, "out_of_stock"), confirmation_code="")


def retry_gets_another_confirmation_code(log: Log) -> None:
    log.exchange("first", confirmation_code="PAY-other")


def retry_gets_another_order(log: Log) -> None:
    log.exchange("first", order_id="order-other")


def server_error(log: Log) -> None:
    log.exchange("first", http_status=500, error_code="internal", order_status="")


def key_is_said_to_be_reused(log: Log) -> None:
    log.exchange("first", http_status=422, error_code="idempotency_key_reused", order_status="")


def valid_order_is_refused(log: Log) -> None:
    log.exchange("first", route=Route.CHECKOUT_V2, http_status=400, error_code="request_invalid", order_status="")


def price_changes(log: Log) -> None:
    log.alter("transfer", amount_cents=1500)


def internal_error_is_reported_as_a_rejection(log: Log) -> None:
    log.alter("transfer", reason_codes=("verification_unavailable",))


def card_is_declined(log: Log) -> None:
    log.history.purchases["late"] = purchase("late", {"edition": 1}, PaymentMethod.CARD)
    log.alter("late", reason_codes=("payment_declined",))


def rejected_while_copies_are_left(log: Log) -> None:
    log.evidence.stock["edition"] = StockLevel(1, 0)
    log.history.initial_stock["edition"] = 3


def expired_card_is_approved(log: Log) -> None:
    log.history.purchases["second"] = purchase("second", {"edition": 1}, PaymentMethod.EXPIRED_CARD)


def more_copies_are_sold_than_there_were(log: Log) -> None:
    log.history.initial_stock["edition"] = 1


def copies_vanish(log: Log) -> None:
    log.evidence.stock["plenty"] = StockLevel(97, 0)


def book_vanishes(log: Log) -> None:
    del log.evidence.stock["plenty"]


def reservation_leaks(log: Log) -> None:
    log.evidence.reservations.append("order-late")


def copies_stay_reserved(log: Log) -> None:
    log.evidence.stock["plenty"] = StockLevel(98, 1)


def hold_leaks(log: Log) -> None:
    log.evidence.holds.append("order-late")


def approved_order_is_not_charged(log: Log) -> None:
    log.evidence.captures.pop()


def order_is_captured_twice(log: Log) -> None:
    log.evidence.captures.append(log.evidence.captures[0])


def charged_too_much(log: Log) -> None:
    log.capture("order-first", amount_cents=3001)


def captured_by_another_attempt(log: Log) -> None:
    log.capture("order-first", confirmation_code="PAY-other")


def rejected_order_is_charged(log: Log) -> None:
    log.evidence.captures.append(Capture("order-late", 1000, "PAY-late"))


def unknown_order_is_charged(log: Log) -> None:
    log.evidence.captures.append(Capture("order-given up", 5000, "PAY-given up"))


def refund_is_not_carried_out(log: Log) -> None:
    log.capture("order-returned", refund_code="")


def refund_is_never_confirmed(log: Log) -> None:
    log.history.refunds["order-returned"].codes = []


def refund_is_not_recorded(log: Log) -> None:
    log.record("order-returned", refund_code="")


def refund_has_two_codes(log: Log) -> None:
    log.history.refunds["order-returned"].codes.append("REF-2")


def order_is_refunded_that_nobody_asked_for(log: Log) -> None:
    log.capture("order-second", refund_code="REF-2")


def copies_are_put_back_twice(log: Log) -> None:
    log.evidence.stock["plenty"] = StockLevel(102, 0)


def lost_copies_are_put_back(log: Log) -> None:
    log.history.refunds["order-returned"].restock = False


def record_is_missing(log: Log) -> None:
    log.evidence.records.pop(0)


def record_has_another_outcome(log: Log) -> None:
    log.record("order-late", state="approved")


def record_has_other_items(log: Log) -> None:
    log.record("order-first", items={"edition": 1, "plenty": 1})


def smaller_order_is_handed_out_first(log: Log) -> None:
    log.evidence.hand_outs[0] = HandOut(("order-second", "order-returned"), 16)


def larger_order_is_left_in_the_queue(log: Log) -> None:
    log.evidence.hand_outs[0] = HandOut(("order-second",), 16)
    log.evidence.hand_outs.append(HandOut(("order-returned",), 18))


def later_order_of_as_many_books_is_handed_out_first(log: Log) -> None:
    log.evidence.hand_outs[0] = HandOut(("order-returned", "order-transfer"), 16)


def process_raises_an_alarm(log: Log) -> None:
    log.evidence.alarms.append('{"event": "alarm: two executors share an epoch"}')


def unknown_order_is_recorded(log: Log) -> None:
    log.evidence.records.append(Record("order-given up", "approved", 5000, "PAY-given up", {"plenty": 5}))


@pytest.mark.parametrize(
    ("mutate", "found"),
    [
        (no_outcome, {Rule.LOST, Rule.STOCK, Rule.CHARGED_FOR_NOTHING}),
        (outcome_after_the_limit, {Rule.LATE}),
        (accepted_order_is_unknown, {Rule.NOT_FOUND}),
        (no_response_ever, {Rule.UNANSWERED}),
        (pending_after_the_outcome, {Rule.REOPENED}),
        (retry_gets_another_outcome, {Rule.CONTRADICTED}),
        (retry_gets_another_confirmation_code, {Rule.CONTRADICTED}),
        (retry_gets_another_order, {Rule.TWO_ORDERS}),
        (server_error, {Rule.INVALID_RESPONSE}),
        (key_is_said_to_be_reused, {Rule.INVALID_RESPONSE}),
        (valid_order_is_refused, {Rule.INVALID_RESPONSE}),
        (price_changes, {Rule.WRONG_AMOUNT}),
        (internal_error_is_reported_as_a_rejection, {Rule.WRONGLY_REJECTED}),
        (card_is_declined, {Rule.WRONGLY_REJECTED}),
        (rejected_while_copies_are_left, {Rule.WRONGLY_REJECTED}),
        (expired_card_is_approved, {Rule.WRONGLY_APPROVED, Rule.RECORDED_WRONGLY}),
        (more_copies_are_sold_than_there_were, {Rule.OVERSOLD, Rule.STOCK}),
        (copies_vanish, {Rule.STOCK}),
        (book_vanishes, {Rule.STOCK}),
        (reservation_leaks, {Rule.RESERVED}),
        (copies_stay_reserved, {Rule.RESERVED}),
        (hold_leaks, {Rule.HELD}),
        (approved_order_is_not_charged, {Rule.NOT_CHARGED}),
        (order_is_captured_twice, {Rule.CHARGED_TWICE}),
        (charged_too_much, {Rule.CHARGED_WRONGLY}),
        (captured_by_another_attempt, {Rule.CHARGED_WRONGLY}),
        (rejected_order_is_charged, {Rule.CHARGED_FOR_NOTHING}),
        (unknown_order_is_charged, {Rule.CHARGED_FOR_NOTHING}),
        (refund_is_not_carried_out, {Rule.NOT_REFUNDED}),
        (refund_is_never_confirmed, {Rule.NOT_REFUNDED}),
        (refund_is_not_recorded, {Rule.NOT_REFUNDED}),
        (refund_has_two_codes, {Rule.REFUND_CONTRADICTED}),
        (order_is_refunded_that_nobody_asked_for, {Rule.REFUNDED_FOR_NOTHING}),
        (copies_are_put_back_twice, {Rule.STOCK}),
        (lost_copies_are_put_back, {Rule.STOCK}),
        (record_is_missing, {Rule.NOT_RECORDED}),
        (record_has_another_outcome, {Rule.RECORDED_WRONGLY}),
        (record_has_other_items, {Rule.RECORDED_WRONGLY}),
        (unknown_order_is_recorded, {Rule.UNKNOWN_RECORD}),
        (smaller_order_is_handed_out_first, {Rule.OVERTAKEN}),
        (larger_order_is_left_in_the_queue, {Rule.OVERTAKEN}),
        (later_order_of_as_many_books_is_handed_out_first, {Rule.OVERTAKEN}),
        (process_raises_an_alarm, {Rule.ALARM}),
    ],
    ids=lambda value: value.__name__ if callable(value) else "",
)
def test_injected_violation_is_found(log: Log, mutate: Callable[[Log], None], found: set[Rule]) -> None:
    mutate(log)
    rules = {violation.rule for violation in check(log.history, log.evidence)}
    assert found <= rules
    # Each corruption of the recorded log may violate several related rules, but must not violate an unrelated rule.
    assert not rules & (set(Rule) - found - _CONSEQUENCES.get(mutate, set()))


# Each corruption of the recorded log targets one rule. This table lists the other rules that it also violates.
_CONSEQUENCES: dict[Callable[[Log], None], set[Rule]] = {
    retry_gets_another_outcome: {Rule.STOCK, Rule.CHARGED_FOR_NOTHING, Rule.RECORDED_WRONGLY, Rule.WRONGLY_REJECTED},
    retry_gets_another_confirmation_code: {Rule.CHARGED_WRONGLY, Rule.RECORDED_WRONGLY},
    retry_gets_another_order: {Rule.NOT_CHARGED, Rule.CHARGED_FOR_NOTHING, Rule.NOT_RECORDED, Rule.UNKNOWN_RECORD},
    no_outcome: {Rule.UNKNOWN_RECORD},
}


def test_every_rule_can_be_broken_by_some_mutation() -> None:
    marks = [mark for mark in test_injected_violation_is_found.pytestmark if mark.name == "parametrize"]
    planted = set().union(*(found for _, found in marks[0].args[1]))
    assert planted == set(Rule)


def test_promise_of_30_seconds_counts_from_healing_only_for_orders_accepted_before(log: Log) -> None:
    log.history.purchases["after"] = purchase("after", {"plenty": 1}, PaymentMethod.BANK_TRANSFER)
    log.history.exchanges += [
        response("after", Route.CHECKOUT_V2, 120, order_status=PENDING),
        response("after", Route.ORDER, 135, **rejection(1, "payment_declined")),
    ]
    log.evidence.records.append(Record("order-after", "rejected", 1000, "", {"plenty": 1}))
    assert check(log.history, log.evidence) == []


def test_a_rejection_may_be_recorded_although_its_client_got_an_error_and_gave_up(log: Log) -> None:
    log.history.purchases["gave up"] = purchase("without_id", {"plenty": 1}, PaymentMethod.EXPIRED_CARD)
    log.history.exchanges.append(
        response("gave up", Route.CHECKOUT_V2, 30, http_status=503, error_code="unavailable", order_id="")
    )
    log.evidence.records.append(Record("order-without_id", "rejected", None, "", None))
    assert check(log.history, log.evidence) == []
    log.evidence.records.append(Record("order-of-nobody", "rejected", None, "", None))
    assert [violation.rule for violation in check(log.history, log.evidence)] == [Rule.UNKNOWN_RECORD]


@pytest.mark.parametrize(
    ("what", "from_s", "found"),
    [
        ("partition orchestrator", 20, []),
        ("partition orchestrator", 23, [Rule.INVALID_RESPONSE]),
        ("partition db_node", 20, [Rule.INVALID_RESPONSE]),
    ],
)
def test_a_body_may_be_too_slow_only_during_a_fault_of_the_orchestrator(log: Log, what, from_s, found) -> None:
    log.alter("given up", http_status=408, error_code="body_too_slow")
    log.history.disturbances.append(Disturbance(what, False, from_s, from_s + 4))
    assert [violation.rule for violation in check(log.history, log.evidence)] == found
