"""Keeps the released names of `utils.verification.rules`."""

from utils.verification.rules import check_address, check_items, check_user, is_contact

__all__ = ["check_address", "check_items", "check_user", "is_contact"]
