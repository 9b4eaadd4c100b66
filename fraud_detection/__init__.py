"""Scores an order's fraud risk: first the user check (event D), then the card or bank account check (event E)."""

import utils.moved  # noqa: F401 it registers the released module paths
