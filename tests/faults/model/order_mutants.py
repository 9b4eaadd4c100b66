"""Mutants of an order's rules. Each names the guarantee that the checker must find broken."""

from collections.abc import Callable
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from bookstore.shop.rules.changes.change import Cause, Change, changed
from bookstore.shop.rules.changes.fulfilment import Pack, ReturnUnpaid, Ship
from bookstore.shop.rules.changes.money import KeepRest, RefundAll, ReportOnBill
from bookstore.shop.rules.orders.order_status import OrderProblem, findings
from bookstore.shop.rules.record.disputes import Disputed, DisputeStatus
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.faults.model import order_explorer as guarantees
from tests.faults.model.order_world import OrderRules

ChangeT = TypeVar("ChangeT", bound=Change)


class OrderMutant(NamedTuple):
    scenario: str
    guarantee: str
    rules: OrderRules


def on(kind: type[ChangeT], mistake: Callable[[ShopRecord, ChangeT, Cause], ShopRecord | None]) -> OrderRules:
    def rule(record: ShopRecord, change: Change, cause: Cause) -> ShopRecord | None:
        return mistake(record, change, cause) if isinstance(change, kind) else changed(record, change, cause)

    return OrderRules(changed=rule)


def without(problem: OrderProblem) -> OrderRules:
    return OrderRules(findings=lambda record: (it for it in findings(record) if it.problem is not problem))


def ships_a_withdrawn_order(record: ShopRecord, change: Change, cause: Cause) -> ShopRecord | None:
    after = changed(replace(record, withdrawals=()), change, cause)
    return after and replace(after, withdrawals=record.withdrawals)


def refunds_the_rest_only_once(record: ShopRecord, change: Change, cause: Cause) -> ShopRecord | None:
    return changed(record, change, replace(cause, format=13))


def as_in_format_14(record: ShopRecord, change: Change, cause: Cause) -> ShopRecord | None:
    return changed(record, change, replace(cause, format=14))


def ignores_a_chargeback(kind: type[Change]) -> OrderRules:
    """Without the leader's check, the released rule lets the order leave once its notice is released."""
    return OrderRules(changed=on(kind, as_in_format_14).changed, check=lambda *_: None)


def a_win_is_final(record: ShopRecord, change: ReportOnBill, cause: Cause) -> ShopRecord | None:
    is_ignored = isinstance(change.event, Disputed) and record.bill and record.bill.dispute_status is DisputeStatus.WON
    return replace(record, revised_index=0) if is_ignored else changed(record, change, cause)


ORDER_MUTANTS = {
    "a_win_is_final": OrderMutant("order-appeal", guarantees.PAID_FOR, on(ReportOnBill, a_win_is_final)),
    "ships_after_a_chargeback": OrderMutant("order-dispute", guarantees.PAID_FOR, ignores_a_chargeback(Ship)),
    "packs_after_a_chargeback": OrderMutant("order-chargeback", guarantees.PAID_FOR, ignores_a_chargeback(Pack)),
    "ships_a_withdrawn_order": OrderMutant("order-stripe", guarantees.IN_THE_TABLE, on(Ship, ships_a_withdrawn_order)),
    "cannot_keep_a_fee": OrderMutant("order-appeal", guarantees.NO_DEAD_END, on(KeepRest, lambda *_: None)),
    "has_no_unpaid_return": OrderMutant("order-counter", guarantees.NO_DEAD_END, on(ReturnUnpaid, lambda *_: None)),
    "refunds_the_rest_only_once": OrderMutant(
        "order-erased", guarantees.NO_DEAD_END, on(RefundAll, refunds_the_rest_only_once)
    ),
    "forgets_the_delivery": OrderMutant("order-stripe", guarantees.LISTED, without(OrderProblem.WITHDRAWAL_UNREFUNDED)),
    "forgets_an_erased_sale": OrderMutant("order-erased", guarantees.LISTED, without(OrderProblem.NO_ADDRESS)),
}
