"""Adds an order's bill, refund, handover, summary and page to the REST API's responses."""

from datetime import UTC, datetime
from typing import Any

from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.order_summary import summary_of
from bookstore.shop.extensions.orchestrator.queue_client import as_shop_record
from bookstore.shop.rules.billing.bill_terms import payee_of
from bookstore.shop.rules.record.bill import Bill, BillState
from bookstore.shop.rules.record.shop_record import ShopRecord, WholeRefund
from orchestrator.api.current_request import preferences
from orchestrator.api.order_responses import OrderResponses
from orchestrator.api.responses import non_empty, order_response, shows_internals
from orchestrator.model.history import CollectedHistory
from utils.domain.order import QueuedOrder
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.settings.schema import DEMONSTRATION, ShopSettings


class ShopResponses(OrderResponses):
    def __init__(self, links: OrderLinks) -> None:
        self._links = links

    def accepted(self, record: OrderRecord) -> dict[str, Any]:
        return super().accepted(record) | self._page_link(record)

    def order(self, record: OrderRecord, settings: ShopSettings | None, *, to_buyer: bool) -> dict[str, Any]:
        # A rejection that the queue could not record is only the checkout's record.
        if not isinstance(record, ShopRecord):
            return super().order(record, settings, to_buyer=to_buyer)
        body = shop_order_response(record, settings)
        if to_buyer:
            body |= self._page_link(record)
        # Wording takes time, so only the clients that show it pay for it.
        if record.state is OrderState.APPROVED and settings and "summary" in preferences():
            body["summary"] = summary_of(record, settings)
        return body

    def trace(self, history: CollectedHistory) -> dict[str, Any]:
        body = super().trace(history)
        if refund := as_shop_record(history.record).refund:
            body["refund"] = _refund_response(refund)
            if not refund.refund_code:
                body["pending"].append("an executor processes the refund")
        return body

    def _page_link(self, record: OrderRecord) -> dict[str, str]:
        """The page shows the address, so its path is only for a client that has placed the order or knows its key."""
        return {"orderPath": self._links.page_path(record.order_id)} if record.order else {}


def shop_order_response(record: ShopRecord, settings: ShopSettings | None = DEMONSTRATION) -> dict[str, Any]:
    """Returns the checkout's `order_response`, with what has happened to the order since its approval."""
    body = order_response(record, settings)
    if record.bill is not None and record.order is not None:
        body["bill"] = _bill_response(record.bill, record.order, record.number, settings)
        # Clients take a confirmation code for proof of payment.
        if not record.bill.is_paid:
            body.pop("confirmationCode", None)
    if record.refund is not None:
        body["refund"] = _refund_response(record.refund)
        if not shows_internals(settings, record):
            del body["refund"]["reason"]
    if record.is_withdrawn:
        body["withdrawn"] = True
    return body | _handover_response(record)


def _bill_response(bill: Bill, order: QueuedOrder, reference: str, settings: ShopSettings | None) -> dict[str, Any]:
    method = order.instrument.method
    body: dict[str, Any] = {
        "state": bill.state,
        "method": method,
        "amountCents": bill.amount_cents,
        "dueAt": _time(bill.due_at_ms or order.accepted_at_ms),
        "paidCents": bill.received_cents,
        "refundedCents": bill.refunded_cents,
        "reference": reference,
    }
    if bill.state is BillState.DUE and bill.difference_cents < 0:
        body["missingCents"] = -bill.difference_cents
    body |= non_empty(owedCents=bill.owed_cents, disputed=bill.is_disputed, cause=bill.closing)
    if bill.state is BillState.DUE and bill.collecting:
        body |= non_empty(url=bill.url)
        if bank := payee_of(order, settings):
            body |= {"accountHolder": bank.account_holder, "iban": bank.iban, "bic": bank.bic, "account": bank.account}
    return body


def _handover_response(record: ShopRecord) -> dict[str, str]:
    if record.sent is not None and record.is_sent:
        return {"collectedAt" if record.sent.is_collected else "sentAt": _time(record.sent.sent_at_ms)}
    return {"readyAt": _time(record.ready.at_ms)} if record.ready and record.can_be_collected else {}


def _refund_response(refund: WholeRefund) -> dict[str, str]:
    status = "REFUNDED" if refund.refund_code else "REQUESTED"
    body = {"status": status, "reason": refund.reason, "requestedAt": _time(refund.requested_at_ms)}
    return body | non_empty(refundCode=refund.refund_code)


def _time(unix_ms: int) -> str:
    return datetime.fromtimestamp(unix_ms / 1_000, UTC).isoformat()
