"""Gives a function a bug that only one order meets."""

import contextlib
from collections.abc import Iterator
from typing import Any
from unittest import mock

from structlog.testing import capture_logs


@contextlib.contextmanager
def bug_in(owner: Any, name: str, order_id: str, *, returns_none: bool = False) -> Iterator[None]:
    """The function fails if an argument is the order's id, record or row. The log is discarded meanwhile."""
    working = getattr(owner, name)

    def broken(*arguments: Any, **options: Any) -> Any:
        ids = [it.get("order_id") if isinstance(it, dict) else getattr(it, "order_id", it) for it in arguments]
        if order_id not in ids:
            return working(*arguments, **options)
        if returns_none:
            return None
        raise KeyError("a customer's name")

    with mock.patch.object(owner, name, broken), capture_logs():
        yield
