"""Skips tests whose prerequisites are not installed.

If the MUST_RUN variable lists a prerequisite, its tests fail instead, so that CI cannot skip them silently.
"""

import os
from typing import NoReturn

import pytest

_MUST_RUN = frozenset(os.environ.get("MUST_RUN", "").split())


def needs(what: str, *, is_there: bool, otherwise: str) -> pytest.MarkDecorator:
    """Marks a test that requires `what`. `otherwise` is the skip reason."""
    return pytest.mark.skipif(not is_there and what not in _MUST_RUN, reason=otherwise)


def skip_without(what: str, reason: str) -> NoReturn:
    """Skips the current test because `what` is missing, or fails it if MUST_RUN lists `what`."""
    if what in _MUST_RUN:
        pytest.fail(reason)
    pytest.skip(reason)
