"""Checks a chaos run: the responses to clients must be consistent with each other and with the system's final data.

All expectations come from the clients' log. Each check function yields the violations that it finds.
"""

import enum
import heapq
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from functools import cached_property

import msgspec

from bookstore.shop.rules.accounts import audit
from tests.support.chaos.evidence import Capture, Evidence
from tests.support.chaos.history import APPROVED, PENDING, REJECTED, Exchange, History, PaymentMethod, Route
from utils.domain.charge_audit import AuditedSale, ChargeRule, check_captures

END_S_MAX = 30.0


class Rule(enum.StrEnum):
    """The kinds of violation. Each value is the message that reports it."""

    LOST = "an accepted order never completed"
    LATE = "an accepted order completed later than 30 s after healing"
    NOT_FOUND = "an accepted order was reported as not found"
    UNANSWERED = "a client never learned the outcome of its request"
    REOPENED = "an order was pending after its outcome had been reported"
    CONTRADICTED = "an order was reported with two outcomes"
    TWO_ORDERS = "one key gave two orders"
    INVALID_RESPONSE = "a response is not valid for its request"
    WRONG_AMOUNT = "an order's amount does not match its items"
    WRONGLY_REJECTED = "an order was rejected for a reason that does not apply"
    WRONGLY_APPROVED = "an order was approved that should have been rejected"
    OVERSOLD = "more copies were sold than there were"
    STOCK = "the stock is not the initial stock minus sales plus restocked copies"
    RESERVED = audit.Rule.RESERVED
    HELD = audit.Rule.HELD
    NOT_CHARGED = ChargeRule.NOT_CHARGED
    CHARGED_TWICE = ChargeRule.CHARGED_TWICE
    CHARGED_WRONGLY = ChargeRule.CHARGED_WRONGLY
    CHARGED_FOR_NOTHING = ChargeRule.CHARGED_FOR_NOTHING
    NOT_REFUNDED = audit.Rule.NOT_REFUNDED
    REFUNDED_FOR_NOTHING = audit.Rule.REFUNDED_FOR_NOTHING
    REFUND_CONTRADICTED = audit.Rule.REFUND_CONTRADICTED
    NOT_RECORDED = audit.Rule.NOT_RECORDED
    RECORDED_WRONGLY = "a record differs from its order"
    UNKNOWN_RECORD = "a record belongs to an order that no client knows"
    OVERTAKEN = "an order was handed out before one with a higher priority"
    ALARM = "a process has raised an alarm"


LOSSES = (Rule.LOST, Rule.NOT_FOUND)
OVERSALES = (Rule.OVERSOLD,)
DOUBLE_CHARGES = (Rule.CHARGED_TWICE,)


class Violation(msgspec.Struct, frozen=True):
    # A Rule, or a rule of live shops.
    rule: enum.StrEnum
    # What the violation concerns: an order id, an idempotency key or a title.
    subject: str
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.rule}: {self.subject}" + (f" ({self.detail})" if self.detail else "")


def check(history: History, evidence: Evidence) -> list[Violation]:
    """Checks the run of a shop with simulated payments."""
    return check_orders(
        history,
        evidence,
        _outcomes_are_justified,
        _stock_adds_up,
        _each_approved_order_is_charged_once,
        _refunds_are_done_once,
    )


def check_orders(
    history: History, evidence: Evidence, *more: Callable[["_Case"], Iterator[Violation]]
) -> list[Violation]:
    """Checks the rules that do not depend on how orders are paid."""
    case = _Case(history, evidence)
    checks = (
        _responses_are_valid,
        _every_purchase_is_settled,
        _a_key_has_one_order_and_one_outcome,
        _reads_are_linearizable,
        _amounts_are_frozen,
        _nothing_is_left_undecided,
        *more,
        _records_agree,
        _larger_orders_come_first,
        _no_alarm_is_logged,
    )
    return [violation for find in checks for violation in find(case)]


class _Case:
    """The run's log and evidence, indexed by purchase."""

    def __init__(self, history: History, evidence: Evidence) -> None:
        self.history = history
        self.evidence = evidence
        self.exchanges: dict[str, list[Exchange]] = defaultdict(list)
        for exchange in sorted(history.exchanges, key=lambda exchange: exchange.answered_at_s):
            self.exchanges[exchange.key].append(exchange)
        self.order_ids = {
            key: exchange.order_id for key, found in self.exchanges.items() for exchange in found if exchange.order_id
        }
        self.keys = {order_id: key for key, order_id in self.order_ids.items()}

    @cached_property
    def ends(self) -> dict[str, Exchange]:
        """Maps each purchase to a response that reports the outcome.

        A response that includes the amount is preferred.
        """
        ends: dict[str, Exchange] = {}
        for key, exchanges in self.exchanges.items():
            for exchange in exchanges:
                if exchange.end and (key not in ends or exchange.amount_cents is not None):
                    ends[key] = exchange
        return ends

    def copies(self, order_id: str) -> int:
        """Returns the number of books in the order."""
        return sum(self.history.purchases[self.keys[order_id]].items.values())

    def approved(self) -> Iterator[tuple[str, Exchange]]:
        return ((key, end) for key, end in self.ends.items() if end.end == APPROVED)


def _responses_are_valid(case: _Case) -> Iterator[Violation]:
    for key, exchanges in case.exchanges.items():
        means = case.history.purchases[key].means
        for exchange in exchanges:
            if not (_is_valid(exchange, means) or _was_cut_off(exchange, case.history)):
                detail = f"{exchange.route}: {exchange.http_status} {exchange.error_code} {exchange.order_status}"
                yield Violation(Rule.INVALID_RESPONSE, key, detail)


def _was_cut_off(exchange: Exchange, history: History) -> bool:
    """Whether the request's body timed out during a fault of the orchestrator."""
    return exchange.error_code == "body_too_slow" and any(
        "orchestrator" in fault.what and fault.from_s < exchange.answered_at_s and exchange.sent_at_s < fault.until_s
        for fault in history.disturbances
    )


def _is_valid(exchange: Exchange, means: PaymentMethod) -> bool:
    match exchange.http_status:
        case 0:
            return True
        case 200:
            allowed = {
                Route.CHECKOUT: (APPROVED, REJECTED),
                Route.CHECKOUT_V2: (PENDING,),
                Route.ORDER: (PENDING, APPROVED, REJECTED),
                Route.CANCEL: (APPROVED,),
            }[exchange.route]
            return exchange.order_status in allowed and bool(exchange.order_id)
        case 400:
            refused = exchange.route is Route.CHECKOUT_V2 and exchange.error_code == "order_rejected"
            return refused and means is PaymentMethod.EXPIRED_CARD
        case 503:
            return exchange.error_code in ("unavailable", "queue_full", "order_unconfirmed", "not_ready")
        case 504:
            return exchange.route is Route.CHECKOUT and exchange.error_code == "order_pending"
        case 404:
            # A 404 response is checked separately, because it is legal only after certain earlier responses.
            return exchange.route is Route.ORDER
        case _:
            return False


def _every_purchase_is_settled(case: _Case) -> Iterator[Violation]:
    for key in case.history.purchases:
        exchanges = case.exchanges[key]
        end = next((exchange for exchange in exchanges if exchange.end), None)
        if end is not None:
            delay_s = end.answered_at_s - case.history.healed_at_s
            if delay_s > END_S_MAX and any(
                exchange.accepted and exchange.answered_at_s < case.history.healed_at_s for exchange in exchanges
            ):
                yield Violation(Rule.LATE, case.order_ids.get(key, key), f"{delay_s:.1f} s")
        elif any(exchange.accepted for exchange in exchanges):
            yield Violation(Rule.LOST, case.order_ids.get(key, key))
        elif not all(exchange.nothing_ordered for exchange in exchanges):
            yield Violation(Rule.UNANSWERED, key, f"{len(exchanges)} requests")


def _a_key_has_one_order_and_one_outcome(case: _Case) -> Iterator[Violation]:
    for key, exchanges in case.exchanges.items():
        order_ids = {exchange.order_id for exchange in exchanges if exchange.order_id}
        if len(order_ids) > 1:
            yield Violation(Rule.TWO_ORDERS, key, ", ".join(sorted(order_ids)))
        told = [exchange for exchange in exchanges if exchange.end]
        outcomes = {(exchange.end, exchange.reason_codes) for exchange in told}
        codes = {exchange.confirmation_code for exchange in told if not exchange.withholds_code}
        if len(outcomes) > 1 or len(codes) > 1:
            ends = {(exchange.end, exchange.reason_codes, exchange.confirmation_code) for exchange in told}
            yield Violation(Rule.CONTRADICTED, case.order_ids.get(key, key), "; ".join(map(str, sorted(ends))))


def _reads_are_linearizable(case: _Case) -> Iterator[Violation]:
    """Reads must be linearizable: a response must reflect every response received before its request was sent."""
    for key, exchanges in case.exchanges.items():
        accepted_at_s = min(
            (exchange.answered_at_s for exchange in exchanges if exchange.accepted), default=float("inf")
        )
        completed_at_s = min((exchange.answered_at_s for exchange in exchanges if exchange.end), default=float("inf"))
        for exchange in exchanges:
            if exchange.route is not Route.ORDER:
                continue
            if exchange.http_status == 404 and exchange.sent_at_s >= accepted_at_s:
                yield Violation(Rule.NOT_FOUND, exchange.order_id or case.order_ids.get(key, key))
            if exchange.order_status == PENDING and exchange.sent_at_s >= completed_at_s:
                yield Violation(Rule.REOPENED, exchange.order_id)


def _outcomes_are_justified(case: _Case) -> Iterator[Violation]:
    """Checks that each order's outcome is explained by its payment method and by the stock.

    Limited editions are never restocked, so an edition that was sold out during the run is still sold out at the end.
    """
    for key, end in case.ends.items():
        purchase = case.history.purchases[key]
        if end.end == APPROVED:
            if purchase.means is not PaymentMethod.CARD:
                yield Violation(Rule.WRONGLY_APPROVED, end.order_id, purchase.means)
            continue
        sold_out = any(
            title in case.evidence.stock and case.evidence.stock[title].copies < quantity
            for title, quantity in purchase.items.items()
        )
        for code in end.reason_codes or ("no reason",):
            own = {
                "out_of_stock": sold_out and purchase.means is not PaymentMethod.EXPIRED_CARD,
                "payment_declined": purchase.means is PaymentMethod.BANK_TRANSFER,
                "card_expired": purchase.means is PaymentMethod.EXPIRED_CARD,
            }
            if not own.get(code, False):
                yield Violation(Rule.WRONGLY_REJECTED, end.order_id, f"{purchase.means}: {code}")


def _amounts_are_frozen(case: _Case) -> Iterator[Violation]:
    for key, exchanges in case.exchanges.items():
        amount_cents = case.history.purchases[key].amount_cents
        wrong = {exchange.amount_cents for exchange in exchanges} - {None, amount_cents}
        for told in wrong:
            yield Violation(Rule.WRONG_AMOUNT, case.order_ids.get(key, key), f"{told} instead of {amount_cents}")


def _stock_adds_up(case: _Case) -> Iterator[Violation]:
    sold: Counter[str] = Counter()
    for key, _ in case.approved():
        sold.update(case.history.purchases[key].items)
    for order_id, refund in case.history.refunds.items():
        if refund.restock:
            sold.subtract(case.history.purchases[case.keys[order_id]].items)
    for title, initial in case.history.initial_stock.items():
        level = case.evidence.stock.get(title)
        copies = level.copies if level else 0
        if sold[title] > initial or copies < 0:
            yield Violation(Rule.OVERSOLD, title, f"{sold[title]} of {initial}")
        if initial != copies + sold[title]:
            yield Violation(Rule.STOCK, title, f"{initial} at first, {sold[title]} sold, {copies} left")


def _nothing_is_left_undecided(case: _Case) -> Iterator[Violation]:
    for order_id in case.evidence.reservations:
        yield Violation(Rule.RESERVED, order_id)
    for title, level in case.evidence.stock.items():
        if level.reserved:
            yield Violation(Rule.RESERVED, title, f"{level.reserved} copies")
    for order_id in case.evidence.holds:
        yield Violation(Rule.HELD, order_id)


def _each_approved_order_is_charged_once(case: _Case) -> Iterator[Violation]:
    sales = {
        end.order_id: AuditedSale(case.history.purchases[key].amount_cents, end.confirmation_code)
        for key, end in case.approved()
    }
    captures: dict[str, list[Capture]] = defaultdict(list)
    for capture in case.evidence.captures:
        captures[capture.order_id].append(capture)
    for order_id in sorted(sales.keys() | captures.keys()):
        for rule, detail in check_captures(sales.get(order_id), captures[order_id]):
            yield Violation(Rule(rule), order_id, detail)


def _refunds_are_done_once(case: _Case) -> Iterator[Violation]:
    """Checks the refund codes. A separate stock check verifies that refunded copies are restocked only once."""
    made = {capture.order_id: capture.refund_code for capture in case.evidence.captures}
    recorded = {record.order_id: record.refund_code for record in case.evidence.records}
    for order_id in sorted(made.keys() | case.history.refunds.keys()):
        refund = case.history.refunds.get(order_id)
        reported = None if refund is None else [*(refund.codes or [""]), recorded.get(order_id, "")]
        for rule, detail in audit.check_refund(reported, made.get(order_id, "")):
            yield Violation(Rule(rule), order_id, detail)


def _records_agree(case: _Case) -> Iterator[Violation]:
    records = {record.order_id: record for record in case.evidence.records}
    for key, end in case.ends.items():
        order_id = case.order_ids.get(key, "")
        record = records.pop(order_id, None)
        if record is None:
            yield Violation(Rule.NOT_RECORDED, order_id or key)
            continue
        purchase = case.history.purchases[key]
        verified = purchase.means is not PaymentMethod.EXPIRED_CARD
        expected = (
            "approved" if end.end == APPROVED else "rejected",
            purchase.amount_cents if verified else None,
            purchase.items if verified else None,
            record.confirmation_code if end.withholds_code else end.confirmation_code,
        )
        found = (record.state, record.amount_cents, record.items, record.confirmation_code)
        if found != expected:
            yield Violation(Rule.RECORDED_WRONGLY, order_id, f"{found} instead of {expected}")
    unknown = [record for order_id, record in records.items() if order_id not in case.keys]
    # An order record may have an id that no client knows. A client that gives up after an "unavailable" response never
    # learns the id, but the shop may still record the order as rejected.
    without_id = sum(
        purchase.means is PaymentMethod.EXPIRED_CARD and key not in case.order_ids
        for key, purchase in case.history.purchases.items()
    )
    rejections = [record for record in unknown if record.state == "rejected" and record.items is None]
    for record in unknown:
        if record not in rejections[:without_id]:
            yield Violation(Rule.UNKNOWN_RECORD, record.order_id)


def _larger_orders_come_first(case: _Case) -> Iterator[Violation]:
    """The queue must dispatch the largest waiting order first. Among orders of equal size, the oldest must go first.

    The check compares log indexes instead of timestamps, which works because a leader applies every committed entry
    before it dispatches orders. The leader does skip orders that an executor already holds, but those were dispatched
    at an earlier index.
    """
    given_ever = {order_id for hand_out in case.evidence.hand_outs for order_id in hand_out.order_ids}
    ranks = {
        record.order_id: (-case.copies(record.order_id), record.position, record.order_id)
        for record in case.evidence.records
        if record.order_id in given_ever & case.keys.keys()
    }
    coming = sorted(ranks.values(), key=lambda rank: rank[1], reverse=True)
    waiting: list[tuple[int, int, str]] = []
    given: set[str] = set()
    for hand_out in sorted(case.evidence.hand_outs, key=lambda hand_out: hand_out.applied):
        while coming and coming[-1][1] <= hand_out.applied:
            heapq.heappush(waiting, coming.pop())
        for order_id in hand_out.order_ids:
            given.add(order_id)
            while waiting and waiting[0][2] in given:
                heapq.heappop(waiting)
            if order_id in ranks and waiting and waiting[0] < ranks[order_id]:
                first = waiting[0][2]
                yield Violation(
                    Rule.OVERTAKEN, order_id, f"{case.copies(order_id)} books, and {first} has {case.copies(first)}"
                )


def _no_alarm_is_logged(case: _Case) -> Iterator[Violation]:
    for alarm in case.evidence.alarms:
        yield Violation(Rule.ALARM, alarm)
