"""The Orders page: the list, one order, and packing slips. The forms that change an order are in orders_changes.py."""

import base64
import contextlib
import functools
import itertools
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import date
from typing import Any, Final

from flask import Blueprint, Response, flash, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from flask_login import current_user
from msgspec.structs import replace

from bookstore.back_office import forms
from bookstore.back_office.context import config, display_settings, office, results, shop
from bookstore.back_office.display import money, moved
from bookstore.shop.books import levels
from bookstore.shop.connection import Shop
from bookstore.shop.customers import address_lines
from bookstore.shop.errors import InvalidInputError, NotFoundError
from bookstore.shop.fulfilment import packing, parcels, slips
from bookstore.shop.rules.accounts.ledger import entries_of, paid_by, refund_tender
from bookstore.shop.rules.accounts.sales import sale_of_record
from bookstore.shop.rules.billing.bookings import Reversal, Settlement
from bookstore.shop.rules.invoices.document import title_of
from bookstore.shop.rules.mail.queued_mail import acknowledgement_of, undelivered
from bookstore.shop.rules.orders.order_lists import LISTS, TO_ERASE_AGAIN
from bookstore.shop.rules.orders.order_status import needs_attention
from bookstore.shop.rules.record.bill import OWED, REVIEW, Bill
from bookstore.shop.rules.record.disputes import DisputeState
from bookstore.shop.rules.record.order_states import UNSENT, FulfilmentState, HoldReason, PaymentState, Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import bills, emails, notes, order_facts, order_timeline, orders, pending, withdrawals
from bookstore.shop.sales.order_search import QUERY_LENGTH_MAX, order_named_by, search_orders
from bookstore.shop.sales.orders import OrderFilter, OrderPage
from bookstore.shop.sales.refunds import is_charged_back
from utils.domain.lab_orders import is_lab_order
from utils.domain.order import ORDER_ID
from utils.identity.permissions import BACK_OFFICE
from utils.rpc.skipped_orders import SkippedOrders, of_type
from utils.storage.sealing import CannotOpenError, Sealer
from utils.text import addresses

blueprint = Blueprint("orders", __name__, url_prefix="/orders")
PAGE_SIZE: Final = 50
SLIPS_MAX: Final = 100
# Each view has a label, a filter, and the heading that it shows when it is empty.
_VIEWS: Final = {
    "": ("All", OrderFilter(), "No orders yet"),
    "to-pack": ("To pack", OrderFilter(lists=("to-pack",)), "Nothing to pack"),
    "ready": ("Ready", OrderFilter(lists=("ready",)), "No order waits for collection"),
    "unpaid": ("Unpaid", OrderFilter(state="unpaid"), "No unpaid orders"),
    "overdue": ("Overdue", OrderFilter(overdue=True), "No payment is overdue"),
    "review": ("Fraud review", OrderFilter(lists=("review",)), "Nothing to review"),
    "withdrawn": ("Withdrawals", OrderFilter(lists=("withdrawn",)), "No withdrawal is open"),
    "attention": ("Needs attention", OrderFilter(lists=("attention",)), "No order needs attention"),
    "shipped": ("Shipped or collected", OrderFilter(sent=True), "No order has left the shop"),
    "cancelled": ("Cancelled", OrderFilter(state="lapsed"), "No cancelled orders"),
    "rejected": ("Rejected", OrderFilter(state="rejected"), "No rejected orders"),
    "lab": ("Lab tests", OrderFilter(lab=True), "The lab has placed no test orders"),
}
_COUNTED: Final = ("to-pack", "ready", "unpaid", "overdue", "review", "withdrawn", "attention")
_COUNT_MAX: Final = 99
UNKNOWN_COUNT: Final = "–"
_COUNT_WAIT_S: Final = 2.0
_PARCEL_BADGES: Final = {
    FulfilmentState.TO_PACK: ("To pack", "warning"),
    FulfilmentState.READY: ("Ready", "good"),
    FulfilmentState.SHIPPED: ("Shipped", ""),
    FulfilmentState.COLLECTED: ("Collected", ""),
    FulfilmentState.RETURNED: ("Returned", ""),
}
_PAYMENT_BADGES: Final = {
    PaymentState.PENDING: ("Processing", ""),
    PaymentState.REJECTED: ("Rejected", ""),
    PaymentState.TEST: ("Test order", ""),
    PaymentState.DUE: ("Unpaid", "warning"),
    PaymentState.CANCELLING: ("Cancelling", ""),
    PaymentState.CANCELLED: ("Cancelled", ""),
    PaymentState.PAID: ("Paid", "good"),
    PaymentState.REFUNDED: ("Refunded", ""),
}


class Order:
    """An order's record, with the decrypted address and the facts that the templates show."""

    def __init__(self, record: ShopRecord) -> None:
        self.record = record
        self.id = record.order_id
        self.number = record.number
        self.url = url_for("orders.show", order_id=self.id)
        self.placed_at_ms = record.accepted_at_ms or record.recorded_at_ms
        self.bill = record.bill
        self.items = record.items
        self.currency = record.currency
        self.delivery = shop().require_customers().delivery(record) if record.delivery else None
        self.origin = order_facts.origin(record)
        self.is_counter_sale = order_facts.is_counter_sale(record)
        self.due_cents = order_facts.due_cents(record)
        self.is_from_lab = is_lab_order(record.order)
        self.is_charged_back = is_charged_back(record)
        self.version = order_timeline.version(record)
        self.has_slip = self.delivery is not None and not parcels.why_no_slip(record)
        self.can_be_readdressed = record.fulfilment in UNSENT and bool(self.delivery and not self.delivery.collect)
        self.holds = [notice for notice in (self.bill or Bill()).open_notices if notice.key != REVIEW]
        self.withdrawals = withdrawals.unsettled(record)

    @property
    def refund_by_ms(self) -> int:
        return withdrawals.refund_by_ms(self.record, display_settings().time_zone)

    @property
    def is_held_for_test_card(self) -> bool:
        return order_facts.is_held_for_test_card(self.record, display_settings())

    @property
    def is_for_collection(self) -> bool:
        return parcels.is_for_collection(shop(), self.record)

    def refund_of(self, amount_cents: int) -> str:
        """Returns the sum and the method, such as "£12.50 to the customer's card"."""
        if self.bill and not self.bill.session_id:
            return moved(amount_cents, self.currency, refund_tender(self.record))
        return money(amount_cents, self.currency) + (" to the customer's card" if self.bill else " to the test payment")

    def can_reverse(self, number: int) -> bool:
        return bills.allows(self.record, Reversal(number))

    def can_settle(self, *, repay: bool = False) -> bool:
        return self.bill is not None and bills.allows(self.record, Settlement(self.bill.difference_cents, repay))

    @property
    def can_be_refunded(self) -> bool:
        if self.bill is None:
            # A test order is no sale, but a refund still returns its copies to stock.
            return self.record.allows(Transition.REFUND)
        has_money = self.bill.refundable_cents and not self.is_charged_back
        return self.bill.is_paid and bool(has_money or self.record.items_left)

    @property
    def address(self) -> list[str]:
        return address_lines(self.delivery) if self.delivery else []

    @functools.cached_property
    def badges(self) -> list[tuple[str, str]]:
        """Returns pairs of a text and a tone: first the payment's, then the parcel's."""
        record = self.record
        badges = [self._payment_badge()]
        if record.is_withdrawn:
            badges.append(("Withdrawn", "bad"))
        elif record.has_hold(HoldReason.REVIEW):
            badges.append(("Fraud review", "bad"))
        elif record.fulfilment is FulfilmentState.HELD:
            badges.append(("On hold", "bad"))
        elif needs_attention(record) and badges[0][1] != "bad":
            badges.append(("Needs attention", "bad"))
        elif record.order and record.order.review_reasons and self.bill is None:
            badges.append(("Fraud risk", "bad"))
        # Packed books stay ready while something holds them.
        parcel = FulfilmentState.READY if record.is_ready else record.fulfilment
        if self.is_held_for_test_card:
            badges.append(("Test card", "bad"))
        elif parcel in _PARCEL_BADGES and not (self.is_counter_sale and parcel is FulfilmentState.COLLECTED):
            badges.append(_PARCEL_BADGES[parcel])
        return badges

    def _payment_badge(self) -> tuple[str, str]:
        record = self.record
        bill = self.bill or Bill()
        payment = self.record.payment
        if bill.difference_cents > 0:
            return "Overpaid", "bad"
        if order_facts.is_overdue(record):
            return "Overdue", "bad"
        if (status := bill.dispute_status) and status.state is not DisputeState.WON:
            return status.label.capitalize(), "bad"
        if bill.owed_cents:
            return "Refund owed", "bad"
        if record.is_test and payment is PaymentState.REFUNDED:
            return _PAYMENT_BADGES[PaymentState.TEST]
        if bill.is_refunding or (record.refund and not record.refund.refund_code and not self.bill):
            return "Refund in progress", "warning"
        has_refund = payment is PaymentState.REFUNDED or (bill.is_paid and bill.refunded_cents and bill.cancelled_cents)
        is_part = has_refund and bill.refunded_cents < bill.received_cents
        return ("Partly refunded", "") if is_part else _PAYMENT_BADGES[payment]


def load_records(references: Sequence[str]) -> list[ShopRecord]:
    """Like `load`, for many orders."""
    found = orders.get_orders(shop(), references)
    return [found.get(reference) or load(reference).record for reference in references]


def load(reference: str) -> Order:
    """Returns the order with this id or number. Raises NotFoundError."""
    with contextlib.suppress(InvalidInputError, NotFoundError):
        if ORDER_ID.fullmatch(order_id := orders.resolve_order_id(shop(), reference)):
            return Order(orders.get_order(shop(), order_id))
    raise NotFoundError("there is no such order")


@blueprint.get("/")
def index() -> str:
    """Personal data stays out of addresses: `search` is an encrypted query, and `customer` is the id of an order."""
    view = request.args.get("view", "")
    if view not in _VIEWS:
        view = ""
    query = request.values.get("q", "").strip()
    before = request.args.get("before", 0, type=int)
    if customer := request.args.get("customer"):
        query = _contact_of(customer)
    counting = start_counting(*_COUNTED)
    named = ""
    try:
        if token := request.args.get("search"):
            query = _opened(token)
        wanted = replace(_VIEWS[view][1], first_day=_day("from"), last_day=_day("to"))
        paging: dict[str, Any] = {"before": before if 0 < before < 2**62 else 0, "count": PAGE_SIZE}
        # An order's number can also be a postcode, but only that search decrypts addresses. The page links to it.
        if not (customer or "everywhere" in request.args) and (named := order_named_by(shop(), query)):
            wanted = replace(wanted, id_prefix=named)
        page = search_orders(shop(), "" if named else query, wanted, time_zone=display_settings().time_zone, **paging)
    except InvalidInputError as error:
        forms.show_error(error)
        page = OrderPage([], 0, False)
    skipped = SkippedOrders(BACK_OFFICE)
    rows = skipped.map(_row_of, page.orders, Order)
    counts = results({"counts": counting}, _COUNT_WAIT_S)["counts"]
    return render_template(
        "orders/index.html",
        views=_VIEWS,
        counts=counts or dict.fromkeys(_COUNTED, UNKNOWN_COUNT),
        is_named=bool(named),
        view=view,
        query=query,
        page=page,
        rows=rows,
        skipped=[*page.skipped, *skipped],
        page_size=PAGE_SIZE,
    )


def _row_of(record: ShopRecord) -> Order:
    order = Order(record)
    # The rules behind the badges run now, because an exception in the template would fail the whole list.
    of_type(list, order.badges)
    return order


def _contact_of(order_id: str) -> str:
    delivery = load(order_id).delivery
    if delivery is None:
        raise NotFoundError("this order no longer shows who its customer is")
    return delivery.customer.contact


def start_listing(*views: str, count: int = _COUNT_MAX) -> dict[str, Future[Any]]:
    """Starts to fetch the newest orders of each view concurrently, for `context.results`."""
    pool = ThreadPoolExecutor(len(views))
    calls = {view: pool.submit(orders.find_orders, shop(), _VIEWS[view][1], count=count) for view in views}
    pool.shutdown(wait=False)
    return calls


def start_counting(*views: str) -> Future[dict[str, str]]:
    """Starts to count the orders of each view, for `context.results`. A count is a text such as "0" or "99+"."""
    pool = ThreadPoolExecutor(1)
    call = pool.submit(_counts, shop(), views)
    pool.shutdown(wait=False)
    return call


def _counts(connection: Shop, views: Sequence[str]) -> dict[str, str]:
    counts = orders.count_orders(connection, {view: _VIEWS[view][1] for view in views}, _COUNT_MAX + 1)
    return {view: f"{_COUNT_MAX}+" if count > _COUNT_MAX else str(count) for view, count in counts.items()}


@blueprint.post("/")
def search() -> ResponseReturnValue:
    """The search is posted, because browsers and proxies keep addresses, even after a customer has been erased."""
    forms.renew_token()
    wanted: dict[str, Any] = {name: forms.text(name) or None for name in ("from", "to")}
    # One character too many is kept, so that the list reports the error.
    if query := forms.text("q")[: QUERY_LENGTH_MAX + 1]:
        wanted["search"] = _sealed(query)
    return redirect(url_for(".index", view=request.args.get("view"), **wanted), 303)


def _sealed(query: str) -> str:
    """Any query can be a name. It is bound to the session, so the browser's history is unreadable after a logout."""
    return base64.urlsafe_b64encode(Sealer([config().order_id_key]).seal(query.encode(), current_user.id)).decode()


def _opened(token: str) -> str:
    try:
        return Sealer([config().order_id_key]).open(base64.urlsafe_b64decode(token), current_user.id).decode()
    except (CannotOpenError, ValueError):
        raise InvalidInputError("this search is from an earlier login. Type it again") from None


def _day(name: str) -> date | None:
    try:
        return date.fromisoformat(text) if (text := request.values.get(name)) else None
    except ValueError:
        raise InvalidInputError("enter dates like 2026-12-24") from None


@blueprint.get("/<order_id>")
def show(order_id: str) -> str:
    order = load(order_id)
    delivery = order.delivery
    record = order.record
    billing = delivery.billing_address if delivery else None
    return render_template(
        "orders/order.html",
        order=order,
        billing_address=addresses.address_lines(delivery.customer.name, billing) if delivery and billing else [],
        entries=entries_of(record),
        title_of=title_of,
        paid_by=paid_by,
        is_to_erase_again=LISTS[TO_ERASE_AGAIN](record),
        owed_refund_ids=[refund.refund_id for refund in (order.bill or Bill()).refunds if refund.state in OWED],
        refund_tender=refund_tender(record),
        sales=sale_of_record(record),
        note=shop().require_customers().note(record),
        note_version=notes.note_version(record),
        acknowledgement_of=acknowledgement_of,
        statements=[(one, shop().require_customers().statement(record, one)) for one in record.withdrawals],
        events=order_timeline.timeline(_dated(record)),
        changes=office().store.activity(PAGE_SIZE, link=order.url),
        emails=emails.emails_of(record),
        undelivered=undelivered(record),
        missing=levels.missing_copies(shop(), record, timeout_s=levels.DISPLAY_TIMEOUT_S),
        wait=pending.waits(shop(), [record]).get(order.id),
        has_leftovers=bool(order_facts.unshipped_leftovers(record)),
    )


def _dated(record: ShopRecord) -> ShopRecord:
    """Only a list has the time of an order that verification rejected. The page also works while lists fail."""
    if record.order is not None:
        return record
    pool = ThreadPoolExecutor(1)
    call = pool.submit(orders.find_orders, shop(), OrderFilter(), before=record.position + 1, count=1)
    pool.shutdown(wait=False)
    page: OrderPage = results({"page": call}, _COUNT_WAIT_S)["page"] or OrderPage([])
    return next((listed for listed in page.orders if listed.order_id == record.order_id), record)


@blueprint.get("/slips")
def print_slips() -> ResponseReturnValue:
    """Shows the slips of the chosen orders, or else of the oldest that are to be packed. It changes nothing."""
    chosen = list(dict.fromkeys(request.values.getlist("order")))
    if len(chosen) > SLIPS_MAX:
        raise InvalidInputError(f"choose at most {SLIPS_MAX} orders at a time")
    if not chosen and (waiting := _oldest_to_pack()):
        # The address names the orders, so that a reload cannot offer to ship one that was never printed.
        ids = [record.order_id for record in waiting[:SLIPS_MAX]]
        return redirect(url_for(".print_slips", order=ids, more=len(waiting) > SLIPS_MAX or None), 303)
    records = load_records(chosen)
    # The form of orders that could not be marked returns with all that was typed, and without asking Stripe again.
    is_repeat = request.method == "POST"
    printout = parcels.printout(
        shop(), records, display_settings(), logo_url=url_for("invoices.logo"), is_repeat=is_repeat
    )
    printed = map(Order, printout.records)
    unmarked = [order for order in printed if order.record.allows(Transition.MARK_READY) or new_link(order)]
    sandbox = [record.number for record in printout.records if order_facts.sandbox_warning(record)]
    return render_template("orders/slips.html", printout=printout, unmarked=unmarked, sandbox=sandbox)


def _oldest_to_pack() -> list[ShopRecord]:
    """Returns one order more than a printout holds, if there are that many. That takes two pages of half the size."""
    skipped = SkippedOrders(BACK_OFFICE)
    waiting = packing.orders_to_pack(shop(), page_size=SLIPS_MAX // 2 + 1, skipped=skipped)
    oldest = list(itertools.islice(waiting, SLIPS_MAX + 1))
    for note in packing.skipped_notes(skipped):
        flash(note, "notice")
    return oldest


def new_link(order: Order) -> str:
    """Returns the tracking link that was typed beside the slips, unless the order already has it."""
    link = forms.text(f"tracking_url_{order.id}")
    return "" if link == order.record.tracking_url else link


@blueprint.get("/slips.css")
def slips_stylesheet() -> Response:
    return Response(slips.stylesheet(), mimetype="text/css")
