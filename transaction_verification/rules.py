"""The checks of an order's items (event A) and user data (event B). The orchestrator shares them, to check a form."""

from utils.verification.rules import check_address, check_items, check_user, is_contact

__all__ = ["check_address", "check_items", "check_user", "is_contact"]
