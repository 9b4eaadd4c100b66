"""The Counter page: a scan fills the basket, finds a sale to return, or receives, writes off or counts copies.

The form's token is the request id, so a scan whose response was lost can be repeated. The session holds the recent
deliveries and losses, for undoing. counter_sales.py has the payment and the return.
"""

from typing import Final, NamedTuple, TypedDict

from flask import Blueprint, flash, g, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import display_settings, operator, record, shop
from bookstore.back_office.display import count
from bookstore.back_office.pages.books import book_url
from bookstore.back_office.stock_display import stock_text
from bookstore.back_office.till import current_till
from bookstore.shop import storage
from bookstore.shop.books import browsing, levels, stock, stocktake
from bookstore.shop.checks.duties import till_warning
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError
from bookstore.shop.rules.accounts import ledger
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import accounts, counter, order_facts, owner_orders
from bookstore.shop.shop_book import ShopBook
from utils.domain.movements import MovementKind
from utils.domain.order import QUANTITY_MAX

blueprint = Blueprint("counter", __name__, url_prefix="/counter")
# The recent scans must fit into a cookie of 4 kB, also if every title is in a script that JSON escapes.
_RECENT_MAX: Final = 8
_NAME_LENGTH_MAX: Final = 48
_CODE_LENGTH_MAX: Final = 200
_MATCHES_MAX: Final = 10


class _Mode(NamedTuple):
    label: str
    verb: str
    past: str
    kind: MovementKind


_MODES: Final = {
    "sell": _Mode("Sell", "Add", "Added", MovementKind.SALE),
    "return": _Mode("Return", "Return", "Returned", MovementKind.RETURN),
    "receive": _Mode("Receive a delivery", "Receive", "Received", MovementKind.DELIVERY),
    "write-off": _Mode("Write off", "Write off", "Wrote off", MovementKind.LOSS),
    "count": _Mode("Stocktake", "Count", "Counted", MovementKind.COUNT),
}


class _Scanned(TypedDict):
    token: str
    book_id: str
    name: str
    difference: int
    mode: str


@blueprint.get("/")
def index() -> str:
    """Shows the counter. It offers the books that match the query's `code`, or the book whose id is in `added`."""
    mode = _mode()
    code = request.args.get("code", "")[:_CODE_LENGTH_MAX].strip()
    found = _identify(code, mode) if code and mode != "return" else None
    if added := request.args.get("added"):
        found = browsing.ScannedCode("", None, [browsing.book_with_id(shop(), added)])
    choices = found.candidates if found else ()
    if found and not choices and not found.isbn:
        choices = browsing.find_books(shop(), code, count=_MATCHES_MAX).books
    return render_template(
        "counter/index.html",
        till_warning=till_warning(display_settings()),
        mode=mode,
        modes=_MODES,
        code=code,
        copies=request.args.get("copies", 1, type=int),
        found=found,
        choices=choices,
        **_shown_in(mode, code),
    )


def _shown_in(mode: str, code: str) -> dict[str, object]:
    if mode == "sell":
        till = current_till()
        paying = owner_orders.price_lines(shop(), till.payment.copies if till.payment else {})
        return {"till": till, "lines": owner_orders.price_lines(shop(), till.basket), "paying": paying}
    if mode == "return":
        found = counter.find_sales(shop(), code) if code else []
        return {"sales": [(_Sale(record), record, lines) for record, lines in found]}
    return {"counts": stocktake.list_counts(shop())} if mode == "count" else {"recent": _recent()}


class _Sale:
    """An order as the form for a return shows it."""

    def __init__(self, record: ShopRecord) -> None:
        delivery = shop().require_customers().delivery(record)
        self.buyer = delivery.customer.name if delivery else order_facts.origin(record)
        self.paid_by = accounts.method_label(ledger.paid_by(record))
        self.is_simulated = record.bill is not None and ledger.is_simulated(record)
        self.objection = counter.why_no_return(record)
        # How the money is paid back by default. It is None if Stripe refunds it.
        self.tender = None if counter.is_refunded_by_stripe(record) else ledger.refund_tender(record)


@blueprint.post("/")
@forms.once_for_each("book")
def scan() -> ResponseReturnValue:
    mode = _mode()
    code = forms.text("code")[:_CODE_LENGTH_MAX]
    token = forms.form_token()
    copies_min = 0 if mode == "count" else 1
    try:
        copies = forms.whole_number("copies", copies_min, QUANTITY_MAX)
        book = None if mode == "return" else _book(code, mode)
        if book is None:
            # The page offers the sales or books that the code could mean.
            return redirect(url_for(".index", mode=mode, code=code, copies=copies), 303)
        if mode == "sell":
            return _add_to_basket(book, copies)
        if mode == "count":
            return _add_to_count(book, copies, token)
        difference = copies if mode == "receive" else -copies
        book = adjust(book, difference, _MODES[mode].kind, token)
    except ShopError as error:
        if isinstance(error, UnavailableError) and forms.text("book"):
            # The scan form cannot hold a choice. The error page sends the same choice again, with the same token.
            raise
        forms.show_error(error, error.argument or "code")
        return index()
    scanned = _Scanned(token=token, book_id=book.book_id, name=_short_name(book), difference=difference, mode=mode)
    session["scans"] = [scanned, *_recent()][:_RECENT_MAX]
    return report_adjustment(_MODES[mode].past, copies, book, mode)


def _short_name(book: ShopBook) -> str:
    marks = ", ".join(filter(None, (book.details.format, book.details.condition)))
    name = f"{book.title} ({marks})" if marks else book.title
    if len(name) > _NAME_LENGTH_MAX:
        return name[: _NAME_LENGTH_MAX - 1] + "…"
    return name


def _add_to_count(book: ShopBook, copies: int, token: str) -> ResponseReturnValue:
    counted = stocktake.add_scan(shop(), book, copies, request_id=token).copies
    flash(f"Counted {count(counted, 'copy', 'copies')} of “{book.title}” so far.")
    return redirect(url_for(".index", mode="count"), 303)


def _add_to_basket(book: ShopBook, copies: int) -> ResponseReturnValue:
    till = current_till()
    till.add(book.book_id, copies, forms.form_token())
    # If this response is lost, so is its cookie, and the same form must add the copies again.
    forms.renew_token()
    added = f"Added {count(copies, 'copy', 'copies')} of “{book.title}” to the basket"
    if till.basket.get(book.book_id, 0) > book.copies:
        flash(f"{added}, but too few are available. {stock_text(book)}", "notice")
    else:
        flash(f"{added}.")
    return redirect(url_for(".index"), 303)


@blueprint.post("/undo")
@forms.once_for_each("scan")
def undo() -> ResponseReturnValue:
    token = forms.text("scan")
    mode = _mode()
    scanned = next((each for each in _recent() if each["token"] == token), None)
    if scanned is None:
        flash("That scan was already undone, or is no longer among the recent ones.", "notice")
        return redirect(url_for(".index", mode=mode), 303)
    try:
        book = browsing.book_with_id(shop(), scanned["book_id"])
        book = adjust(book, -scanned["difference"], MovementKind.CORRECTION, f"undo {token}")
    except ShopError as error:
        forms.show_error(error)
        if isinstance(error, storage.TooFewCopiesError):
            flash("If this delivery never arrived, count the book instead.", "notice")
        return index()
    session["scans"] = [each for each in _recent() if each["token"] != token]
    undone = _MODES[scanned["mode"]].kind
    return report_adjustment(f"Undid the {undone} of", abs(scanned["difference"]), book, mode)


@blueprint.post("/counts")
@forms.once_for_each("save", "discard")
def finish_counts() -> ResponseReturnValue:
    """Discards or saves one book's count, or else saves all that the page showed."""
    counts = _shown_counts(only_id=forms.text("save") or forms.text("discard"))
    if forms.text("discard"):
        for book_id, counted in counts.items():
            stocktake.discard(shop(), book_id, counted)
    else:
        _save_counts(counts)
    if "errors" in g:
        return index()
    return redirect(url_for(".index", mode="count"), 303)


def _save_counts(counts: dict[str, stocktake.Count]) -> None:
    saved_books = 0
    try:
        for saved in stocktake.save(shop(), operator=operator(), counts=counts):
            book = saved.book
            if saved.problem:
                forms.show_error(RefusedError(f"the count of “{book.title}” was not saved: {saved.problem}"))
            else:
                saved_books += 1
                _record_count(book, saved.count)
            if book.missing:
                forms.show_error(RefusedError(f"“{book.title}” has too few copies. {levels.claims(shop(), book)}"))
    except ShopError as error:
        forms.show_error(error)
    flash(f"Saved the counts of {count(saved_books, 'book')}.", "message" if saved_books else "notice")


def _record_count(book: ShopBook, counted: stocktake.Count) -> None:
    difference = counted.copies - counted.seen.copies
    if difference:
        record(f"Changed the stock of “{book.title}” by {difference:+,} in a stocktake.", book_url(book))


def _shown_counts(only_id: str) -> dict[str, stocktake.Count]:
    """Returns the counts that are as the page showed them. The tally is shared, so somebody may still be scanning."""
    counts = {}
    for book, counted in reversed(stocktake.list_counts(shop())):
        if only_id not in ("", book.book_id) or not (shown := forms.text(f"count-{book.book_id}")):
            continue
        if shown == counted.version:
            counts[book.book_id] = counted
        else:
            forms.show_error(RefusedError(f"“{book.title}” has been scanned again, so its count stays in the list"))
    return counts


def _mode() -> str:
    mode = request.values.get("mode", "")
    return mode if mode in _MODES else "sell"


def _identify(code: str, mode: str) -> browsing.ScannedCode:
    """A delivery or a count may be of an item that has no stock."""
    return browsing.identify(shop(), code, is_sale=mode in ("sell", "write-off"))


def _book(code: str, mode: str) -> ShopBook | None:
    if book_id := forms.text("book"):
        return browsing.book_with_id(shop(), book_id)
    if not code:
        raise InvalidInputError("scan or type an ISBN, an SKU or a title")
    return _identify(code, mode).book


def _recent() -> list[_Scanned]:
    """Returns the scans that can be undone. It skips the sales and the scans without a mode of earlier releases."""
    return [each for each in session.get("scans", ()) if each.get("mode", "sell") != "sell"]


def adjust(book: ShopBook, difference: int, kind: MovementKind, request_id: str) -> ShopBook:
    return stock.adjust_stock(shop(), book, difference, request_id=request_id, kind=kind, operator=operator()).book


def report_adjustment(action: str, copies: int, book: ShopBook, mode: str | None = None) -> ResponseReturnValue:
    message = f"{action} {count(copies, 'copy', 'copies')} of “{book.title}” at the counter. {stock_text(book)}"
    return forms.done(message, url_for(".index", mode=mode), link=book_url(book))
