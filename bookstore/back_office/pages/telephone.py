"""The form for a telephone order. The form itself holds the draft, so no customer data reaches a cookie or a URL.

Every step posts the whole form and keeps its token, which is the order's idempotency key.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any, Final

from flask import Blueprint, g, render_template, request, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import operator, settings, shop
from bookstore.shop.books import browsing
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.sales import owner_orders, telephone
from bookstore.shop.shop_book import ShopBook
from utils.domain.amounts import Amounts
from utils.domain.money import AMOUNT_CENTS_MAX
from utils.domain.order import QUANTITY_MAX, TITLE_LENGTH_MAX, Address

blueprint = Blueprint("telephone", __name__, url_prefix="/telephone")
_MATCHES_MAX: Final = 10


@blueprint.get("/")
def new() -> str:
    return _page(Counter())


@blueprint.post("/")
def submit() -> ResponseReturnValue:
    """If the outcome is unknown, the error page offers the same form again."""
    copies, step = _copies(), forms.text("step")
    try:
        # A book that was typed but not added must not be left out of the order unnoticed.
        if forms.text("code") or forms.text("add"):
            return _add_book(copies)
        if step == "place" and "errors" not in g:
            return _place(copies)
        if step:
            return _page(copies, amounts=owner_orders.quote_telephone_order(shop(), copies, _caller()))
    except telephone.MistakesError as error:
        for field, message in error.mistakes.items():
            forms.show_error(message, field)
        if not copies:
            forms.show_error("add at least one book", "code")
    except InvalidInputError as error:
        forms.show_error(error, "code")
    except RefusedError as error:
        if isinstance(error, owner_orders.RejectedError):
            forms.renew_token()
        forms.show_error(RefusedError(f"Nothing was ordered. {forms.error_text(error)}"))
    return _page(copies)


def _copies() -> Counter[str]:
    copies: Counter[str] = Counter()
    for book_id in request.form.getlist("book"):
        try:
            if book_id != forms.text("remove"):
                copies[book_id] = forms.whole_number(f"copies-{book_id}", 1, QUANTITY_MAX)
        except InvalidInputError as error:
            copies[book_id] = 1
            forms.show_error(error)
    return copies


def _caller() -> telephone.Caller:
    address = Address(*map(forms.text, Address.__struct_fields__))
    name, contact, delivery, payment = map(forms.text, ("name", "contact", "delivery", "payment"))
    return telephone.Caller(name, contact, delivery, payment, address)


def _add_book(copies: Counter[str]) -> str:
    if not (book_id := forms.text("add")):
        code = forms.text("code")[:TITLE_LENGTH_MAX]
        found = browsing.identify(shop(), code, is_sale=True)
        if found.book is None:
            if choices := found.candidates or browsing.find_books(shop(), code, count=_MATCHES_MAX).books:
                return _page(copies, choices=choices)
            raise InvalidInputError(f"no book matches “{code}”")
        book_id = found.book.book_id
    owner_orders.check_copies(more := copies + Counter([book_id]))
    return _page(more)


def _place(copies: Counter[str]) -> ResponseReturnValue:
    total_cents, remark = forms.whole_number("total", 0, AMOUNT_CENTS_MAX), ""
    shown: dict[str, Any] = {"shown_total_cents": total_cents, "shown_currency": forms.text("currency")}
    try:
        order = owner_orders.enter_telephone_order(
            shop(), copies, _caller(), key=forms.form_token(), operator=operator(), **shown
        )
    except owner_orders.KeyUsedError as error:
        order, remark = error.record, f" {forms.error_text(error)}"
    url = url_for("orders.show", order_id=order.order_id)
    return forms.done(f"Entered telephone order {order.number}.{remark}", url, link=url)


def _page(copies: Counter[str], *, choices: Sequence[ShopBook] = (), amounts: Amounts | None = None) -> str:
    return render_template(
        "telephone/new.html",
        lines=owner_orders.price_lines(shop(), copies),
        offer=telephone.offer(settings()),
        choices=choices,
        amounts=None if "errors" in g else amounts,
    )
