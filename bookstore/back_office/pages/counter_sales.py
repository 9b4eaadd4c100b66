"""The counter's money: the basket and its payment, returns, and the day's takings (docs/shop/counter.md).

A form that changes the till does not use up its token. A lost response also loses its cookie, so a repeat must run.
"""

from datetime import date

from flask import abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import office, operator, record, settings, shop
from bookstore.back_office.display import count, money, moved
from bookstore.back_office.pages.counter import adjust, blueprint, index, report_adjustment
from bookstore.back_office.stock_display import stock_text
from bookstore.back_office.till import LastSale, TillPayment, current_till
from bookstore.shop.books import browsing, levels
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError
from bookstore.shop.rules.accounts.ledger import entries_of, is_simulated, paid_by
from bookstore.shop.rules.record.bill import OWED, RETURNED, BillRefund
from bookstore.shop.rules.record.entries import EntryKind
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import bills, counter, owner_orders, reports
from utils.domain import spelling
from utils.domain.money import AMOUNT_CENTS_MAX
from utils.domain.movements import MovementKind
from utils.domain.order import ITEMS_MAX, QUANTITY_MAX, Tender
from utils.text.money_text import parse_amount


@blueprint.post("/basket")
def change_basket() -> ResponseReturnValue:
    forms.renew_token()
    till = current_till()
    try:
        if "empty" in request.form:
            _require_seen()
            till.basket = {}
        for button, difference in {"more": 1, "fewer": -1, "remove": -QUANTITY_MAX}.items():
            if (book_id := forms.text(button)) in till.basket:
                till.add(book_id, difference, forms.form_token())
    except ShopError as error:
        forms.show_error(error)
        return index()
    return redirect(url_for(".index"), 303)


@blueprint.post("/found")
@forms.once_for_each("book")
def count_in() -> ResponseReturnValue:
    """Adds a basket's copies that the stock does not know of, if the stock is still as the page showed it."""
    book = browsing.book_with_id(shop(), forms.text("book"))
    copies = forms.whole_number("copies", 1, QUANTITY_MAX)
    level = levels.exact_levels(shop(), [book])[book.key]
    if forms.text("level") != str(level) or current_till().basket.get(book.book_id) != level.available + copies:
        changed = f"the stock or the basket had changed, so this button did nothing. “{book.title}”: {stock_text(book)}"
        forms.show_error(RefusedError(changed))
        return index()
    book = adjust(book, copies, MovementKind.COUNT, forms.form_token())
    return report_adjustment("Counted in", copies, book)


@blueprint.post("/payment")
def pay() -> ResponseReturnValue:
    """Only writes the payment to the till. The browser stores it, and then sends the form on to `confirm`."""
    forms.renew_token()
    till = current_till()
    tender = forms.text("tender")
    if tender not in (Tender.CASH, Tender.TERMINAL):
        abort(400)
    try:
        if till.payment is None:
            _require_seen()
            total_cents = forms.whole_number("total", 0, AMOUNT_CENTS_MAX)
            # A page that was opened before an upgrade sends no currency.
            currency = forms.text("currency") or settings().currency
            if currency != settings().currency:
                raise RefusedError(f"the shop's currency is now {settings().currency}, so nothing was sold")
            change_cents = _change_cents(total_cents, currency) if tender == Tender.CASH else None
            # The page did not show a book that a restore has taken out of the catalogue.
            till.basket = {it.book.book_id: it.item.quantity for it in owner_orders.price_lines(shop(), till.basket)}
            till.start_payment(Tender(tender), total_cents, change_cents, currency)
    except (InvalidInputError, RefusedError) as error:
        forms.show_error(error)
        return index()
    return redirect(url_for(".confirm"), 307)


@blueprint.post("/sale")
def confirm() -> ResponseReturnValue:
    forms.renew_token()
    till = current_till()
    if (payment := till.payment) is None:
        return redirect(url_for(".index"), 303)
    try:
        sale = owner_orders.sell_at_counter(
            shop(),
            payment.copies,
            payment.tender,
            key=payment.key,
            operator=operator(),
            shown_total_cents=payment.total_cents,
            shown_currency=payment.currency,
        )
    except owner_orders.KeyUsedError as error:
        _keep_unsold(payment, error.record)
        _finish(error.record, None)
        forms.show_error(RefusedError(f"{error}. Its books have been taken out of the basket"))
    except (InvalidInputError, RefusedError) as error:
        till.abort_payment(is_key_used=isinstance(error, owner_orders.RejectedError))
        forms.show_error(RefusedError(f"Nothing was sold, and the books are in the basket. {forms.error_text(error)}"))
    except ShopError as error:
        forms.show_error(error)
    else:
        _finish(sale, payment.change_cents)
        return redirect(url_for(".index"), 303)
    return index()


@blueprint.post("/returns/<order_id>")
@forms.once_for_each("line")
def take_return(order_id: str) -> ResponseReturnValue:
    """Refunds copies of one line of a sale. If the outcome is unknown, the error page offers the same form again."""
    tender = _refund_tender()
    try:
        line = forms.whole_number("line", 1, ITEMS_MAX)
        copies = forms.whole_number("copies", 1, QUANTITY_MAX)
        sale, refund = counter.return_copies(
            shop(),
            order_id,
            line,
            copies,
            key=forms.form_token(),
            shown_cents=request.form.get(f"shown-{line}", type=int),
            operator=operator(),
            tender=tender,
        )
    except (InvalidInputError, RefusedError) as error:
        forms.show_error(error)
        return index()
    # The next page keeps the sale and the tender, because the customer may return another line.
    next_page = url_for(".index", mode="return", code=sale.number, tender=tender)
    return forms.done(_return_text(sale, refund, line, copies), next_page, link=_url(sale))


@blueprint.get("/takings")
def takings() -> str:
    time_zone = settings().time_zone
    day = reports.today(time_zone)
    try:
        day = date.fromisoformat(request.args.get("day") or str(day))
    except ValueError:
        forms.show_error("enter the day like 2030-03-17")
    rows = counter.takings(shop(), day, time_zone)
    return render_template("counter/takings.html", day=day, rows=rows)


def _require_seen() -> None:
    if forms.text("seen") != current_till().version:
        raise RefusedError("the basket had changed, so this button did nothing. Check the basket and its total")


def _change_cents(total_cents: int, currency: str) -> int | None:
    if not (typed := forms.text("received")):
        return None
    try:
        received_cents = parse_amount(spelling.code(typed), currency)
    except ValueError as error:
        raise InvalidInputError(f"the cash received cannot be read: {error}", argument="received") from None
    if received_cents < total_cents:
        missing = money(total_cents - received_cents, currency)
        raise InvalidInputError(f"the cash is {missing} short, so nothing was sold", argument="received")
    return received_cents - total_cents


def _keep_unsold(payment: TillPayment, sale: ShopRecord) -> None:
    till = current_till()
    sold = {item.book_key: item.quantity for item in sale.items}
    # The read can fail, so it comes before any change to the till.
    lines = owner_orders.price_lines(shop(), payment.copies)
    till.abort_payment(is_key_used=True)
    for book, item in lines:
        till.add(book.book_id, -min(item.quantity, sold.get(book.key, 0)), sale.order_id)


def _finish(sale: ShopRecord, change_cents: int | None) -> None:
    assert sale.order is not None, "an approved order has its content"
    copies = count(sale.order.quantity, "copy", "copies")
    paid = _money_text(sale, sale.order.amount_cents, paid_by(sale))
    text = f"Sold {copies} for {paid}, as order {sale.number}."
    receipt = next((n for n, it in enumerate(entries_of(sale), 1) if it.kind is EntryKind.SALE and it.document), 0)
    till = current_till()
    till.payment = None
    till.last_sale = LastSale(sale.order_id, receipt, text, change_cents, sale.currency)
    if not office().store.activity(1, link=_url(sale)):
        record(text, _url(sale))


def _refund_tender() -> Tender | None:
    typed = forms.text("tender")
    try:
        return Tender(typed) if typed else None
    except ValueError:
        abort(400)


def _return_text(sale: ShopRecord, refund: BillRefund, line: int, copies: int) -> str:
    books = f"{count(copies, 'copy', 'copies')} of “{sale.items[line - 1].display_title}”"
    text = f"Returned {books} from order {sale.number}. {_refund_text(sale, refund)}"
    if sale.items_left:
        return text
    rest_cents = bills.require_bill(sale).refundable_cents
    if rest_cents:
        text += f" The other {money(rest_cents, sale.currency)} can be refunded on the order’s page."
    return text


def _refund_text(sale: ShopRecord, refund: BillRefund) -> str:
    """The text follows from the ledger, and not from the form, which may repeat an earlier one."""
    entries = (it for it in entries_of(sale) if it.kind is EntryKind.REFUND and it.reference == refund.refund_id)
    amount = _money_text(sale, refund.amount_cents, next((entry.method for entry in entries), ""))
    if not counter.is_refunded_by_stripe(sale):
        owed = f"Transfer {amount} to the customer, and then confirm that on the order’s page."
        return f"Pay back {amount}." if refund.state in RETURNED else owed
    if refund.state in OWED:
        return f"Stripe has not refunded {amount}. See the order’s page before you pay anything back."
    return f"Stripe refunds {amount} to the customer’s card, so do not pay it back yourself."


def _money_text(sale: ShopRecord, amount_cents: int, method: str) -> str:
    return moved(amount_cents, sale.currency, method) + " (simulated)" * is_simulated(sale)


def _url(sale: ShopRecord) -> str:
    return url_for("orders.show", order_id=sale.order_id)
