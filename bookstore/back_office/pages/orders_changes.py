"""The forms that change an order.

Each form carries the version of the order that it showed. If the order has changed since, nothing is done, and the form
comes back with the current order and the typed values. If the shop's response is lost, the form can be sent again.
"""

from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Final

from flask import flash, g, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import config, display_settings, operator, record, settings, shop
from bookstore.back_office.display import count, money
from bookstore.back_office.pages.accounts import parse_day
from bookstore.back_office.pages.orders import (
    SLIPS_MAX,
    Order,
    blueprint,
    load,
    load_records,
    new_link,
    print_slips,
    show,
)
from bookstore.back_office.pages.posted_refund import make_refund
from bookstore.operation.confirmation import UnconfirmedError
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError
from bookstore.shop.fulfilment import collection, delivery, packing, parcels, privacy
from bookstore.shop.fulfilment.clearance import check_clearance
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.changes.money import KeepRest
from bookstore.shop.rules.record.bill import REVIEW, Bill
from bookstore.shop.rules.record.order_states import FulfilmentState
from bookstore.shop.sales import bills, emails, notes, pending, refunds, withdrawals
from utils.domain.order import TEXT_LENGTH_MAX, Address, Tender

# How long a form waits for a refund or a cancellation, which then continues in the background.
_WAIT_S: Final = 5.0
_STALE: Final = "This order has changed since you opened the page, so nothing was done. Check it, and try again."
_Change = Callable[[Order], str]


def _change(
    path: str, page: Callable[[str], str] = show, *, checks_version: bool = True
) -> Callable[[_Change], _Change]:
    """Registers a function that changes an order and describes the change. After an error, `page` is shown again."""

    def register(change: _Change) -> _Change:
        @blueprint.post(f"/<order_id>/{path}", endpoint=change.__name__)
        def view(order_id: str) -> ResponseReturnValue:
            order = load(order_id)
            try:
                if checks_version and forms.text("version") != order.version:
                    raise RefusedError(_STALE)
                message = change(order)
            except refunds.OtherAmountError as question:
                return refund_form(order.id, question.amount_cents)
            except UnconfirmedError:
                raise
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


@_change("payment")
def add_payment(order: Order) -> str:
    amount = forms.text("amount")
    key = forms.form_token()
    arrived = forms.text("arrived")
    changed = bills.add_payment(
        shop(),
        order.id,
        amount,
        key=key,
        operator=operator(),
        tender=_tender(),
        wait_s=_WAIT_S,
        arrived_on=parse_day(arrived, "arrival", "arrived") if arrived else None,
        time_zone=settings().time_zone if arrived else "",
    )
    if bills.has_payment(order.record, key):
        flash("Your first attempt had succeeded, so the payment was not recorded twice.", "notice")
    state = _state_after_payment(bills.require_bill(changed))
    paid = money(bills.amount_in_currency_of(changed, amount), order.currency)
    return f"Recorded a payment of {paid} for order {order.number}, which {state}."


def _state_after_payment(bill: Bill) -> str:
    if bill.difference_cents > 0:
        return "is overpaid"
    if bill.difference_cents < 0:
        return "is still unpaid"
    return "stays cancelled" if bill.closing else "is paid"


def _tender() -> Tender:
    try:
        return Tender(forms.text("tender"))
    except ValueError:
        raise InvalidInputError("choose cash, the card terminal or a bank transfer", argument="tender") from None


@_change("reverse")
def reverse_entry(order: Order) -> str:
    number = forms.whole_number("entry")
    entry = entries_of(bills.reverse_entry(shop(), order.id, number, operator=operator(), wait_s=_WAIT_S))[number - 1]
    return f"Reversed the {entry.kind} of {money(abs(entry.amount_cents), order.currency)} in order {order.number}."


@_change("settle")
def settle(order: Order) -> str:
    # The form's version shows that this is the difference that the owner saw.
    difference = bills.require_bill(order.record).difference_cents
    repay = "repay" in request.form
    bills.settle_difference(shop(), order.id, difference, operator=operator(), repay=repay, wait_s=_WAIT_S)
    if repay:
        action = "Requested a refund of"
    elif difference > 0:
        action = "Kept an overpayment of"
    else:
        action = "Wrote off"
    return f"{action} {money(abs(difference), order.currency)} for order {order.number}."


@_change("keep")
def keep_rest(order: Order) -> str:
    rest_cents = bills.require_bill(order.record).rest_cents
    shop().change(order.id, KeepRest(rest_cents), operator=operator())
    return f"Kept the remaining {money(rest_cents, order.currency)} of order {order.number}."


@_change("note", checks_version=False)
def save_note(order: Order) -> str:
    version = forms.text("note_version")
    changed = notes.set_note(shop(), order.id, forms.text("note"), version=version, operator=operator())
    return f"{'Saved' if changed.note else 'Deleted'} the note of order {order.number}."


@_change("cancel")
def cancel(order: Order) -> str:
    changed = bills.cancel_order(shop(), order.id, operator=operator(), wait_s=_WAIT_S)
    return f"Cancelled order {order.number}." if changed.bill else f"Cancelled order {order.number}. {pending.NO_EMAIL}"


@_change("waive")
def waive(order: Order) -> str:
    participant = forms.text("participant")
    pending.waive(shop(), order.id, participant, operator=operator(), confirm=forms.text("confirm"), wait_s=_WAIT_S)
    return f"Order {order.number} no longer waits for {participant}."


@_change("returned")
def return_unpaid(order: Order) -> str:
    bills.return_unpaid(shop(), order.id, operator=operator(), wait_s=_WAIT_S)
    return f"Cancelled order {order.number}, whose books have come back."


@_change("approve")
def approve(order: Order) -> str:
    bills.release_notices(shop(), order.id, [REVIEW], operator=operator())
    return f"Approved order {order.number} after a fraud review."


@_change("release")
def release(order: Order) -> str:
    # The form names the notices that it showed, so one that arrived later still holds the order.
    bills.release_notices(shop(), order.id, request.form.getlist("notice"), operator=operator())
    return f"Released the hold on order {order.number}."


@_change("close-withdrawals")
def close_withdrawals(order: Order) -> str:
    # The form's version shows that these are the withdrawals that the owner saw.
    withdrawals.close_withdrawals(shop(), order.id, len(order.record.withdrawals), operator=operator())
    return f"Marked the withdrawal from order {order.number} as dealt with."


@_change("ship")
def ship(order: Order) -> str:
    link = forms.text("tracking_url")
    if order.record.is_sent and not link:
        raise InvalidInputError("enter the tracking number or link", argument="tracking_url")
    packing.mark_shipped(
        shop(),
        order.id,
        operator=operator(),
        tracking_url=link,
        packing_list=_new_packing_list(),
        confirm=forms.text("confirm"),
    )
    return _packed(order, link)


def _new_packing_list() -> str:
    return packing.new_packing_list(display_settings().time_zone)


def _packed(order: Order, link: str = "") -> str:
    if order.record.is_sent:
        return f"Saved the {packing.tracking_label(link)} of order {order.number}."
    return f"Marked order {order.number} as {_mark(order)}."


def _mark(order: Order) -> str:
    if order.record.is_sent:
        return "collected" if order.record.fulfilment is FulfilmentState.COLLECTED else "shipped"
    return "ready for collection" if order.is_for_collection else "shipped"


@_change("unship")
def unship(order: Order) -> str:
    (outcome,) = packing.mark_not_shipped(shop(), [order.id], operator=operator())
    if outcome.error:
        raise outcome.error
    return f"Marked order {order.number} as not shipped."


@_change("ready")
def mark_ready(order: Order) -> str:
    collection.mark_ready(
        shop(), order.id, operator=operator(), packing_list=_new_packing_list(), confirm=forms.text("confirm")
    )
    return _packed(order)


@_change("not-ready")
def mark_not_ready(order: Order) -> str:
    collection.mark_not_ready(shop(), order.id, operator=operator())
    return f"Marked order {order.number} as not ready."


@_change("collected")
def mark_collected(order: Order) -> str:
    tender = _tender() if order.due_cents else None
    collection.mark_collected(
        shop(),
        order.id,
        operator=operator(),
        packing_list=_new_packing_list(),
        tender=tender,
        confirm=forms.text("confirm"),
    )
    payment = f", with a payment of {money(order.due_cents, order.currency)}" if tender else ""
    return f"Marked order {order.number} as collected{payment}."


@_change("not-collected")
def mark_not_collected(order: Order) -> str:
    collection.mark_not_collected(shop(), order.id, operator=operator())
    return f"Marked order {order.number} as not collected. Its payments stay."


@blueprint.post("/ship")
def ship_many() -> ResponseReturnValue:
    """Marks the orders of a printout as shipped or ready. After an error, the form returns with those that are left."""
    order_ids = request.form.getlist("order")
    if not 0 < len(order_ids) <= SLIPS_MAX:
        raise InvalidInputError(f"choose from 1 to {SLIPS_MAX} orders")
    records = load_records(order_ids)
    unfillable = parcels.unfillable_orders(shop(), records)
    clearance = check_clearance(shop(), records)
    packing_list = _new_packing_list()

    marked = Counter[str]()
    # Each order is read again, because it can change while the earlier ones are marked.
    for order in map(load, order_ids):
        link = new_link(order)
        is_packed = order.record.is_sent or order.record.ready
        if is_packed and not link:
            flash(f"Order {order.number} was already marked as {_mark(order)}.", "notice")
            continue
        try:
            _check_packable(order, unfillable)
            packing.mark_packed(
                shop(), order.record, clearance, operator=operator(), tracking_url=link, packing_list=packing_list
            )
        except ShopError as error:
            _show_error(order, error, field=f"tracking_url_{order.id}")
            if isinstance(error, UnavailableError):
                break
        else:
            record(_packed(order, link), order.url)
            marked[_mark(order)] += 1

    for mark, number in marked.items():
        flash(f"Marked {count(number, 'order')} as {mark}.")
    if "errors" in g:
        return print_slips()
    return redirect(url_for("orders.index", view="to-pack"), 303)


def _check_packable(order: Order, unfillable: set[str]) -> None:
    """Raises RefusedError if the order lacks copies, or if its slip is out of date."""
    if order.id in unfillable:
        raise RefusedError(f"order {order.number} was not marked as {_mark(order)}: {parcels.MISSING}")
    if forms.text(f"version_{order.id}") == order.version:
        return
    # The order has changed since the printout. The form may now only add the first tracking link to a shipped order.
    if not order.record.is_sent:
        raise RefusedError(f"order {order.number} has changed, and was not marked as {_mark(order)}. Check its slip")
    if tracking := order.record.tracking_url:
        other = f"another {packing.tracking_label(tracking)}"
        raise RefusedError(f"order {order.number} was shipped with {other}. Send yours again to replace it")


@blueprint.get("/<order_id>/address")
def address_form(order_id: str) -> str:
    return render_template("orders/address.html", order=load(order_id))


@_change("address", address_form)
def correct_address(order: Order) -> str:
    address = Address(*(forms.text(name) for name in Address.__struct_fields__))
    recipient = forms.text("recipient")
    before = order.record.delivery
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
def refund_form(order_id: str, asked_cents: int | None = None) -> str:
    """With `asked_cents`, the form asks the owner to confirm a refund of that amount."""
    order = load(order_id)
    amounts = {"delivery_cents": refunds.delivery_left_cents(order.record), "asked_cents": asked_cents}
    return render_template("orders/refund.html", order=order, reason_length_max=TEXT_LENGTH_MAX, **amounts)


@_change("refund", refund_form)
def refund(order: Order) -> str:
    return make_refund(order, wait_s=_WAIT_S)


@_change("refunded")
def confirm_refunds(order: Order) -> str:
    bill = bills.require_bill(order.record)
    tender = _tender() if "tender" in request.form else None
    after = bills.confirm_refunds(shop(), order.id, request.form.getlist("refund"), operator=operator(), tender=tender)
    returned_cents = bills.require_bill(after).refunded_cents - bill.refunded_cents
    if not returned_cents:
        return f"The refund of order {order.number} was no longer owed, so nothing was added. Check its entries."
    return f"Confirmed that {money(returned_cents, order.currency)} was refunded by hand for order {order.number}."


@_change("erase")
def erase(order: Order) -> str:
    slips_folder = Path(config().packing_dir) if config().packing_dir else None
    try:
        return _erase(order, slips_folder)
    except OSError as error:
        raise RefusedError(
            f"the erasure is incomplete, because the packing slips in {slips_folder} cannot be deleted "
            f"({error.strerror}). Have them deleted, and then erase any other orders of this customer"
        ) from error


def _erase(order: Order, slips_folder: Path | None) -> str:
    if order.delivery is None:
        privacy.erase_order(shop(), order.id, operator(), slips_folder)
        return f"Erased the customer's data from order {order.number}."
    outcomes = privacy.erase_customer(shop(), order.delivery.customer.contact, slips_folder, operator=operator())
    kept = [load(outcome.order_id).number for outcome in outcomes if outcome.error]
    advice = f"the customer's data is still needed for order {', '.join(kept)}. Complete, cancel or refund it first"
    if len(kept) == len(outcomes) and kept:
        raise RefusedError(f"nothing was erased, because {advice}")
    if kept:
        flash(forms.error_text(RefusedError(f"{advice}, and erase the customer again")), "notice")
    return f"Erased the customer of order {order.number} from {count(len(outcomes) - len(kept), 'order')}."
