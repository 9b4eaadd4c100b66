"""Builds JSON responses, whose schemas are in utils/api/bookstore.yaml."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
from flask import Response

from orchestrator.model.problems import BookAmbiguous, Problem, TotalRaised
from utils.domain.order import Book, Reason
from utils.domain.order_record import OrderRecord, OrderState, Refund
from utils.observe import tracing

# The `status` field of a response for each order state.
STATUSES: Final = {
    OrderState.PENDING: "PENDING",
    OrderState.APPROVED: "Order Approved",
    OrderState.REJECTED: "Order Rejected",
}


def json_response(value: object, *, status: int = 200, headers: dict[str, str] | None = None) -> Response:
    return Response(msgspec.json.encode(value), status=status, headers=headers, mimetype="application/json")


def order_location(order_id: str) -> str:
    return f"/v2/orders/{order_id}"


def order_response(record: OrderRecord) -> dict[str, Any]:
    """Returns a body that conforms to the OpenAPI schema `Order`, and also to `EndedOrder` for a completed order."""
    order = record.order
    body: dict[str, Any] = {
        "orderId": record.order_id,
        "status": STATUSES[record.state],
        "suggestedBooks": (
            books_response(order.suggested_books) if order and record.state is OrderState.APPROVED else []
        ),
        "reasons": record.reasons,
        "riskScore": record.risk_score,
    }
    if record.confirmation_code:
        body["confirmationCode"] = record.confirmation_code
    if record.orders_ahead is not None:
        body["ordersAhead"] = record.orders_ahead
    if order is not None:
        body["amountCents"] = order.amount_cents
        body["clock"] = tracing.without_entry(order.clock)
    if record.refund is not None:
        body["refund"] = refund_response(record.refund)
    if record.sent is not None:
        body["sentAt"] = _time(record.sent.sent_at_ms)
    return body


def refund_response(refund: Refund) -> dict[str, str]:
    body = {
        "status": "REFUNDED" if refund.refund_code else "REQUESTED",
        "reason": refund.reason,
        "requestedAt": _time(refund.requested_at_ms),
    }
    if refund.refund_code:
        body["refundCode"] = refund.refund_code
    return body


def _time(unix_ms: int) -> str:
    return datetime.fromtimestamp(unix_ms / 1_000, UTC).isoformat()


def books_response(books: Sequence[Book]) -> list[dict[str, str]]:
    return [{"bookId": book.book_id, "title": book.title, "author": book.author} for book in books]


def problem_response(problem: Problem) -> Response:
    """Returns the error response, with Retry-After and Location headers where they apply."""
    headers: dict[str, str] = {}
    if problem.retry_after_s is not None:
        headers["Retry-After"] = str(problem.retry_after_s)
    if problem.order_id:
        headers["Location"] = order_location(problem.order_id)
    body = error_response(problem.code, problem.message, problem.reasons, problem.order_id)
    if isinstance(problem, TotalRaised):
        body["totalCents"] = problem.total_cents
    if isinstance(problem, BookAmbiguous):
        body["candidates"] = [
            {
                "bookId": book.book_id,
                "title": book.title,
                "author": book.author,
                "isbn": book.isbn,
                "format": book.format,
                "condition": book.condition,
            }
            for book in problem.candidates
        ]
    return json_response(body, status=problem.status, headers=headers)


def error_response(code: str, message: str, reasons: tuple[Reason, ...] = (), order_id: str = "") -> dict[str, Any]:
    error: dict[str, Any] = {"code": code, "message": message}
    if reasons:
        error["reasons"] = reasons
    return {"error": error, "orderId": order_id} if order_id else {"error": error}
