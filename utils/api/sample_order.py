"""A valid checkout request from a made-up customer, for the lab, tests and benchmarks."""

from datetime import UTC, datetime
from typing import Any


def order_body(*items: tuple[str, int], **changes: Any) -> dict[str, Any]:
    """Returns the body of a valid order. `changes` replace top-level fields."""
    body: dict[str, Any] = {
        "user": {"name": "Ada Lovelace", "contact": "ada.lovelace@example.com"},
        "creditCard": {"number": "4111111111111111", "expirationDate": expiration(years=2), "cvv": "123"},
        "items": [{"name": title, "quantity": quantity} for title, quantity in items],
        "billingAddress": {
            "street": "12 St James's Square",
            "city": "London",
            "state": "London",
            "zip": "SW1Y 4JH",
            "country": "United Kingdom",
        },
        "shippingMethod": "Standard",
        "giftWrapping": False,
        "termsAndConditionsAccepted": True,
    }
    return {**body, **changes}


def expiration(years: int) -> str:
    """Returns a card expiration date `years` years from now, as MM/YY."""
    now = datetime.now(UTC)
    return f"{now.month:02d}/{(now.year + years) % 100:02d}"
