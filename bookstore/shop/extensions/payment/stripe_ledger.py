"""Lists the money in a Stripe account, for the audit: first the paid Checkout Sessions, and then the refunds."""

from typing import Final

from stripe.params import RefundListParams
from stripe.params.checkout import SessionListParams

from bookstore.shop.extensions.payment.provider import LedgerLine
from bookstore.shop.extensions.payment.stripe_amounts import from_units
from bookstore.shop.extensions.payment.stripe_api import StripeApi
from bookstore.shop.extensions.payment.stripe_objects import StripeList, StripeRefund, Tagged
from bookstore.shop.rules.record.bill import RefundState

# A cursor is the id of the last session, or this prefix and the id of the last refund.
_REFUNDS: Final = "refunds:"


class _ListedSession(Tagged):
    """The account may also have other programs' sessions, which need not have an amount."""

    payment_status: str
    amount_total: int | None = None
    currency: str | None = None
    payment_intent: str | None = None


async def ledger_page(api: StripeApi, after: str, size: int) -> tuple[tuple[LedgerLine, ...], str]:
    """Returns a page and the next page's cursor, which is empty after the last page. Raises Unavailable."""
    if after.startswith(_REFUNDS):
        return await _refunds(api, after.removeprefix(_REFUNDS), size)
    parameters = SessionListParams(status="complete", limit=size)
    if after:
        parameters["starting_after"] = after
    page = await api.call(api.v1.checkout.sessions.list_async(parameters), StripeList[_ListedSession])
    lines = tuple(
        LedgerLine(
            session.payment_intent or session.id,
            from_units(session.amount_total or 0, session.currency.upper()) or 0,
            session.currency.upper(),
            order_id=session.our_id("order_id"),
            order_number=session.tag("order_number"),
            shop_name=session.tag("shop"),
        )
        for session in page.data
        if session.payment_status == "paid" and session.our_id("order_id") and session.currency
    )
    return lines, page.data[-1].id if page.has_more and page.data else _REFUNDS


async def _refunds(api: StripeApi, after: str, size: int) -> tuple[tuple[LedgerLine, ...], str]:
    parameters = RefundListParams(limit=size)
    if after:
        parameters["starting_after"] = after
    page = await api.call(api.v1.refunds.list_async(parameters), StripeList[StripeRefund])
    lines = tuple(
        LedgerLine(
            refund.payment_intent,
            from_units(refund.amount, refund.currency.upper()) or 0,
            refund.currency.upper(),
            is_refund=True,
        )
        for refund in page.data
        if refund.payment_intent and refund.state is not RefundState.FAILED
    )
    return lines, _REFUNDS + page.data[-1].id if page.has_more and page.data else ""
