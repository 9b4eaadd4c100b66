import random
from collections.abc import Iterator

import pytest


@pytest.fixture(autouse=True)
def _same_jitter() -> None:
    """Seeds the global generator that backoff jitter uses, so that runs in virtual time are reproducible."""
    random.seed(0)


@pytest.fixture(autouse=True)
def _no_server_outlives_its_test(_running_servers: dict[object, str]) -> Iterator[None]:
    """A unit test must not leave a server to the next test. Other tests are checked only at the end of their file."""
    before = set(_running_servers)
    yield
    assert _running_servers.keys() <= before, "the test must start and stop each gRPC server that it creates"
