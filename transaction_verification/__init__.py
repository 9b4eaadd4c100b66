"""Checks an order's items (event A), user data (event B), and card or bank account (event C)."""
