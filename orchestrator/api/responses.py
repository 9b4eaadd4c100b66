"""Builds JSON responses, whose schemas are in utils/api/bookstore.yaml."""

from collections.abc import Sequence
from typing import Any, Final

import msgspec
from flask import Response

from orchestrator.api.customer_messages import pause_notice, problem_message, translated_reasons, without_accusation
from orchestrator.model.problems import BookAmbiguous, Problem, TotalRaised
from utils.clocks.vector_clock import VectorClock
from utils.domain.amounts import Amounts
from utils.domain.delivery import DeliveryOption
from utils.domain.money import decimals
from utils.domain.order import Book, PaymentMethod, Reason
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.settings.country import home_country
from utils.settings.schema import DEMONSTRATION, ShopSettings

# The `status` field of a response for each order state.
STATUSES: Final = {
    OrderState.PENDING: "PENDING",
    OrderState.APPROVED: "Order Approved",
    OrderState.REJECTED: "Order Rejected",
}


class _OrderEssentials(msgspec.Struct, rename="camel"):
    """The fields that clients and the page rely on."""

    order_id: str
    status: str
    suggested_books: tuple[dict[str, str], ...] = ()
    reasons: tuple[Any, ...] = ()
    order_number: str = ""
    order_path: str = ""
    currency_decimals: int = 0


def json_response(value: object, *, status: int = 200, headers: dict[str, str] | None = None) -> Response:
    return Response(msgspec.json.encode(value), status=status, headers=headers, mimetype="application/json")


def order_json_response(body: dict[str, Any], *, status: int = 200, headers: dict[str, str] | None = None) -> Response:
    """Raises msgspec.ValidationError if a bug has spoilt the body, which would leave the client without its order."""
    msgspec.convert(body, _OrderEssentials)
    return json_response(body, status=status, headers=headers)


def non_empty(**fields: object) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}


def order_location(order_id: str) -> str:
    return f"/v2/orders/{order_id}"


def shows_internals(settings: ShopSettings | None, record: OrderRecord | None = None) -> bool:
    """Returns whether a response may have risk scores, clocks, traces, node names and refund reasons.

    Only a demonstration shop shows them, and never for a real order, because the settings may be outdated. A shop
    whose settings are not known may be live.
    """
    is_real = record is not None and record.order is not None and record.order.terms is not None
    return settings is not None and not settings.is_live and not is_real


def public_reasons(record: OrderRecord, settings: ShopSettings | None) -> tuple[Reason, ...]:
    if shows_internals(settings, record):
        return record.reasons
    return tuple(dict.fromkeys(map(without_accusation, record.reasons)))


def public_suggestions(record: OrderRecord, settings: ShopSettings | None) -> tuple[Book, ...]:
    """Only a demonstration shows suggestions that may depend on the purchases of the contact that somebody typed."""
    order = record.order
    if order is not None and (order.has_basket_only_suggestions or shows_internals(settings, record)):
        return order.suggested_books
    return ()


def order_response(record: OrderRecord, settings: ShopSettings | None = DEMONSTRATION) -> dict[str, Any]:
    """Returns a body that conforms to the OpenAPI schema `Order`, and also to `EndedOrder` for a completed order."""
    internals = shows_internals(settings, record)
    order = record.order
    suggested = public_suggestions(record, settings) if record.state is OrderState.APPROVED else ()
    body: dict[str, Any] = {
        "orderId": record.order_id,
        "status": STATUSES[record.state],
        "suggestedBooks": [book_response(book) for book in suggested],
        "reasons": translated_reasons(public_reasons(record, settings), settings),
    }
    if internals:
        body["riskScore"] = record.risk_score
    if record.confirmation_code:
        body["confirmationCode"] = record.confirmation_code
    if record.orders_ahead is not None:
        body["ordersAhead"] = record.orders_ahead
    if order is not None:
        body["orderNumber"] = record.number
        body["currency"] = order.currency
        body["currencyDecimals"] = decimals(order.currency)
        body["amountCents"] = order.amount_cents
        body |= amounts_response(order.amounts)
        if internals:
            body["clock"] = VectorClock(order.clock).counts
    return body


def amounts_response(amounts: Amounts) -> dict[str, Any]:
    """Returns the fields that an order and a quote have in common."""
    body = {"shippingCents": amounts.shipping_cents, "taxCents": amounts.tax_cents}
    return {**body, "adjustments": amounts.adjustments} if amounts.adjustments else body


def shop_response(
    settings: ShopSettings, *, sends_email: bool, unavailable: Sequence[PaymentMethod] = ()
) -> dict[str, Any]:
    """Returns a body that conforms to the OpenAPI schema `Shop`."""
    days = {PaymentMethod.PREPAYMENT: settings.prepayment, PaymentMethod.ON_COLLECTION: settings.on_collection}
    body: dict[str, Any] = {
        "name": settings.name,
        "email": settings.email,
        "phone": settings.phone,
        "address": settings.address,
        "url": settings.url,
        "currency": settings.currency,
        "currencyDecimals": decimals(settings.currency),
        "locale": settings.locale,
        "timeZone": settings.time_zone,
        "live": settings.is_live,
        "sendsEmail": sends_email,
        "texts": msgspec.structs.asdict(settings.texts),
        "tax": {"percent": settings.tax.standard_percent, "byCountry": settings.tax.by_country},
        "delivery": list(map(_option_response, settings.delivery)),
        "paymentMethods": settings.payment_methods,
        "paymentDays": {method.value: details.days for method, details in days.items() if details},
    }
    if settings.is_paused:
        body["pauseNotice"] = pause_notice(settings)
    return body | non_empty(unavailablePaymentMethods=unavailable, homeCountry=home_country(settings))


def _option_response(option: DeliveryOption) -> dict[str, Any]:
    flat_price = {"flatFromCents": option.flat_from_cents, "flatPriceCents": option.flat_price_cents}
    return {
        "name": option.name,
        "countries": option.countries,
        "priceCents": option.price_cents,
        "eachFurtherBookCents": option.each_further_book_cents,
        "freeFromCents": option.free_from_cents,
        **({} if option.flat_from_cents is None else flat_price),
        "collect": option.collect,
        "time": option.time,
    }


def book_response(book: Book) -> dict[str, str]:
    return {"bookId": book.book_id, "title": book.title, "author": book.author}


def problem_response(problem: Problem, settings: ShopSettings | None = None) -> Response:
    """Returns the error response, with Retry-After and Location headers where they apply.

    Its messages are English unless `settings` name another language.
    """
    headers: dict[str, str] = {}
    if problem.retry_after_s is not None:
        headers["Retry-After"] = str(problem.retry_after_s)
    if problem.order_id:
        headers["Location"] = order_location(problem.order_id)
    message, reasons = problem_message(problem, settings), translated_reasons(problem.reasons, settings)
    body = error_response(problem.code, message, reasons, problem.order_id)
    if isinstance(problem, TotalRaised):
        body["totalCents"] = problem.total_cents
    if isinstance(problem, BookAmbiguous):
        body["candidates"] = [
            book_response(book.book) | {"isbn": book.isbn, "format": book.format, "condition": book.condition}
            for book in problem.candidates
        ]
    return json_response(body, status=problem.status, headers=headers)


def error_response(code: str, message: str, reasons: tuple[Reason, ...] = (), order_id: str = "") -> dict[str, Any]:
    return {"error": {"code": code, "message": message, **non_empty(reasons=reasons)}, **non_empty(orderId=order_id)}
