"""Exceptions that the application converts to REST error responses.

A 5xx status never means that an order was rejected.
"""

from collections.abc import Sequence
from typing import ClassVar, Final, Self

from utils.catalogue import CatalogueBook
from utils.domain.order import Reason


class Problem(Exception):
    """An error response. Its human-readable message must not contain card data or other values from the body."""

    status: ClassVar[int]
    code: ClassVar[str]
    # None if the client should not retry.
    retry_after_s: ClassVar[int | None]

    def __init_subclass__(cls, *, status: int, code: str, retry_after_s: int | None = None) -> None:
        cls.status = status
        cls.code = code
        cls.retry_after_s = retry_after_s

    def __init__(self, message: str, *, reasons: tuple[Reason, ...] = (), order_id: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.reasons = reasons
        self.order_id = order_id

    @classmethod
    def about(cls, field: str, code: str, message: str) -> Self:
        """Returns a problem whose only reason is the field at this JSON pointer."""
        return cls(message, reasons=(Reason(code, message, field),))


class BodyInvalid(Problem, status=400, code="body_invalid"):
    """The body is not strict JSON (json_body.py), or not an object."""


class RequestInvalid(Problem, status=400, code="request_invalid"):
    """A field has the wrong type or is outside its limits. `reasons` names the field."""


class NotOffered(RequestInvalid, status=400, code="request_invalid"):
    """The shop's current settings do not allow a field's value. Earlier settings may have allowed it."""


class TotalTooHigh(RequestInvalid, status=400, code="request_invalid"):
    """The order's total exceeds the limit for a single payment."""


class KeyInvalid(Problem, status=400, code="idempotency_key_invalid"):
    """The Idempotency-Key is malformed or missing."""


class QueryInvalid(Problem, status=400, code="query_invalid"):
    """A query-string parameter is missing or outside its limits."""


class OrderRejected(Problem, status=400, code="order_rejected"):
    """Verification rejected the order.

    Only POST /v2/checkout reports this as an error. POST /checkout reports a rejection with status 200.
    """


class OrderNotFound(Problem, status=404, code="order_not_found"):
    """No order has this id."""


class NotPublic(Problem, status=404, code="not_public"):
    """A live shop does not show an order's event history."""


class BookNotFound(Problem, status=404, code="book_not_found"):
    """No book has this title or id."""


class BookAmbiguous(Problem, status=409, code="book_ambiguous"):
    """Nothing was ordered, because an item's name matches several books.

    `candidates` lists the matching books that are for sale.
    """

    def __init__(self, candidates: Sequence[CatalogueBook], *, has_more: bool, field: str) -> None:
        described = [
            ", ".join(filter(None, (f"“{book.title}”", book.author, book.format, book.condition, f"id {book.book_id}")))
            for book in candidates
        ]
        summary = "This name matches more than one book. Choose a book by its id"
        message = f"{summary}: {'; '.join(described)}{'; and others' if has_more else ''}."
        super().__init__(message, reasons=(Reason(self.code, f"{summary}.", field),) if field else ())
        self.candidates = candidates


class CoverNotFound(Problem, status=404, code="cover_not_found"):
    """No stored image has this digest."""


class TotalRaised(Problem, status=409, code="total_raised"):
    """Nothing was ordered, because the order's total is higher than the total that the customer saw."""

    def __init__(self, message: str, *, total_cents: int) -> None:
        super().__init__(message)
        self.total_cents = total_cents


class CurrencyChanged(Problem, status=409, code="currency_changed"):
    """Nothing was ordered, because the customer saw prices in another currency."""


class OrdersPaused(Problem, status=409, code="orders_paused"):
    """Nothing was ordered, because the owner has paused online orders, or has to act before the shop can sell.

    The status is not 503, which proxies and monitors would treat as an outage, and which clients would retry.
    """


class NotCancellable(Problem, status=409, code="not_cancellable"):
    """Only the shop can cancel this order."""


class BodyTooSlow(Problem, status=408, code="body_too_slow"):
    """The body did not arrive in time."""


class BodyTooLarge(Problem, status=413, code="body_too_large"):
    """The body exceeds `orchestrator.web.edge.BODY_BYTES_MAX`."""


class UnsupportedMediaType(Problem, status=415, code="unsupported_media_type"):
    """The body has an unsupported media type or charset, or is compressed."""


class KeyReused(Problem, status=422, code="idempotency_key_reused"):
    """The Idempotency-Key was already used with a different body."""


class TooManyRequests(Problem, status=429, code="too_many_requests", retry_after_s=1):
    """The client's IP address has too many requests in flight."""


class TooManyUnpaid(Problem, status=429, code="too_many_unpaid"):
    """Nothing was ordered, because the order would exceed a limit on unpaid copies."""

    def __init__(self, template: str, *, copies_max: int) -> None:
        """`template` is a message of the catalogues. Its placeholder `most` stands for `copies_max`."""
        super().__init__(template % {"most": copies_max})
        self.template = template
        self.copies_max = copies_max


class Overloaded(Problem, status=503, code="overloaded", retry_after_s=1):
    """The server has too many requests in flight."""


class ComponentUnavailable(Problem, status=503, code="unavailable", retry_after_s=2):
    """A required service is unavailable, and nothing was ordered."""


QUEUE_IS_FULL: Final = "We have too many orders right now; this request ordered nothing. Please try again later."


class QueueFull(Problem, status=503, code="queue_full", retry_after_s=5):
    """The queue did not accept the order, because it is full."""


OUTCOME_IS_UNKNOWN: Final = (
    "We do not know yet whether your order was accepted. Please check its status, or repeat the request with "
    "the same Idempotency-Key, before you order again."
)
OUTCOME_IS_UNKNOWN_AFTER_BUG: Final = f"Something went wrong on our side. {OUTCOME_IS_UNKNOWN}"


class OrderUnconfirmed(Problem, status=503, code="order_unconfirmed", retry_after_s=2):
    """It is not known whether the order was accepted."""


class OrderPending(Problem, status=504, code="order_pending", retry_after_s=1):
    """The order was accepted, but did not complete before the request timed out."""
