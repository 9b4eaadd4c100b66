"""Opens Checkout Sessions: the payment pages of bills, and the pages that only show whether Stripe accepts them."""

import time
from typing import Final

from stripe.params.checkout import SessionCreateParams

from bookstore.shop.extensions.payment.provider import BilledOrder, FailureCause, Unusable
from bookstore.shop.extensions.payment.stripe_amounts import payable_units
from bookstore.shop.extensions.payment.stripe_api import Refused, StripeApi
from bookstore.shop.extensions.payment.stripe_objects import Session
from bookstore.shop.rules.billing.bill_events import Opened
from utils.rpc.errors import Unavailable

# A Checkout Session lives from 30 minutes to 24 hours. The margins cover the time that a request takes.
LIFETIME_S_MIN: Final = 31 * 60
LIFETIME_S_MAX: Final = 24 * 3_600 - 60
# The minimum amount depends on exchange rates, so a probe raises its amount until Stripe takes it.
_PROBE_UNITS: Final = (2_000, 200_000, 20_000_000)
_PROBE_RETURN_URL: Final = "https://dashboard.stripe.com/"


async def open_page(api: StripeApi, billed: BilledOrder) -> Opened:
    """Raises Refused or FailedPrecondition if a retry cannot succeed.

    Every request has a new idempotency key, from the SDK. That is safe because the queue keeps only one page.
    """
    order, terms = billed.order, billed.order.terms
    assert terms is not None, "an order with a bill has terms"
    metadata = {
        "order_id": order.order_id,
        "order_number": billed.number,
        "shop": terms.shop_name,
        "currency": order.currency,
    }
    units = payable_units(billed.bill.amount_cents, order.currency)
    # Stripe writes its page in the browser's language, but does not translate this name.
    is_english = not (terms.seller and terms.seller.language)
    name = f"{terms.shop_name}, {'order ' if is_english else ''}{billed.number}"
    parameters = _parameters(name, units, order.currency, terms.return_url, metadata)
    parameters["client_reference_id"] = order.order_id
    return await _create(api, parameters, (terms.due_at_ms - order.accepted_at_ms) // 1_000)


async def try_page(api: StripeApi, currency: str) -> None:
    """Opens a page and expires it. Raises Refused if Stripe refuses the page.

    Nobody sees its link, and it names no order, so events and the ledger ignore it.
    """
    for units in _PROBE_UNITS:
        parameters = _parameters("Test of the shop's payment page", units, currency, _PROBE_RETURN_URL, {"probe": "1"})
        try:
            page = await _create(api, parameters, LIFETIME_S_MIN)
        except Refused as error:
            if error.metadata["code"] != "amount_too_small" or units == _PROBE_UNITS[-1]:
                raise
        else:
            await api.call(api.v1.checkout.sessions.expire_async(page.session_id), Session)
            return


def is_about_the_amount(refusal: Refused) -> bool:
    return refusal.metadata["code"] in ("amount_too_small", "amount_too_large")


def pages_refused(refusal: Refused) -> Unusable:
    remedy = "Fix this in Stripe's dashboard or in the shop's settings, or ask Stripe's support."
    return Unusable(FailureCause.PAGE_REFUSED, f"Stripe refuses to open payment pages: “{refusal.message}” {remedy}")


async def _create(api: StripeApi, parameters: SessionCreateParams, lifetime_s: int) -> Opened:
    lifetime_s = min(max(lifetime_s, LIFETIME_S_MIN), LIFETIME_S_MAX)
    # A refusal of the expiry time also reveals Stripe's clock, so the second attempt corrects for any skew.
    for _ in range(2):
        parameters["expires_at"] = int(time.time() + api.clock_offset_s) + lifetime_s
        try:
            session = await api.call(api.v1.checkout.sessions.create_async(parameters), Session)
        except Refused as error:
            if error.metadata["param"] != "expires_at":
                raise
        else:
            if session.url:
                return Opened(session.id, session.url, session.expires_at * 1_000)
    raise Unavailable("Stripe has refused the expiry time, or returned no link")


def _parameters(name: str, units: int, currency: str, return_url: str, metadata: dict[str, str]) -> SessionCreateParams:
    return {
        "mode": "payment",
        "line_items": [
            {
                "quantity": 1,
                "price_data": {"currency": currency.lower(), "unit_amount": units, "product_data": {"name": name}},
            }
        ],
        # Other methods can take days to succeed or fail, and adaptive pricing would change the currency.
        "allowed_payment_method_types": ["card"],
        "adaptive_pricing": {"enabled": False},
        # Some accounts have this on by default. It makes Stripe the seller, and refuses the parameters above.
        "managed_payments": {"enabled": False},
        "success_url": return_url,
        "cancel_url": return_url,
        "metadata": metadata,
        # A dispute or a refund from the dashboard names only the PaymentIntent.
        "payment_intent_data": {"metadata": metadata, "description": name},
    }
