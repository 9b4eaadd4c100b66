"""The response bodies that describe one order."""

from typing import Any

from orchestrator.api.history_responses import trace_response
from orchestrator.api.responses import STATUSES, order_response
from orchestrator.model.history import CollectedHistory
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.settings.schema import ShopSettings


class OrderResponses:
    """The shop's subclass adds what happens after the approval, such as a bill, a refund or a shipment."""

    def accepted(self, record: OrderRecord) -> dict[str, Any]:
        """Describes the order to a buyer who does not wait for its outcome."""
        return {"orderId": record.order_id, "orderNumber": record.number, "status": STATUSES[OrderState.PENDING]}

    def order(self, record: OrderRecord, settings: ShopSettings | None, *, to_buyer: bool) -> dict[str, Any]:
        return order_response(record, settings)

    def trace(self, history: CollectedHistory) -> dict[str, Any]:
        return trace_response(history)
