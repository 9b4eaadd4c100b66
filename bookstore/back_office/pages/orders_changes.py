"""The forms that change an order.

Each form carries the version of the order that it showed. If the order has changed since, nothing is done, and the form
comes back with the current order and the typed values. If the shop's response is lost, the form can be sent again.
"""

import functools
from collections.abc import Callable
from typing import Any, Final

from flask import flash, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import operator, record, settings, shop
from bookstore.back_office.display import count, money
from bookstore.back_office.pages.orders import SLIPS_MAX, Order, blueprint, load, new_link, print_slips, show
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError
from bookstore.shop.fulfilment import delivery, packing, privacy
from bookstore.shop.sales import bills, emails, refunds
from utils.domain.bill import RETURNED, REVIEW
from utils.domain.bill_events import WHOLE, refund_id_of
from utils.domain.order import QUANTITY_MAX, TEXT_LENGTH_MAX, Address

# How long a form waits for a refund or a cancellation, which then continues in the background.
_WAIT_S: Final = 5.0
_STALE: Final = "This order has changed since you opened the page, so nothing was done. Check it, and try again."
_Change = Callable[[Order], str]


def _change(path: str, page: Callable[[str], str] = show) -> Callable[[_Change], _Change]:
    """Registers a function that changes an order and describes the change. After an error, `page` is shown again."""

    def register(change: _Change) -> _Change:
        @blueprint.post(f"/<order_id>/{path}")
        @functools.wraps(change)
        def view(order_id: str) -> ResponseReturnValue:
            order = load(order_id)
            try:
                if forms.text("version") != order.version:
                    raise RefusedError(_STALE)
                message = change(order)
            except ShopError as error:
                _show_error(order, error)
                return page(order.id)
            return forms.done(message, order.url, link=order.url)

        return change

    return register


def _show_error(order: Order, error: ShopError, field: str = "") -> None:
    if isinstance(error, UnavailableError):
        record(f"Sent a change to order {order.number}, which the shop did not confirm.", order.url)
    # Services name an order by its id, which the owner never sees.
    text = str(error).replace(order.id, order.number)
    forms.show_error(type(error)(text, code=error.code, argument=error.argument), field)


@_change("paid")
def mark_paid(order: Order) -> str:
    changed = bills.record_payment(shop(), order.id, forms.text("amount"), operator=operator(), wait_s=_WAIT_S)
    bill = bills.require_bill(changed)
    received = money(bill.received_cents, order.currency)
    if bill.is_paid:
        return f"Marked order {order.number} as paid: {received} received."
    state = "stays cancelled" if bill.closing else "is still unpaid"
    return f"Recorded {received} received for order {order.number}, which {state}."


@_change("cancel")
def cancel(order: Order) -> str:
    bills.cancel_order(shop(), order.id, operator=operator(), wait_s=_WAIT_S)
    return f"Cancelled order {order.number}."


@_change("approve")
def approve(order: Order) -> str:
    bills.release_notices(shop(), order.id, [REVIEW], operator=operator())
    return f"Approved order {order.number} after a fraud review."


@_change("release")
def release(order: Order) -> str:
    # The form names the notices that it showed, so one that arrived later still holds the order.
    bills.release_notices(shop(), order.id, request.form.getlist("notice"), operator=operator())
    return f"Released the hold on order {order.number}."


@_change("ship")
def ship(order: Order) -> str:
    link = forms.text("tracking_url")
    if order.record.is_sent and not link:
        raise InvalidInputError("enter the tracking number or link", argument="tracking_url")
    packing.mark_shipped(shop(), order.id, operator=operator(), tracking_url=link)
    return _shipped(order, link)


def _shipped(order: Order, link: str) -> str:
    if order.record.is_sent:
        return f"Saved the {packing.tracking_label(link)} of order {order.number}."
    return f"Marked order {order.number} as shipped."


@_change("unship")
def unship(order: Order) -> str:
    (outcome,) = packing.mark_not_shipped(shop(), [order.id], operator=operator())
    if outcome.error:
        raise outcome.error
    return f"Marked order {order.number} as not shipped."


@blueprint.post("/ship")
def ship_many() -> ResponseReturnValue:
    """Ships the parcels of a printout. After an error, the form comes back with the orders that are left."""
    if not 0 < len(order_ids := request.form.getlist("order")) <= SLIPS_MAX:
        raise InvalidInputError(f"choose from 1 to {SLIPS_MAX} orders")
    packing_list, shipped, is_complete = packing.new_packing_list(), 0, True
    for order in map(load, order_ids):
        field, link = f"tracking_url_{order.id}", new_link(order)
        if order.record.is_sent and not link:
            flash(f"Order {order.number} was already marked as shipped.", "notice")
            continue
        try:
            if forms.text(f"version_{order.id}") != order.version:
                _check_changed(order)
            packing.mark_shipped(shop(), order.id, operator=operator(), tracking_url=link, packing_list=packing_list)
        except ShopError as error:
            _show_error(order, error, field)
            is_complete = False
            if isinstance(error, UnavailableError):
                break
        else:
            record(_shipped(order, link), order.url)
            shipped += 1
    if shipped:
        flash(f"Marked {count(shipped, 'order')} as shipped.")
    return redirect(url_for("orders.index", view="to-pack"), 303) if is_complete else print_slips()


def _check_changed(order: Order) -> None:
    """Of the orders that have changed since the printout, only a shipped one without a link accepts the form."""
    if not order.record.is_sent:
        raise RefusedError(f"order {order.number} has changed, and was not marked as shipped. Check its slip")
    if tracking := order.record.tracking_url:
        other = f"another {packing.tracking_label(tracking)}"
        raise RefusedError(f"order {order.number} was shipped with {other}. Send yours again to replace it")


@blueprint.get("/<order_id>/address")
def address_form(order_id: str) -> str:
    return render_template("orders/address.html", order=load(order_id))


@_change("address", address_form)
def correct_address(order: Order) -> str:
    address = Address(*(forms.text(name) for name in Address.__struct_fields__))
    recipient, before = forms.text("recipient"), order.record.delivery
    delivery.correct_address(shop(), order.id, recipient, address, before=before, operator=operator())
    return f"Corrected the address of order {order.number}."


@blueprint.get("/<order_id>/contact")
def contact_form(order_id: str) -> str:
    return render_template("orders/contact.html", order=load(order_id))


@_change("contact", contact_form)
def correct_contact(order: Order) -> str:
    delivery.correct_contact(shop(), order.id, forms.text("contact"), operator=operator())
    return f"Corrected the contact of order {order.number}."


@_change("resend")
def send_again(order: Order) -> str:
    copy = emails.send_again(shop(), order.id, forms.whole_number("message"), operator=operator(), settings=settings())
    return f"Queued the email “{copy.name}” of order {order.number} again."


@blueprint.get("/<order_id>/refund")
def refund_form(order_id: str) -> str:
    return render_template("orders/refund.html", order=load(order_id), reason_length_max=TEXT_LENGTH_MAX)


@_change("refund", refund_form)
def refund(order: Order) -> str:
    fields = {f"line {line}": f"copies_{line}" for line in range(1, len(order.items) + 1)}
    counts = {line: forms.whole_number(name, 0, QUANTITY_MAX) for line, name in fields.items() if forms.text(name)}
    copies, amount = [(line, number) for line, number in counts.items() if number], forms.text("amount") or None
    reason, restock = forms.text("reason"), "restock" in request.form
    if not reason:
        raise InvalidInputError("enter the reason for the refund", argument="reason")
    how: dict[str, Any] = {"operator": operator(), "reason": reason, "restock": restock, "wait_s": _WAIT_S}
    if forms.text("extent") == "whole":
        if copies or amount:
            raise InvalidInputError("you entered copies or an amount. Choose “Part of the order”, or clear them")
        changed = refunds.refund_order(shop(), order.id, **how)
        refund_id = refund_id_of(order.id, WHOLE)
    else:
        try:
            part = refunds.refund_part(shop(), order.id, copies=copies, amount=amount, key=forms.form_token(), **how)
        except RefusedError as error:
            if error.argument != "key":
                raise
            raise RefusedError("this form has already made a refund. Go back to the order to make another") from error
        changed, refund_id = part.record, part.refund_id
    made = next((each for each in changed.bill.refunds if each.refund_id == refund_id), None) if changed.bill else None
    is_done = made.state in RETURNED if made else bool(changed.refund and changed.refund.refund_code)
    assert changed.order is not None, "an approved order has its content"
    total = money(made.amount_cents if made else changed.order.amount_cents, order.currency)
    return f"{'Refunded' if is_done else 'Requested a refund of'} {total} for order {order.number}."


@_change("refunded")
def confirm_refunds(order: Order) -> str:
    bill = bills.require_bill(order.record)
    after = bills.confirm_refunds(shop(), order.id, request.form.getlist("refund"), operator=operator())
    returned = money(bills.require_bill(after).refunded_cents - bill.refunded_cents, order.currency)
    return f"Confirmed that {returned} was refunded by hand for order {order.number}."


@_change("erase")
def erase(order: Order) -> str:
    if order.delivery is None:
        privacy.erase_order(shop(), order.id)
        return f"Erased the customer's data from order {order.number}."
    outcomes = privacy.erase_customer(shop(), order.delivery.customer.contact)
    kept = [load(outcome.order_id).number for outcome in outcomes if outcome.error]
    advice = f"the customer's data is still needed for order {', '.join(kept)}. Ship, cancel or refund it first"
    if len(kept) == len(outcomes) and kept:
        raise RefusedError(f"nothing was erased, because {advice}")
    if kept:
        flash(forms.error_text(RefusedError(f"{advice}, and erase the customer again")), "notice")
    return f"Erased the customer of order {order.number} from {count(len(outcomes) - len(kept), 'order')}."
