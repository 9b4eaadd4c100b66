import random

import pytest


@pytest.fixture(autouse=True)
def _same_jitter() -> None:
    """Backoff draws from the global generator. Without a seed, even runs in virtual time would differ."""
    random.seed(0)
