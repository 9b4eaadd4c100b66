"""Serves `utils.domain.sales.sale_of`, which takes the parts of an order instead of its record."""

from shop_rules.accounts.sales import Sales, sale_of_record
from shop_rules.record.bill import Bill
from shop_rules.record.order_record import OrderRecord, OrderState, WholeRefund
from utils.domain.order import PaymentInstrument, PaymentMethod, QueuedOrder


def sale_of(amount_cents: int, tax_cents: int, bill: Bill | None, *, is_approved: bool, is_refunded: bool) -> Sales:
    """Returns the money of one order. The two flags count only if the payment was simulated, so there is no bill."""
    instrument = PaymentInstrument(PaymentMethod.CARD, "", "")
    order = QueuedOrder("", (), 0, amount_cents, instrument, currency="", tax_cents=tax_cents, from_lab=False)
    state = OrderState.APPROVED if is_approved or bill else OrderState.REJECTED
    refund = WholeRefund("", "", restock=False, requested_at_ms=0, refund_code="done") if is_refunded else None
    return sale_of_record(OrderRecord("", state, 0, b"", order=order, refund=refund, bill=bill))
