"""The page on which a customer pays."""

from html import escape

from tests.support.fake_stripe import amounts
from tests.support.fake_stripe.account import Account, NotPayable

_FORM = """<form method="post">
<button name="action" value="pay">Pay</button> <button name="action" value="decline">Decline</button>
</form>"""


def submit(account: Account, session_id: str, *, pays: bool) -> str | None:
    """Returns the URL to redirect to, if the payment succeeded."""
    try:
        (account.pay if pays else account.decline)(session_id)
    except NotPayable:
        return None
    return account.session(session_id)["success_url"].replace("{CHECKOUT_SESSION_ID}", session_id) if pays else None


def render(account: Account, session_id: str, *, is_declined: bool) -> str:
    session = account.session(session_id)
    names = [line["price_data"]["product_data"]["name"] for line in account.request_of(session_id)["line_items"]]
    action = {
        "open": ('<p role="alert">Your card was declined.</p>' if is_declined else "") + _FORM,
        "complete": "<p>This page has already been paid.</p>",
        "expired": "<p>This page has expired.</p>",
    }[session["status"]]
    back = f'<p><a href="{escape(session["cancel_url"])}">Back</a></p>' if session["cancel_url"] else ""
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><title>Fake Stripe</title><link rel="icon" href="data:,">
<main><h1>Fake Stripe</h1><p>No money moves here.</p>
<p id="name">{escape(", ".join(names))}</p>
<p id="amount">{amounts.shown(session["amount_total"], session["currency"])}</p>
{action}{back}</main></html>"""
