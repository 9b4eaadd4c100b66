"""The rows for the REST API and the storefront."""

from typing import Final

from benchmarks.features.rows import PREVIOUS, Form, Job, Request, Rest

_STATEMENT: Final = {"name": "{shipped.name}", "number": "{shipped.number}", "email": "{shipped.contact}"}
_REVIEW: Final = Form("/withdraw", status=200, fields=_STATEMENT | {"step": "review"}, note="review")
_CANCEL_PATH: Final = "/order/{unpaid.id}/{unpaid.secret}/cancel"
_WITHDRAW_PATH: Final = "/order/{shipped.id}/{shipped.secret}/withdraw"
_NOT_LIVE: Final = "only a demonstration shows an order's events"

READS: Final = (
    Rest("/"),
    Rest("/openapi.yaml"),
    Rest("/healthz"),
    Rest("/readyz"),
    Rest("/readyz/checkout"),
    Rest("/shop"),
    Rest("/v2/shop"),
    Rest("/quote", method="POST", body="basket"),
    Rest("/v2/quote", method="POST", body="basket"),
    Rest("/v2/checkout/check", method="POST", body="checkout"),
    Rest("/v2/checkout/outcome", method="POST", headers={"Idempotency-Key": "{order.idempotency_key}"}),
    Rest("/v2/orders/{order.id}", shows="Order Approved"),
    Rest("/books", Job.BOOKS_CSV, shows="{book.book_id}"),
    Rest("/books?limit=50&offset=100"),
    Rest("/books?id={book.book_id}", shows="{book.title}"),
    Rest("/books/{book.book_id}", shows="{book.title}"),
    Rest("/books/search?q={book.title}", shows="{book.book_id}"),
    Rest("/books/search?q=a story about {unique}"),
    Rest("/books/recommendations?id={own_book.book_id}"),
    Rest("/api/database/stock/{book.book_id}"),
    Request("/"),
    Request("/?page=5&sort=price"),
    Request("/?q={book.title}", shows="{book.title}"),
    Request("/?q=the&format=Paperback&stock=1&sort=title"),
    Request("/book/{own_book.book_id}", shows="{own_book.title}"),
    Request("/book/", status=404),
    Request("/basket"),
    Request("/info/terms"),
    Request("/info/", status=404),
    Request("/robots.txt"),
    Request("/sitemap.xml"),
    Request("/sitemap-1.xml", Job.BOOKS_CSV),
    Request("/brand/logo.png"),
    Request("/brand/icon.png"),
    Request("/brand/theme.css"),
    Request("/brand/notice.png"),
    Request("/covers/{book.details.cover}.webp"),
    Request("/covers/generated/{own_book.book_id}.svg"),
    Request("/covers/generated/{own_book.book_id}.png"),
    Request("/invoices/{order.id}/{invoice_secret}/{invoice_entry}"),
    Request("/invoices/{order.id}", status=404),
    Request("/invoices/style.css"),
    Request("/order"),
    Request("/order/{order.id}/{order.secret}", shows="{order}"),
    Request("/order/{order.id}/{order.secret}/withdraw"),
    Request("/order/{order.id}", status=404),
    Request("/order/{order.id}", method="POST", status=404),
    Request("/withdraw"),
    Request("/withdraw/{order.id}", status=404),
    Request("/withdraw/{order.id}", method="POST", status=404),
)

CHANGES: Final = (
    Rest("/checkout", method="POST", body="checkout", shows="Order Approved"),
    Rest("/v2/checkout", method="POST", body="checkout", headers={"Prefer": "wait=20"}, shows="Order Approved"),
    Rest("/v2/orders/{by_card.id}/cancel", method="POST"),
    Request(_CANCEL_PATH),
    Form(_CANCEL_PATH),
    Form("/order", status=200, fields={"number": "{paid.number}", "email": "{paid.contact}"}),
    Form("/withdraw", status=200, on=PREVIOUS, before=(_REVIEW,), fields={"step": "confirm"}),
    Form(_WITHDRAW_PATH, status=200, fields={"step": "confirm"}),
)

UNTIMED: Final = (
    Rest("/v2/orders/{order.id}/trace", untimed=_NOT_LIVE),
    Rest("/v2/orders/{order.id}/clock", untimed=_NOT_LIVE),
)
