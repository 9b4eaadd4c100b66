"""A strict, stateful fake of Stripe on loopback, for use behind the real SDK.

It follows Stripe's documentation and the SDK's types. It has never been compared with the real service.

    with FakeStripe() as stripe:
        client = stripe.client()          # or STRIPE_API_BASE=stripe.url, STRIPE_SECRET_KEY=stripe.key
        page = client.v1.checkout.sessions.create({...})

        stripe.pay(page.url)              # or open page.url in a browser and press "Pay"
        stripe.advance(35 * 60)           # open pages expire, and the Date header moves
        stripe.inject(Fault.TIMEOUT_AFTER, "refunds.create")
        assert stripe.ledger()["order-1"].net == 1250

What customers, banks and the owner do is in `Account`: `pay`, `decline`, `begin_authentication`,
`finish_authentication`, `settle_refund`, `fail_refund`, `refund_in_dashboard`, `dispute`, `escalate_inquiry`,
`prevent_dispute`, `close_dispute`, `tamper`.
They name a Checkout Session by its id, its URL, its PaymentIntent or its order. The order is the
`client_reference_id`, or else the metadata entry with "order" in its key. `sessions()`, `refunds()`, `ledger()` and
`calls` show what happened.

Faults are in `FakeStripe`: `inject`, `inject_randomly`, `hold`, `is_down`, `is_key_revoked`, `forbidden`,
`page_refusal` and `heal`. The keys of `ENDPOINTS` name the endpoints. `latency_s` makes it healthy but slow.

`python -m tests.support.fake_stripe` runs it, to try a shop by hand.
"""

from tests.support.fake_stripe.account import Account, Entry, NotPayable
from tests.support.fake_stripe.server import ENDPOINTS, Call, FakeStripe, Fault

__all__ = ["ENDPOINTS", "Account", "Call", "Entry", "FakeStripe", "Fault", "NotPayable"]
