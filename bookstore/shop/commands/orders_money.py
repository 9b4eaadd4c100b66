"""The actions of `bookstore orders` that concern money. Each exits with an error if it did not achieve its purpose."""

import argparse
import sys
from datetime import date
from functools import partial
from typing import Final

from bookstore.cli import confirmation
from bookstore.cli.nodes import Commands, error_text
from bookstore.cli.order_actions import add_change, add_wait, add_waive
from bookstore.shop.commands.orders_output import read_settings_or_warn, say, show_order
from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError
from bookstore.shop.owner_money import with_amounts
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.billing.lost_sales import NOT_RESTOCKED, is_restock_skipped
from bookstore.shop.rules.changes.money import KeepRest
from bookstore.shop.rules.orders.order_status import OrderProblem, has_problem
from bookstore.shop.rules.record.bill import OWED, RETURNED, Bill, BillState, RefundState
from bookstore.shop.rules.record.order_states import FulfilmentState, Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import bills, orders, pending, refunds
from bookstore.shop.sales.order_facts import due_cents, money, unshipped_leftovers
from utils.domain.money import format_cents
from utils.domain.order import PaymentMethod, Tender
from utils.domain.order_result import OrderState

TENDERS: Final = {tender.name.lower(): tender for tender in Tender}


def add_parsers(actions: Commands) -> None:
    _add_payment_parsers(actions)
    _add_refund_parsers(actions)
    add_waive(actions, _waive)
    for name in ("payment", "reverse", "settle", "paid", "cancel", "refund", "waive"):
        add_wait(actions.choices[name])


def _add_payment_parsers(actions: Commands) -> None:
    payment = add_change(actions, "payment", "record one payment, in addition to earlier ones", _payment)
    payment.add_argument("--amount", required=True, help="the amount of this payment, in the order's currency")
    payment.add_argument("--method", choices=TENDERS, help="how the money arrived (default: the order's method)")
    payment.add_argument(
        "--arrived",
        type=date.fromisoformat,
        metavar="YYYY-MM-DD",
        help="the day on which the money arrived (default: today)",
    )
    payment.add_argument("--key", default="", help="any new word, to record a second payment of the same amount")
    reverse = add_change(actions, "reverse", "correct a wrong entry by adding its opposite", _reverse)
    reverse.add_argument("entry", type=int, metavar="ENTRY", help="the entry's number, which `show` prints")
    settle = add_change(actions, "settle", "settle the difference between the money and the price", _settle)
    how = settle.add_mutually_exclusive_group(required=True)
    how.add_argument("--write-off", metavar="AMOUNT", help="do without the amount that is missing")
    how.add_argument("--keep", metavar="AMOUNT", help="keep what was paid too much, or is left of a cancelled order")
    how.add_argument("--repay", metavar="AMOUNT", help="owe the customer the amount that was paid too much")
    paid = add_change(actions, "paid", "set the total that an unpaid order has received", _paid)
    paid.add_argument("--amount", required=True, help="the total received so far, in the order's currency")


def _add_refund_parsers(actions: Commands) -> None:
    cancel = add_change(actions, "cancel", "cancel a pending or unpaid order, and free its copies", _cancel)
    cancel.add_argument("--returned", action="store_true", help="its books had left the shop, and have come back")
    refund = add_change(actions, "refund", "refund an approved order, in full or in part", _refund)
    refund.add_argument("--reason", required=True, help="private in a live shop; otherwise shown to the customer")
    refund.add_argument("--no-restock", action="store_true", help="do not return the copies of a paid order to stock")
    refund.add_argument("--amount", help="refund only this amount; what exceeds --book and --delivery is goodwill")
    refund.add_argument("--delivery", action="store_true", help="refund the delivery charge, alone or with --book")
    refund.add_argument(
        "--book", action="append", default=[], help="its title, ISBN, SKU or line (2 or line2); may be repeated"
    )
    refund.add_argument(
        "--copies", action="append", default=[], type=int, metavar="N", help="one for each --book (default: 1)"
    )
    refund.add_argument("--key", default="", help="any new word, to make the same partial refund again on purpose")
    refunded = add_change(actions, "refunded", "confirm that you have returned the owed money by hand", _refunded)
    refunded.add_argument("--method", choices=TENDERS, help="how you returned it (default: as most of it was paid)")
    add_change(
        actions, "release", "approve an order that a notice or a fraud review holds, so that it can be packed", _release
    )


def _paid(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    before = orders.get_order(shop, given.order_id)
    earlier_cents = bills.require_bill(before).received_cents
    number = before.number
    others = f"`orders payment {number} --amount AMOUNT` adds a payment, and {_how_to_reverse(number)}"
    try:
        record = bills.record_payment(shop, given.order_id, given.amount, operator=operator, wait_s=given.wait)
    except RefusedError as error:
        if before.order and before.order.instrument.method.is_hosted:
            raise
        sys.exit(f"{error_text(error)}. {others}")
    bill = bills.require_bill(record)
    if earlier_cents not in (0, bill.received_cents) and not bill.is_paid:
        print(f"This replaces the {money(record, earlier_cents)} recorded earlier: --amount is the total received.")
    if not bill.is_paid:
        sys.exit(_standing(record))
    print(_standing(record))


def _payment(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    before = orders.get_order(shop, given.order_id)
    tender = TENDERS.get(given.method)
    key = bills.payment_key(before, given.amount, tender, given.key)
    time_zone = read_settings_or_warn(shop).time_zone if given.arrived else ""
    record = bills.add_payment(
        shop,
        given.order_id,
        given.amount,
        key=key,
        operator=operator,
        tender=tender,
        wait_s=given.wait,
        arrived_on=given.arrived,
        time_zone=time_zone,
    )
    if bills.has_payment(before, key):
        print("This payment was recorded before, and is not recorded twice.")
        print("If the same amount has arrived again, add --key with a new word, such as --key second.")
    print(_standing(record))


def _reverse(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    record = bills.reverse_entry(shop, given.order_id, given.entry, operator=operator, wait_s=given.wait)
    entry = entries_of(record)[given.entry - 1]
    print(f"Entry {given.entry}, the {entry.kind} of {money(record, abs(entry.amount_cents))}, is reversed.")
    print(_standing(record))


def _settle(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    record = orders.get_order(shop, given.order_id)
    cents = bills.amount_in_currency_of(record, given.write_off or given.keep or given.repay or "")
    if given.keep and has_problem(record, OrderProblem.MONEY_LEFT):
        record = shop.change(given.order_id, KeepRest(cents), operator=operator)
    elif not (difference := bills.require_bill(record).difference_cents):
        print("No difference is left to settle.")
    elif difference != (-cents if given.write_off else cents):
        sys.exit(f"That is not the difference, so nothing was changed. {_standing(record)}")
    else:
        record = bills.settle_difference(
            shop, given.order_id, difference, operator=operator, repay=bool(given.repay), wait_s=given.wait
        )
    print(_standing(record))


def _standing(record: ShopRecord) -> str:
    """Says where the order's money stands, and which commands come next."""
    bill = bills.require_bill(record)
    if bill.closing:
        return _standing_when_cancelled(record, bill)
    if due_cents(record) or bill.difference_cents:
        return _standing_with_difference(record, bill)
    paid = f"Order {record.number} is paid: {money(record, bill.received_cents)} received."
    if bill.owed_cents:
        return f"{paid} {_how_to_repay(record, bill.owed_cents)}"
    return f"{paid} It has refunds: `orders show` lists them." if bill.refunds else paid


def _standing_when_cancelled(record: ShopRecord, bill: Bill) -> str:
    advice = "Nothing is owed to the customer."
    left_cents = bill.received_cents - bill.refunded_cents
    if left_cents > 0:
        advice = f"{_how_to_repay(record, left_cents)} If you mistyped, {_how_to_reverse(record.number)}"
    received = money(record, bill.received_cents)
    return f"Order {record.number} was cancelled, and stays cancelled. It has received {received}. {advice}"


def _standing_with_difference(record: ShopRecord, bill: Bill) -> str:
    number = record.number
    received = money(record, bill.received_cents)
    difference = money(record, abs(bill.difference_cents))
    exact = format_cents(abs(bill.difference_cents), record.currency)
    state = "paid" if bill.is_paid else "still unpaid"
    start = f"Order {number} is {state}. {received} is recorded, but the bill is {money(record, bill.price_cents)}"
    if not due_cents(record):
        return (
            f"{start}: that is {difference} too much. Run `orders settle {number}` with `--repay {exact}` or "
            f"`--keep {exact}`. If you mistyped, {_how_to_reverse(number)}"
        )
    text = (
        f"{start}: {difference} is missing. When it arrives, run `orders payment {number} --amount {exact}`. "
        f"To do without it, run `orders settle {number} --write-off {exact}`."
    )
    if record.allows(Transition.RETURN_UNPAID):
        text += f" If the books come back, run `orders cancel {number} --returned`."
    return text


def _how_to_reverse(number: str) -> str:
    return f"`orders reverse {number} ENTRY` reverses an entry that `orders show {number}` lists."


def _cancel(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    cancel = bills.return_unpaid if given.returned else bills.cancel_order
    try:
        record = cancel(shop, given.order_id, operator=operator, wait_s=given.wait)
    except RefusedError as error:
        if not (record := orders.get_order(shop, given.order_id)).allows(Transition.RETURN_UNPAID):
            raise
        sys.exit(f"{error_text(error)}. {_standing(record)}")
    if record.bill is not None:
        _report(record, given.wait)
    elif record.state is OrderState.PENDING:
        sys.exit(_not_complete("cancellation", given.wait))
    else:
        print(f"Order {record.number} is cancelled. Nothing was charged. {pending.NO_EMAIL}")


def _waive(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    waive = partial(pending.waive, shop, given.order_id, given.participant, operator=operator, wait_s=given.wait)
    record = confirmation.confirmed(given, lambda confirm: waive(confirm=confirm))
    if record.state is OrderState.PENDING:
        sys.exit(f"Order {record.number} is still pending after {given.wait:g} s: see `orders show {record.number}`.")
    print(f"Order {record.number} is approved, and no longer waits for {given.participant}.")


def _refund(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    if given.book or given.copies or given.delivery or given.amount is not None:
        _refund_part(shop, given, operator)
        return
    if given.key:
        sys.exit("--key is for partial refunds: add --amount, --book or --delivery. Nothing was refunded.")
    record = refunds.refund_order(
        shop, given.order_id, operator=operator, reason=given.reason, restock=not given.no_restock, wait_s=given.wait
    )
    show_order(record, read_settings_or_warn(shop).time_zone)
    if record.bill is not None:
        _report(record, given.wait)
    elif not (record.refund and record.refund.refund_code):
        sys.exit(_not_complete("refund", given.wait))


def _refund_part(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    books = given.book or [""] * bool(given.copies)
    if given.copies and len(given.copies) != len(books):
        sys.exit("Give one --copies for each --book, or none for one copy of each. Nothing was refunded.")
    part = refunds.refund_part(
        shop,
        given.order_id,
        operator=operator,
        reason=given.reason,
        copies=list(zip(books, given.copies or [1] * len(books), strict=True)),
        amount=given.amount,
        restock=not given.no_restock,
        key=given.key,
        delivery=given.delivery,
        wait_s=given.wait,
    )
    show_order(part.record, read_settings_or_warn(shop).time_zone)
    if part.is_repeat:
        print("This refund was requested before, and is not made twice.")
        print("To refund the same again on purpose, add --key with a new word, such as --key second.")
    if leftovers := unshipped_leftovers(part.record):
        print(f"Note: {leftovers}.")
    _report(part.record, given.wait, part.refund_id)


def _report(record: ShopRecord, wait_s: float, refund_id: str = "") -> None:
    """Says what has become of a cancellation, and of the refund with this id or else of all refunds."""
    bill = bills.require_bill(record)
    requested = [refund for refund in bill.refunds if refund_id in ("", refund.refund_id)]
    states = {refund.state for refund in requested}
    if bill.closing:
        if not bill.restocked:
            sys.exit(_not_complete("cancellation", wait_s))
        money_note = "" if bill.received_cents else " Nothing was paid, so nothing is refunded."
        if is_restock_skipped(bill):
            print(f"Order {record.number} is cancelled.{money_note} {NOT_RESTOCKED}")
        else:
            print(f"Order {record.number} is cancelled, and its copies are back in stock.{money_note}")
    if RefundState.REQUESTED in states or any(refund.awaits_restock for refund in requested):
        sys.exit(_not_complete("refund", wait_s))
    if bill.is_disputed and not bill.owed_cents and states.intersection(OWED):
        sys.exit("No money was refunded, because the payment is disputed. Do not return it in another way.")
    if bill.owed_cents and states.intersection(OWED):
        advice = _how_to_repay(record, bill.owed_cents)
        if record.order and record.order.instrument.method is PaymentMethod.STRIPE:
            sys.exit(f"Stripe has not confirmed the refund: look at the payment in its dashboard first. {advice}")
        print(advice)
    elif RefundState.PENDING in states:
        sys.exit("The refund is pending at Stripe. The shop keeps checking it: do not refund the money in another way.")
    elif returned_cents := sum(refund.amount_cents for refund in requested if refund.state in RETURNED):
        print(f"{money(record, returned_cents)} is refunded.")


def _not_complete(what: str, wait_s: float) -> str:
    return f"The {what} is not complete after {wait_s:g} s. It continues in the background."


def _how_to_repay(record: ShopRecord, owed_cents: int) -> str:
    command = f"orders refunded {record.number}"
    return f"A refund of {money(record, owed_cents)} is owed: return the money yourself, then run `{command}`."


def _refunded(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    record = orders.get_order(shop, given.order_id)
    before = bills.require_bill(record)
    number = record.number
    bill = before
    if before.unreturned_cents:
        owed = [refund.refund_id for refund in before.refunds if refund.state in OWED]
        tender = TENDERS.get(given.method)
        bill = bills.require_bill(bills.confirm_refunds(shop, given.order_id, owed, operator=operator, tender=tender))
        returned = money(record, bill.refunded_cents - before.refunded_cents)
        print(f"Order {number}: recorded that you returned {returned}.")
    if bill.state is BillState.REFUND_OWED or any(refund.state is RefundState.REQUESTED for refund in bill.refunds):
        sys.exit(f"Order {number} has a refund that is not confirmed yet: see `orders show {number}`, and try again.")
    if not before.unreturned_cents:
        print(f"Order {number} has no owed refund. Refunded so far: {money(record, bill.refunded_cents)}.")


def _release(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    record = orders.get_order(shop, given.order_id)
    notices = bills.require_bill(record).open_notices
    number = record.number
    if not notices:
        print(f"No notice holds order {number}.")
        return
    record = bills.release_notices(shop, given.order_id, [notice.key for notice in notices], operator=operator)
    for notice in notices:
        say(f"Released: {with_amounts(notice.text)}")
    if bills.require_bill(record).open_notices:
        sys.exit(f"A new notice holds order {number}: see `orders show {number}`.")
    if orders.get_order(shop, given.order_id).fulfilment is FulfilmentState.TO_PACK:
        print(f"Order {number} can be packed.")
