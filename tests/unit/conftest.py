import random

import pytest


@pytest.fixture(autouse=True)
def _same_jitter() -> None:
    """Seeds the global generator that backoff jitter uses, so that runs in virtual time are reproducible."""
    random.seed(0)
