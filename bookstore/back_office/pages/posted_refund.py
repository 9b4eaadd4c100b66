"""Reads the form of orders/refund.html, and makes its refund. orders_changes.py has the route."""

from typing import NamedTuple

from flask import request

from bookstore.back_office import forms
from bookstore.back_office.context import operator, shop
from bookstore.back_office.display import money
from bookstore.back_office.pages.orders import Order
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.rules.record.bill import RETURNED
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import refunds
from utils.domain.order import QUANTITY_MAX


class _Form(NamedTuple):
    # The copies to refund, by names such as "line 2".
    copies: dict[str, int]
    amount: str | None
    # "yes" refunds the delivery. "with-all" does so only if no copy remains.
    delivery: str
    reason: str
    restock: bool
    # The amount that the owner has confirmed.
    shown_cents: int


def make_refund(order: Order, *, wait_s: float) -> str:
    """Returns the message for the owner. Raises OtherAmountError until they have confirmed the amount."""
    form = _read_form(order)
    if forms.text("extent") == "whole":
        changed = _refund_whole(order, form, wait_s)
        refund_id = changed.bill.refunds[-1].refund_id if changed.bill and changed.bill.refunds else ""
        return _outcome(order, changed, refund_id)
    part = _refund_part(order, form, wait_s)
    return _outcome(order, part.record, part.refund_id)


def _read_form(order: Order) -> _Form:
    copies = {}
    for line in range(1, len(order.items) + 1):
        field = f"copies_{line}"
        number = forms.whole_number(field, 0, QUANTITY_MAX) if forms.text(field) else 0
        if number:
            copies[f"line {line}"] = number
    reason = forms.text("reason")
    if not reason:
        raise InvalidInputError("enter the reason for the refund", argument="reason")
    return _Form(
        copies=copies,
        amount=forms.text("amount") or None,
        delivery=forms.text("delivery"),
        reason=reason,
        restock="restock" in request.form,
        # No refund amounts to -1, so a form that is not confirmed yet comes back and asks for confirmation.
        shown_cents=request.form.get("shown", -1, type=int),
    )


def _refund_whole(order: Order, form: _Form, wait_s: float) -> ShopRecord:
    if form.copies or form.amount or form.delivery == "yes":
        raise InvalidInputError(
            "you entered copies, the delivery or an amount. Choose “Part of the order”, or clear them"
        )
    return refunds.refund_order(
        shop(),
        order.id,
        operator=operator(),
        reason=form.reason,
        restock=form.restock,
        wait_s=wait_s,
        shown_cents=form.shown_cents,
    )


def _refund_part(order: Order, form: _Form, wait_s: float) -> refunds.PartialRefund:
    copies_left = sum(item.quantity for item in order.record.items_left)
    has_all_copies = sum(form.copies.values()) == copies_left
    try:
        return refunds.refund_part(
            shop(),
            order.id,
            operator=operator(),
            reason=form.reason,
            copies=list(form.copies.items()),
            amount=form.amount,
            delivery=form.delivery == "yes" or (form.delivery == "with-all" and has_all_copies),
            restock=form.restock,
            key=forms.form_token(),
            wait_s=wait_s,
            shown_cents=form.shown_cents,
        )
    except RefusedError as error:
        if error.argument != "key":
            raise
        raise RefusedError("this form has already made a refund. Go back to the order to make another") from error


def _outcome(order: Order, changed: ShopRecord, refund_id: str) -> str:
    if order.is_charged_back:
        return f"Cancelled order {order.number}. No money was refunded."
    assert changed.order is not None, "an approved order has its content"
    refund = changed.bill.find_refund(refund_id) if changed.bill else None
    if refund:
        amount_cents = refund.amount_cents
        is_done = refund.state in RETURNED
    else:
        # A simulated payment has no bill, and is always refunded as a whole.
        amount_cents = changed.order.amount_cents
        is_done = bool(changed.refund and changed.refund.refund_code)
    action = "Refunded" if is_done else "Requested a refund of"
    return f"{action} {money(amount_cents, order.currency)} for order {order.number}."
