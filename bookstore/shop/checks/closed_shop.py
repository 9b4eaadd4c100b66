"""Says why a live shop takes no orders although its owner has not paused it."""

from bookstore.errors import MUST_CATCH_UP
from bookstore.shop import catching_up
from utils.settings.schema import ShopSettings


def reasons(settings: ShopSettings) -> list[str]:
    found = []
    if settings.is_catching_up:
        found.append(f"{MUST_CATCH_UP} {catching_up.HOW}")
    if not settings.payment_methods:
        found.append(
            "The shop is live, but has no payment method, so it takes no online orders. Choose one in the back office, "
            "under Settings and Payments."
        )
    return found
