"""One order of two copies, what has really happened to its books and money, and what everybody can do next.

The record changes only through the real rules. The owner's remedies are offered only while they are true.
The model assumes:

- States that differ only in reversed entries or released notices are the same.
- An unpaid order is returned as a whole. The owner records any copy that the customer keeps as lost.
- A mistaken mark as shipped stays on an order that has been refunded or erased since.
- If a bank charges back money that was already refunded, the order ends with a balance that the customer owes.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.ledger_state import LedgerState
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bill_steps import StepKind, next_step
from bookstore.shop.rules.billing.bookings import Payment, Reversal, Settlement
from bookstore.shop.rules.changes.change import Cause, Change, changed
from bookstore.shop.rules.changes.customer import CloseWithdrawals, GiveUp, Withdraw
from bookstore.shop.rules.changes.fulfilment import Pack, ReturnUnpaid, Ship, Unpack, Unship
from bookstore.shop.rules.changes.money import EditBill, KeepRest, RecordBooking, RefundAll, ReportOnBill
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.orders.order_status import FoundProblem, findings
from bookstore.shop.rules.record.bill import OWED, Bill, RefundState
from bookstore.shop.rules.record.disputes import Case, Details, Disputed, DisputeState, DisputeStatus
from bookstore.shop.rules.record.entries import EntryKind, standing
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import queue_commands
from tests.support.order_queue.in_memory import NO_BOUNDS
from utils.domain.order import (
    BillTerms,
    PaymentInstrument,
    PaymentMethod,
    PricedItem,
    QueuedOrder,
    Reason,
    Tender,
)
from utils.domain.order_result import OrderResult, OrderState

BOOK, COPIES, PRICE, DELIVERY = "Emma", 2, 1_000, 300
TOTAL = COPIES * PRICE + DELIVERY
# The key of a payment that never arrived.
MISTAKE = "mistake"

# What a scenario can add to paying, handing over, cancelling and refunding everything.
# The customer pays too little at first, or too much. The owner may write off or keep the difference.
SHORT, SURPLUS = "short", "surplus"
# The customer withdraws, cancels, or brings back one copy or both. The owner may then refund single copies.
WITHDRAWAL, GIVING_UP, RETURNS = "withdrawal", "giving up", "returns"
# The owner refunds all money and no copies, and may reverse that.
GOODWILL = "goodwill"
# The owner makes one mistake: a payment that never arrived, a shipment or a repayment that did not happen.
FALSE_PAYMENT, FALSE_SHIPMENT, FALSE_REPAYMENT = "false payment", "false shipment", "false repayment"
# The bank returns a refund that had succeeded.
FAILURE = "failure"
NOTICE, REVIEW, DISPUTE, ERASURE = "notice", "review", "dispute", "erasure"
# The bank disputes only the price of one copy.
PART = "part"
# A decided dispute goes to appeal, and is decided again.
APPEAL = "appeal"
# The owner cancels all copies for less than was paid. To refund the rest would then be a false entry.
FEE = "fee"

_D = DisputeStatus
_CASES = {_D.INQUIRY: Case.INQUIRY, _D.CLOSED: Case.INQUIRY, _D.RESOLVED: Case.PREVENTION, _D.BLOCKED: Case.PREVENTION}
_CAUSE = Cause(index=9, at_ms=1, operator="owner", format=log_format.VERSION)


@dataclass(frozen=True)
class OrderScenario:
    name: str
    method: PaymentMethod
    features: tuple[str, ...] = ()
    # The customer may collect the order. It can still be posted instead.
    is_collection: bool = False
    # Set for a counter sale.
    tender: Tender | None = None


@dataclass(frozen=True)
class OrderRules:
    """A mutant replaces one of these."""

    changed: Callable[[ShopRecord, Change, Cause], ShopRecord | None] = changed
    findings: Callable[[ShopRecord], Iterable[FoundProblem]] = findings
    check: Callable[[Change, ShopRecord], None] = lambda change, record: change.check(record)


class Truth(msgspec.Struct, frozen=True):
    """What has happened outside the shop's records."""

    paid: int = 0
    refunded: int = 0
    # The part of the refunds that the owner has made.
    by_hand: int = 0
    # The copies that the customer has, and whether any have ever left the shop.
    out: int = 0
    has_left: bool = False
    # The copies that the database has put back on sale, less those that the owner has recorded as lost.
    restocked: int = 0
    lost: int = 0
    dispute: DisputeStatus | None = None
    disputed: int = 0
    # The refunds that the owner has confirmed without making them.
    unmade: tuple[str, ...] = ()
    # The features that can happen only once, and have happened.
    used: frozenset[str] = frozenset()

    @property
    def taken(self) -> int:
        """What the bank has taken, for now or for good."""
        if self.dispute is DisputeStatus.RESOLVED:
            # Stripe returns only what it has not refunded.
            return min(self.disputed, self.paid - self.refunded + self.by_hand)
        return self.disputed if self.dispute and self.dispute.takes_money else 0

    @property
    def charged_back(self) -> int:
        return 0 if self.dispute is DisputeStatus.OPEN else self.taken


class State(NamedTuple):
    record: ShopRecord
    truth: Truth

    @property
    def key(self) -> Hashable:
        """Leaves out what only tells the order's history, such as released notices and reversed entries."""
        record, bill = self.record, self.record.bill
        entries = sorted((it.kind, it.amount_cents, it.reference) for it in standing(record.entries).values())
        bill = bill and replace(bill, notices=tuple(replace(it, text="") for it in bill.open_notices))
        sent = record.sent if record.is_sent else None
        facts = replace(record, bill=bill, sent=sent, entries=(), revised_index=0)
        return msgspec.msgpack.encode((facts, entries)), self.truth


class Move(NamedTuple):
    text: str
    # The record after each of the move's changes.
    records: tuple[ShopRecord, ...]
    truth: Truth
    # True if the owner can count on the move: it is a true entry, an executor's step, or the bank's decision.
    is_remedy: bool


class _Offer(NamedTuple):
    text: str
    change: Change | None
    truth: Truth
    is_remedy: bool = False


class OrderWorld:
    def __init__(self, scenario: OrderScenario, rules: OrderRules) -> None:
        self._scenario, self._rules = scenario, rules
        self._ledger = LedgerState(is_open=True)
        method, tender = scenario.method, scenario.tender
        self._is_simulated = method is PaymentMethod.CARD
        self._order = QueuedOrder(
            "0" * 32,
            (PricedItem(BOOK, COPIES, PRICE),),
            DELIVERY,
            TOTAL,
            PaymentInstrument(method, "", ""),
            terms=None if self._is_simulated else BillTerms(tender=tender),
            review_reasons=(Reason("fraud_suspected", "A risk."),) if REVIEW in scenario.features else (),
        )

    def initial(self) -> State:
        return State(self._queued(), Truth())

    def moves(self, state: State) -> Iterator[Move]:
        record, truth = state
        if record.state is OrderState.PENDING:
            yield from self._outcomes()
        elif record.state is OrderState.APPROVED:
            if self._is_simulated:
                yield Move("the shop goes live", (replace(record, is_test=True),), truth, is_remedy=False)
            bill = record.bill or Bill()
            sources = (self._executors, self._customer, self._bank, self._parcel, self._payments, self._refunds)
            for offer in (
                offer
                for source in (*sources, self._repayments, self._problems)
                for offer in source(record, bill, truth)
            ):
                if move := self._made(record, offer):
                    yield move

    def _queued(self, *then: commands.Command) -> ShopRecord:
        machine, delivery = ShopMachine(), b"" if self._scenario.tender else b"an address"
        machine.ledger.is_open = True
        enqueue = queue_commands.Enqueue(self._order, bytes(32), NO_BOUNDS, delivery=delivery)
        for index, command in enumerate((enqueue, *then), 1):
            machine.apply(index, log_format.encode(command))
        record = machine.record(self._order.order_id)
        assert record is not None
        return record

    def _outcomes(self) -> Iterator[Move]:
        approval, rejection = (
            queue_commands.CompleteOrders((OrderResult(self._order.order_id, 1, approved),))
            for approved in (True, False)
        )
        yield Move("the order is rejected", (self._queued(rejection),), Truth(restocked=COPIES), is_remedy=False)
        truth, approved = Truth(paid=TOTAL * self._is_simulated), (self._queued(approval),)
        if self._scenario.tender:
            truth = Truth(paid=TOTAL, out=COPIES, has_left=True)
            if FALSE_PAYMENT in self._scenario.features:
                declined = replace(truth, paid=0, used=frozenset({MISTAKE}))
                yield Move("the sale is entered, but its card is declined", approved, declined, is_remedy=False)
        yield Move("the order is approved", approved, truth, is_remedy=True)
        if self._is_simulated:
            live = self._queued(commands.SetLive(live=True), approval)
            yield Move("the shop goes live, and the order is approved", (live,), truth, is_remedy=False)

    def _made(self, record: ShopRecord, offer: _Offer) -> Move | None:
        """Returns None if the rules refuse the change, or if it has no effect."""
        if offer.change is None:
            return Move(offer.text, (), offer.truth, offer.is_remedy)
        records: list[ShopRecord] = []
        change, truth = offer.change, offer.truth
        while after := self._changed(record, change):
            records.append(record := after)
            # bill_world.py explores the races of these steps, so here they follow immediately.
            if (step := self._prompt_step(record, truth)) is None:
                break
            change, truth = step
        return Move(offer.text, tuple(records), truth, offer.is_remedy) if records else None

    def _changed(self, record: ShopRecord, change: Change) -> ShopRecord | None:
        try:
            self._rules.check(change, record)
            after = self._rules.changed(record, change, _CAUSE)
        except ChangeRefusedError:
            return None
        if after is None:
            return None
        posting = replace(change.posting(record, after, _CAUSE), format=_CAUSE.format)
        return self._ledger.with_entries(record, after, posting, _CAUSE.operator)

    def _prompt_step(self, record: ShopRecord, truth: Truth) -> tuple[Change, Truth] | None:
        if record.bill is None or (step := next_step(record.bill)) is None or not step.refund_id:
            return None
        refund = next(it for it in record.bill.refunds if it.refund_id == step.refund_id)
        if step.kind is StepKind.RESTOCK:
            restocked = truth.restocked + refund.copies[BOOK]
            return ReportOnBill(events.Restocked(refund.refund_id)), replace(truth, restocked=restocked)
        report = events.RefundReported(RefundState.OWED, refund.refund_id, amount_cents=refund.amount_cents)
        if truth.dispute and truth.dispute.takes_money:
            report = replace(report, obstacle=events.Obstacle.DISPUTE)
        elif self._scenario.method.is_hosted:
            report = replace(report, state=RefundState.SUCCEEDED, provider_id=f"re_{refund.refund_id}")
            truth = replace(truth, refunded=truth.refunded + refund.amount_cents)
        return ReportOnBill(report), truth

    def _once(self, feature: str, truth: Truth, budget: str = "") -> Truth | None:
        """Returns the truth after the feature has happened, or None if it cannot happen."""
        if feature not in self._scenario.features or (budget or feature) in truth.used:
            return None
        return replace(truth, used=truth.used | {budget or feature})

    def _executors(self, record: ShopRecord, bill: Bill, truth: Truth) -> Iterator[_Offer]:
        match step.kind if record.bill and (step := next_step(bill)) else None:
            case StepKind.OPEN:
                yield _Offer("the page opens", ReportOnBill(events.Opened("cs_1", "https://pay")), truth, True)
                yield _Offer("no page opens", ReportOnBill(events.NotOpened("An outage.")), truth)
            case StepKind.READ | StepKind.CLOSE:
                yield _Offer("the page expires", ReportOnBill(events.Expired(bill.session_id)), truth, True)
            case StepKind.RESTOCK:
                after = replace(truth, restocked=truth.restocked + COPIES)
                yield _Offer("the copies are restocked", ReportOnBill(events.Restocked()), after, True)

    def _customer(self, record: ShopRecord, bill: Bill, truth: Truth) -> Iterator[_Offer]:
        amounts = [(TOTAL - truth.paid, truth)] if truth.paid < TOTAL and record.bill else []
        for feature, cents in ((SHORT, PRICE), (SURPLUS, TOTAL + DELIVERY)):
            if not truth.paid and (used := self._once(feature, truth)):
                amounts.append((cents, used))
        for cents, before in amounts:
            text, after = f"the customer pays {cents}", replace(before, paid=truth.paid + cents)
            if not self._scenario.method.is_hosted:
                yield _Offer(text, RecordBooking(Payment(f"after {truth.paid}", cents)), after)
            elif bill.collecting:
                yield _Offer(text, ReportOnBill(events.Received(cents, bill.session_id, "pi_1")), after)
        if used := self._once(WITHDRAWAL, truth):
            yield _Offer("the customer withdraws", Withdraw(is_verified=True, key="0" * 32, statement=b"I do."), used)
        if GIVING_UP in self._scenario.features and record.can_be_cancelled:
            yield _Offer("the customer cancels", GiveUp(any_method=True), truth)
        # Copies that the owner has refunded or given up are the customer's to keep.
        left = min(truth.out - truth.lost, sum(item.quantity for item in record.items_left))
        if record.payment.is_standing and (used := self._once(RETURNS, truth)):
            for count in range(1, left + 1):
                yield _Offer(f"{count} of the copies come back", None, replace(used, out=truth.out - count))

    def _bank(self, _record: ShopRecord, bill: Bill, truth: Truth) -> Iterator[_Offer]:
        for refund in bill.refunds:
            if refund.provider_id and refund.state is RefundState.SUCCEEDED and (used := self._once(FAILURE, truth)):
                failure = events.RefundReported(RefundState.FAILED, refund.refund_id, refund.provider_id)
                after = replace(used, refunded=truth.refunded - refund.amount_cents)
                yield _Offer("the refund fails", ReportOnBill(failure), after)
        kept = truth.paid - truth.refunded
        if DISPUTE not in self._scenario.features or not (kept or truth.dispute):
            return
        if APPEAL in truth.used or (truth.dispute in (_D.WON, _D.LOST) and APPEAL in self._scenario.features):
            yield from self._appeal(truth)
            return
        for status in (it for it in _D if truth.dispute is None or it.follows(truth.dispute)):
            cents = truth.disputed or (min(kept, PRICE) if PART in self._scenario.features else kept)
            report = ReportOnBill(Disputed("du_1", status.state, cents, _CASES.get(status, Case.CHARGEBACK)))
            is_due = truth.dispute is not None and truth.dispute.state is DisputeState.OPEN
            yield _Offer(
                f"Stripe reports: {status.label}", report, replace(truth, dispute=status, disputed=cents), is_due
            )

    def _appeal(self, truth: Truth) -> Iterator[_Offer]:
        """The customer keeps the money of a lost dispute during its appeal. The shop may hear only of the decision."""
        report = Disputed(
            "du_1", DisputeState.OPEN, truth.disputed, Case.CHARGEBACK, details=Details(1, is_appeal=True)
        )
        if used := self._once(APPEAL, truth):
            status = _D.LOST if truth.dispute is _D.LOST else _D.OPEN
            yield _Offer("Stripe reports an appeal", ReportOnBill(report), replace(used, dispute=status))
        for status in (_D.WON, _D.LOST) if "decided" not in truth.used else ():
            decision = ReportOnBill(replace(report, state=status.state, details=Details(2)))
            after = replace(truth, dispute=status, used=truth.used | {APPEAL, "decided"})
            yield _Offer(f"Stripe reports: appeal {status}", decision, after, APPEAL in truth.used)

    def _parcel(self, record: ShopRecord, _bill: Bill, truth: Truth) -> Iterator[_Offer]:
        is_collection = self._scenario.is_collection
        if is_collection:
            yield _Offer("the owner marks it as ready", Pack("list"), truth, True)
            yield _Offer("the owner marks it as not ready", Unpack(), truth, True)
        if not truth.has_left:
            gone = replace(truth, out=sum(item.quantity for item in record.items_left), has_left=True)
            for is_collected in {False, is_collection}:
                ship, verb = Ship("list", is_collected=is_collected), "hands it over" if is_collected else "ships it"
                yield _Offer(f"the owner {verb}", ship, gone, True)
                if used := self._once(FALSE_SHIPMENT, truth):
                    yield _Offer(f"the owner {verb}, but only on paper", ship, used)
            yield _Offer("the owner marks it as not shipped", Unship(), truth, True)
        # The mark of an erased order cannot be undone, even if its books never left.
        if truth.out < COPIES and (truth.has_left or record.is_erased):
            text = f"the owner records the return, and {truth.out} as lost"
            yield _Offer(text, ReturnUnpaid(), replace(truth, lost=truth.out), True)

    def _payments(self, record: ShopRecord, bill: Bill, truth: Truth) -> Iterator[_Offer]:
        if record.bill is None:
            return
        if not truth.out:
            yield _Offer("the owner cancels", EditBill(events.Cancel()), truth, True)
        if bill.difference_cents < 0 and (used := self._once(FALSE_PAYMENT, truth, MISTAKE)):
            yield _Offer(
                "the owner records a payment that never arrived",
                RecordBooking(Payment(MISTAKE, -bill.difference_cents)),
                used,
            )
        if bill.received_cents > truth.paid:
            payments = {n: it for n, it in standing(record.entries).items() if it.kind is EntryKind.PAYMENT}
            false = next((number for number, it in payments.items() if it.reference == MISTAKE), min(payments))
            yield _Offer("the owner reverses the false payment", RecordBooking(Reversal(false)), truth, True)
        elif bill.difference_cents > 0:
            for repay, verb in ((True, "repays"), (False, "keeps")):
                yield _Offer(
                    f"the owner {verb} the surplus",
                    RecordBooking(Settlement(bill.difference_cents, repay)),
                    truth,
                    True,
                )
        # Only the price of books that the customer has, or is still to get, can be written off.
        elif bill.difference_cents < 0 and (truth.out == COPIES or (truth.paid and not truth.has_left)):
            yield _Offer("the owner writes off the rest", RecordBooking(Settlement(bill.difference_cents)), truth, True)

    def _refunds(self, record: ShopRecord, bill: Bill, truth: Truth) -> Iterator[_Offer]:
        if record.bill is None:
            after = replace(truth, refunded=TOTAL, restocked=COPIES - truth.out)
            yield _Offer("the owner refunds it", RefundAll("A reason.", restock=not truth.out), after, True)
            return
        left, here = COPIES - bill.refunded_copies(BOOK), COPIES - truth.out - truth.restocked
        if here == left > 0 and (used := self._once(FEE, truth)):
            refund = events.Refund(FEE, restock=True, copies={BOOK: left}, amount_cents=PRICE)
            yield _Offer("the owner cancels the order for a fee", EditBill(refund), used)
        if FEE in truth.used:
            yield _Offer("the owner keeps the rest", KeepRest(bill.rest_cents), truth, True)
        elif bill.is_paid and here in (0, left):
            yield _Offer("the owner refunds the rest", RefundAll("A reason.", restock=here > 0), truth, True)
        if here == left > 0 and truth.charged_back >= truth.paid - truth.refunded > 0:
            refund = events.Refund("charged back", restock=True, copies={BOOK: left}, amount_cents=0)
            yield _Offer("the owner cancels the charged-back order", EditBill(refund), truth, True)
        if PART in self._scenario.features and here == COPIES and truth.taken:
            refund = events.Refund(PART, restock=True, copies={BOOK: 1})
            yield _Offer("the owner refunds the disputed copy", EditBill(refund), truth)
        if here and RETURNS in truth.used:
            cents = min(here * PRICE, bill.refundable_cents)
            refund = events.Refund("copies", restock=True, copies={BOOK: here}, amount_cents=cents)
            yield _Offer("the owner refunds the copies that came back", EditBill(refund), truth, True)
        if used := self._once(GOODWILL, truth):
            refund = events.Refund(GOODWILL, amount_cents=bill.refundable_cents)
            yield _Offer("the owner refunds only the money", EditBill(refund), used)

    def _repayments(self, record: ShopRecord, bill: Bill, truth: Truth) -> Iterator[_Offer]:
        if record.bill is None:
            return
        if bill.owed_cents:
            owed = tuple(it.refund_id for it in bill.refunds if it.state in OWED)
            repaid = EditBill(events.Repaid(owed))
            if bill.owed_cents <= truth.paid - truth.refunded:
                after = replace(
                    truth, refunded=truth.refunded + bill.owed_cents, by_hand=truth.by_hand + bill.owed_cents
                )
                yield _Offer("the owner returns the money", repaid, after, True)
            if used := self._once(FALSE_REPAYMENT, truth, MISTAKE):
                yield _Offer("the owner confirms a refund that was not made", repaid, replace(used, unmade=owed))
        for number, entry in standing(record.entries).items():
            if entry.kind is EntryKind.REFUND and entry.reference in truth.unmade:
                after = replace(truth, unmade=tuple(it for it in truth.unmade if it != entry.reference))
                yield _Offer("the owner reverses the false refund", RecordBooking(Reversal(number)), after, True)
            elif entry.kind is EntryKind.CANCELLATION and GOODWILL in truth.used:
                yield _Offer("the owner reverses the cancellation", RecordBooking(Reversal(number)), truth)

    def _problems(self, record: ShopRecord, bill: Bill, truth: Truth) -> Iterator[_Offer]:
        if record.payment.is_standing and (used := self._once(NOTICE, truth)):
            yield _Offer("the bill gets a notice", ReportOnBill(events.Noticed("odd", "Something is odd.")), used)
        if keys := tuple(notice.key for notice in bill.open_notices):
            yield _Offer("the owner releases the notices", EditBill(events.Release(keys)), truth, True)
        if record.withdrawals:
            yield _Offer("the owner marks the withdrawal as dealt with", CloseWithdrawals(1), truth, True)
        if used := self._once(ERASURE, truth):
            yield _Offer("the customer's data is erased", Erase(), used)
