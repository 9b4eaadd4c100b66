"""Scores an order's fraud risk, first by its user (event D), then by its card or bank account (event E)."""
