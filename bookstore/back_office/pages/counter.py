"""The Counter page: sells a copy or receives a delivery with each scan.

A scan takes only copies that no online order has reserved, in one transaction of the database. The form's token is the
request id, so a scan whose response was lost can be repeated. The session holds the recent scans, for undoing.
"""

from typing import Final, TypedDict

from flask import Blueprint, flash, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import shop
from bookstore.back_office.display import count, money
from bookstore.shop.books import browsing, stock
from bookstore.shop.errors import InvalidInputError, ShopError, UnavailableError
from bookstore.shop.shop_book import ShopBook
from utils.domain.order import QUANTITY_MAX

blueprint = Blueprint("counter", __name__, url_prefix="/counter")
# The recent scans must fit into a cookie of 4 kB, also if every title is in a script that JSON escapes.
_RECENT_MAX: Final = 8
_NAME_LENGTH_MAX: Final = 48
_CODE_LENGTH_MAX: Final = 200
_MATCHES_MAX: Final = 10


class _Scanned(TypedDict):
    token: str
    book_id: str
    name: str
    price: str
    difference: int


@blueprint.get("/")
def index() -> str:
    """With a `code` in the query, offers the books that it could stand for, and with an `added` id that book."""
    is_sale, code = request.values.get("mode") != "receive", request.args.get("code", "")[:_CODE_LENGTH_MAX].strip()
    found = browsing.identify(shop(), code, is_sale=is_sale) if code else None
    if added := request.args.get("added"):
        found = browsing.Scan("", None, [browsing.book_with_id(shop(), added)])
    choices = found.candidates if found else ()
    if found and not choices and not found.isbn:
        choices = browsing.find_books(shop(), code, count=_MATCHES_MAX).books
    return render_template(
        "counter/index.html",
        mode="sell" if is_sale else "receive",
        code=code,
        copies=request.args.get("copies", 1, type=int),
        found=found,
        choices=choices,
        recent=_recent(),
    )


@blueprint.post("/")
def scan() -> ResponseReturnValue:
    mode, code = forms.text("mode"), forms.text("code")[:_CODE_LENGTH_MAX]
    is_sale = mode != "receive"
    try:
        copies = forms.whole_number("copies", 1, QUANTITY_MAX)
        if not (book := _book(code, is_sale=is_sale)):
            return redirect(url_for(".index", mode=mode, code=code, copies=copies), 303)
        difference = -copies if is_sale else copies
        book = stock.adjust_stock(shop(), book, difference, request_id=forms.form_token()).book
    except ShopError as error:
        if isinstance(error, UnavailableError) and forms.text("book"):
            # The scan form cannot hold a choice. The error page sends the same choice again, with the same token.
            raise
        forms.show_error(error, error.argument or "code")
        return index()
    marks = ", ".join(filter(None, (book.details.format, book.details.condition)))
    name = f"{book.title} ({marks})" if marks else book.title
    name = name if len(name) <= _NAME_LENGTH_MAX else name[: _NAME_LENGTH_MAX - 1] + "…"
    price = money(book.price_cents * copies, book.currency) if is_sale else ""
    scanned = _Scanned(token=forms.form_token(), book_id=book.book_id, name=name, price=price, difference=difference)
    session["scans"] = [scanned, *_recent()][:_RECENT_MAX]
    return _done(f"{'Sold' if is_sale else 'Received'} {count(copies, 'copy', 'copies')} of", book, mode)


@blueprint.post("/undo")
def undo() -> ResponseReturnValue:
    token, mode = forms.text("scan"), forms.text("mode")
    if not (scanned := next((each for each in _recent() if each["token"] == token), None)):
        flash("That scan was already undone, or is no longer among the recent ones.", "notice")
        return redirect(url_for(".index", mode=mode), 303)
    try:
        book = browsing.book_with_id(shop(), scanned["book_id"])
        book = stock.adjust_stock(shop(), book, -scanned["difference"], request_id=f"undo {token}").book
    except ShopError as error:
        forms.show_error(error)
        return index()
    session["scans"] = [each for each in _recent() if each["token"] != token]
    kind = "sale" if scanned["difference"] < 0 else "delivery"
    return _done(f"Undid the {kind} of {count(abs(scanned['difference']), 'copy', 'copies')} of", book, mode)


def _book(code: str, *, is_sale: bool) -> ShopBook | None:
    if book_id := forms.text("book"):
        return browsing.book_with_id(shop(), book_id)
    if not code:
        raise InvalidInputError("scan or type an ISBN, an SKU or a title")
    return browsing.identify(shop(), code, is_sale=is_sale).book


def _recent() -> list[_Scanned]:
    return list(session.get("scans", ()))


def _done(action: str, book: ShopBook, mode: str) -> ResponseReturnValue:
    message = f"{action} “{book.title}” at the counter. {book.copies:,} in stock."
    return forms.done(message, url_for(".index", mode=mode), link=url_for("books.show", book_id=book.book_id))
