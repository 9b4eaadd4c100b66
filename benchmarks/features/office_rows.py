"""The rows for the back office."""

from dataclasses import replace
from typing import Final

from benchmarks.features.calls import LOG_IN, SET_PASSWORD
from benchmarks.features.rows import PREVIOUS, Form, Job, Request, Row

ORDER_PAGE: Final = Request("/office/orders/{order.id}", shows="{order.name}")

_DAYS: Final = "first_day={first_day}&last_day={last_day}"
_ORDERS: Final = "/office/orders/"
_BOOK: Final = "/office/books/{own_book.book_id}"
_COUNTER: Final = "/office/counter/"
_CALLER: Final = {
    "name": "Mary Webb",
    "contact": "{unique}@example.com",
    "delivery": "Collect",
    "payment": "onCollection",
}
_LOG_OUT: Final = Form("/office/logout", on="/office/activity/")


def _change(order: str, action: str, *before: Row, **fields: str) -> Form:
    """Returns the row for a form on the page of the sample `order`."""
    page = f"/office/orders/{{{order}.id}}"
    return Form(f"{page}/{action}", on=page, before=before, fields=fields)


def _scan(mode: str) -> Form:
    return Form(_COUNTER, on=f"{_COUNTER}?mode={mode}", fields={"code": "{own_book.details.isbn}"}, note=mode)


_READY: Final = _change("to_collect", "ready")
_COLLECTED: Final = _change("to_collect", "collected")
_ADD_TO_CALL: Final = Form("/office/telephone/", status=200, fields={"code": "{own_book.details.isbn}"}, note="a book")
_QUOTE_CALL: Final = Form(
    "/office/telephone/",
    status=200,
    on=PREVIOUS,
    before=(_ADD_TO_CALL,),
    fields=_CALLER | {"step": "total"},
    note="total",
)
_SELL_TOO_MANY: Final = replace(_scan("sell"), fields={"code": "{own_book.details.isbn}", "copies": "4"})
_PAY: Final = Form(_COUNTER + "payment", on=PREVIOUS, before=(_scan("sell"),), fields={"tender": "cash"}, shows="Sold")
_UPLOAD: Final = Form("/office/imports/", files={"file": "{book_list}"}, note="one book", shows="Import 1 change")

READS: Final = (
    Request("/office/"),
    Request("/office/activity/"),
    Request("/office/static/office.css"),
    ORDER_PAGE,
    Request(_ORDERS),
    Request(_ORDERS + "?view=to-pack"),
    Request(_ORDERS + "?view=rejected"),
    Request(_ORDERS + "?customer={order.id}", shows="{order}"),
    Request(_ORDERS + "?q={order}", shows="{order.name}"),
    Request(_ORDERS + "?q={order.contact}", shows="{order}"),
    Request(_ORDERS + "?q={order.name}", Job.ORDERS_CSV, shows="{order}"),
    Form(_ORDERS, fields={"q": "{order}"}, shows="{order.name}"),
    Request("/office/orders/{order.id}/address"),
    Request("/office/orders/{order.id}/contact"),
    Request("/office/orders/{order.id}/refund"),
    Request("/office/orders/{order.id}/invoices/{invoice_entry}"),
    Request("/office/orders/slips?order={order.id}", shows="{order.name}"),
    Request("/office/orders/slips?{hundred_orders}", Job.ALL),
    Request("/office/orders/slips", Job.ALL, status=303),
    Request("/office/orders/slips.css"),
    Request("/office/books/"),
    Request("/office/books/?page=5"),
    Request("/office/books/?show=low"),
    Request("/office/books/?q={book.title}", shows="{book.title}"),
    Request("/office/books/{book.book_id}", shows="{book.title}"),
    Request("/office/books/new"),
    Request("/office/books/covers/{book.details.cover}.webp"),
    Request("/office/books/export.csv", Job.BOOKS_CSV),
    Request("/office/books/export.xlsx", Job.BOOKS_XLSX),
    Request("/office/imports/"),
    Request(_COUNTER),
    Request(_COUNTER + "?code={book.title}"),
    Request(_COUNTER + "?mode=return&code={order}"),
    Request(_COUNTER + "?mode=return&code={book.details.isbn}"),
    Request(_COUNTER + "takings", Job.LEDGER_CSV),
    Request("/office/telephone/"),
    Request("/office/accounts/?" + _DAYS, Job.LEDGER_CSV),
    Request("/office/accounts/?download=csv&" + _DAYS, Job.ORDERS_CSV),
    Request("/office/accounts/?download=ledger-csv&" + _DAYS, Job.LEDGER_CSV),
    Request("/office/accounts/invoices?" + _DAYS, Job.INVOICES),
    Request("/office/invoices.css"),
    Request("/office/letterhead.png"),
    Request("/office/settings/"),
    Request("/office/settings/details"),
    Request("/office/settings/storefront"),
    Request("/office/settings/delivery"),
    Request("/office/settings/publishers"),
    Request("/office/settings/payments"),
    Request("/office/settings/notice.png"),
)

CHANGES: Final = (
    _change("unpaid", "payment"),
    _change("paid", "reverse", entry="{payment_entry}"),
    _change("overpaid", "settle"),
    _change("emptied", "keep"),
    _change("paid", "note", note="Fragile"),
    _change("unpaid", "cancel"),
    _change("shipped_unpaid", "returned"),
    _change("in_review", "approve"),
    _change("held", "release"),
    _change("withdrawn", "close-withdrawals"),
    _change("paid", "ship"),
    _change("shipped", "unship"),
    _READY,
    _change("to_collect", "not-ready", _READY),
    _COLLECTED,
    _change("to_collect", "not-collected", _COLLECTED),
    _change("mailed", "resend", message="1"),
    _change("refunded", "refunded"),
    _change("shipped", "erase"),
    Form("/office/orders/{paid.id}/address", fields={"street": "3 Quay Street"}),
    Form("/office/orders/{paid.id}/contact", fields={"contact": "{unique}@example.com"}),
    Form("/office/orders/{paid.id}/refund", fields={"reason": "Returned", "shown": "{paid.total_cents}"}),
    Form("/office/orders/ship", on="/office/orders/slips?order={paid.id}", shows="Marked 1 order"),
    Form("/office/books/new", fields={"title": "Tide Tables {unique}", "price": "12.50"}),
    Form(_BOOK, fields={"price": "99.00"}, note="price"),
    Form(_BOOK, fields={"copies": "7"}, note="count"),
    Form(_BOOK + "/remove", on=_BOOK, form_of=_BOOK, shows="Removed"),
    Form(_BOOK + "/cover", on=_BOOK, form_of=_BOOK, files={"image": "{image}"}, shows="Uploaded"),
    _UPLOAD,
    Request("/office/imports/{import_id}", before=(_UPLOAD,)),
    Form("/office/imports/{import_id}/preview", on=PREVIOUS, before=(_UPLOAD,)),
    Form("/office/imports/{import_id}/apply", on=PREVIOUS, before=(_UPLOAD,)),
    _scan("sell"),
    _scan("receive"),
    _scan("count"),
    Form(_COUNTER + "undo", on=PREVIOUS, before=(_scan("receive"),), press="scan", shows="Undid"),
    Form(_COUNTER + "counts", on=PREVIOUS, before=(_scan("count"),), shows="Saved the counts"),
    Form(_COUNTER + "basket", on=PREVIOUS, before=(_scan("sell"),), press="empty"),
    _PAY,
    Form(_COUNTER + "found", on=_COUNTER, before=(_SELL_TOO_MANY,), press="book", shows="Counted in"),
    Form(
        _COUNTER + "returns/{shipped.id}", on=_COUNTER + "?mode=return&code={shipped}", press="line", shows="Returned"
    ),
    _ADD_TO_CALL,
    _QUOTE_CALL,
    Form("/office/telephone/", on=PREVIOUS, before=(_QUOTE_CALL,), fields={"step": "place"}, note="order"),
    Form("/office/settings/storefront", fields={"welcome": "Welcome {unique}"}),
    Request("/office/password/{password_token}"),
    SET_PASSWORD,
    _LOG_OUT,
    Request(LOG_IN.target, before=(_LOG_OUT,)),
    replace(LOG_IN, before=(_LOG_OUT,)),
)

UNTIMED: Final = (
    Form(_COUNTER + "sale", untimed="the row of the payment, which passes its form on, includes it"),
    Form("/office/orders/{paid.id}/waive", untimed="it needs a participant that has lost its vote"),
    Request("/office/settings/catch-up", untimed="it needs a shop that has lost changes"),
    Form("/office/settings/catch-up", untimed="it needs a shop that has lost changes"),
)
