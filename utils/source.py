"""Tells the shop's own code from the files beside it."""

from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[1]
# The root of an installed shop also holds its dependencies, and that of a clone holds tests and data.
# An installed shop has no pyproject.toml from which to read this list. A test checks that the two agree.
PACKAGES: Final = (
    "bookstore", "db_node", "fraud_detection", "frontend", "lab", "orchestrator", "order_executor", "order_queue",
    "payment", "suggestions", "transaction_verification", "utils",
)  # fmt: skip
