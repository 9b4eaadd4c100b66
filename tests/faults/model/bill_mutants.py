"""Mutants of the bill rules. Each is a plausible mistake, and names the guarantee that the checker must find broken."""

from collections.abc import Callable
from typing import NamedTuple, Protocol, TypeVar

from msgspec import UNSET
from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events as events, bill_rules
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind, next_step
from bookstore.shop.rules.record.bill import Bill, Closing, RefundState
from bookstore.shop.rules.record.disputes import DisputeState
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.faults.model import bill_explorer as guarantees
from tests.faults.model.bill_world import BillRules
from utils.domain.order import QueuedOrder

EventT = TypeVar("EventT", bound=events.BillEvent)


class RealRule(Protocol):
    def __call__(self, bill: Bill, event: events.BillEvent = ...) -> Bill: ...


class BillMutant(NamedTuple):
    scenario: str
    guarantee: str
    rules: BillRules


def on(kind: type[EventT], mistake: Callable[[Bill, EventT, RealRule], Bill]) -> BillRules:
    """Replaces the rule for one kind of event. `mistake` gets the bill, the event and the real rule."""

    def apply(order: QueuedOrder, bill: Bill, event: events.BillEvent, at_ms: int) -> Bill:
        def real(bill: Bill, event: events.BillEvent = event) -> Bill:
            return bill_rules.apply(order, bill, event, at_ms)

        return mistake(bill, event, real) if isinstance(event, kind) else real(bill)

    return BillRules(apply=apply)


def keeps_the_latest_page(bill: Bill, event: events.Opened, real: RealRule) -> Bill:
    return replace(bill, session_id=event.session_id) if bill.collecting else real(bill)


def trusts_any_expiry(bill: Bill, _: events.Expired, real: RealRule) -> Bill:
    return real(bill, events.Expired(bill.session_id))


def trusts_a_late_not_opened(bill: Bill, _: events.NotOpened, real: RealRule) -> Bill:
    return real(bill) if bill.is_paid else replace(bill, collecting=False, closing=Closing.NOT_OPENED)


def takes_any_amount(bill: Bill, event: events.Received, real: RealRule) -> Bill:
    return real(bill, replace(event, amount_cents=bill.amount_cents))


def keeps_late_money(bill: Bill, _: events.Received, real: RealRule) -> Bill:
    return replace(real(bill), refunds=bill.refunds)


def revives_a_closed_bill(bill: Bill, _: events.Received, real: RealRule) -> Bill:
    return real(replace(bill, closing=None, collecting=True) if bill.closing and not bill.received_cents else bill)


def keeps_collecting(bill: Bill, _: events.CustomerCancel, real: RealRule) -> Bill:
    return replace(real(bill), collecting=bill.collecting)


def forgets_refunded_copies(bill: Bill, _: events.Refund, real: RealRule) -> Bill:
    after = real(replace(bill, refunds=tuple(replace(refund, copies={}) for refund in bill.refunds)))
    return replace(after, refunds=bill.refunds + after.refunds[len(bill.refunds) :])


def ignores_a_late_failure(bill: Bill, event: events.RefundReported, real: RealRule) -> Bill:
    return bill if event.state is RefundState.FAILED and bill.refunded_cents else real(bill)


def trusts_the_latest_report(bill: Bill, event: events.RefundReported, real: RealRule) -> Bill:
    refunds = (
        replace(it, state=RefundState.REQUESTED) if it.refund_id == event.refund_id else it for it in bill.refunds
    )
    return real(replace(bill, refunds=tuple(refunds)))


def ignores_the_dashboard(bill: Bill, event: events.RefundReported, real: RealRule) -> Bill:
    return real(bill) if event.refund_id else bill


def waits_for_the_disputes_event(bill: Bill, event: events.RefundReported, real: RealRule) -> Bill:
    return real(bill, replace(event, obstacle=UNSET))


def ignores_a_win(bill: Bill, event: events.Disputed, real: RealRule) -> Bill:
    return bill if event.state is DisputeState.WON else real(bill)


def restocks_before_closing(bill: Bill) -> BillStep | None:
    return BillStep(StepKind.RESTOCK) if bill.closing and not bill.restocked else next_step(bill)


def never_reads_a_pending_refund(bill: Bill) -> BillStep | None:
    return None if (step := next_step(bill)) and step.kind is StepKind.READ_REFUND else step


def ships_a_due_bill(record: ShopRecord) -> bool:
    assert record.bill is not None
    return not record.bill.closing and not record.bill.refunds


def ships_a_refunded_order(record: ShopRecord) -> bool:
    assert record.bill is not None
    return record.bill.is_paid and bool(record.items_left)


def _of_event(
    kind: type[EventT], mistake: Callable[[Bill, EventT, RealRule], Bill], scenario: str, guarantee: str
) -> tuple[str, str, str, BillRules]:
    return mistake.__name__, scenario, guarantee, on(kind, mistake)


BILL_MUTANTS = {
    name: BillMutant(f"bill-{scenario}", guarantee, rules)
    for name, scenario, guarantee, rules in (
        _of_event(events.Opened, keeps_the_latest_page, "pages", guarantees.CHARGED_ONCE),
        _of_event(events.Expired, trusts_any_expiry, "pages", guarantees.NOT_WHILE_PAYABLE),
        _of_event(events.NotOpened, trusts_a_late_not_opened, "pages", guarantees.NOT_WHILE_PAYABLE),
        _of_event(events.Received, takes_any_amount, "transfer", guarantees.SHIPPED_PAID),
        _of_event(events.Received, keeps_late_money, "pages", guarantees.NO_MONEY_KEPT),
        _of_event(events.Received, revives_a_closed_bill, "transfer", guarantees.SHIPPED_PAID),
        _of_event(events.CustomerCancel, keeps_collecting, "transfer", guarantees.NOT_REVIVED),
        _of_event(events.Refund, forgets_refunded_copies, "partial", guarantees.RETURNED_ONCE),
        _of_event(events.RefundReported, ignores_a_late_failure, "failing", guarantees.NO_MONEY_KEPT),
        _of_event(events.RefundReported, trusts_the_latest_report, "failing", guarantees.REFUNDS_COVERED),
        _of_event(events.RefundReported, ignores_the_dashboard, "dashboard", guarantees.LEDGERS_AGREE),
        _of_event(events.RefundReported, waits_for_the_disputes_event, "dispute", guarantees.NOT_REPAID_TWICE),
        _of_event(events.Disputed, ignores_a_win, "dispute", guarantees.NO_MONEY_KEPT),
        (
            "restocks_before_closing",
            "pages",
            guarantees.NOT_WHILE_PAYABLE,
            BillRules(next_step=restocks_before_closing),
        ),
        (
            "never_reads_a_pending_refund",
            "failing",
            guarantees.NO_DEAD_END,
            BillRules(next_step=never_reads_a_pending_refund),
        ),
        ("ships_a_due_bill", "pages", guarantees.SHIPPED_PAID, BillRules(is_to_be_sent=ships_a_due_bill)),
        (
            "ships_a_refunded_order",
            "dashboard",
            guarantees.SHIPPED_PAID,
            BillRules(is_to_be_sent=ships_a_refunded_order),
        ),
    )
}
