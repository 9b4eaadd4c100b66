"""Forwards one port, as `ssh -L` does."""

from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import urlsplit

from tests.support.relay import Relay
from utils.rpc.blocking import BlockingRuntime


@contextmanager
def tunnel(url: str) -> Iterator[int]:
    """Yields another port of 127.0.0.1 that leads to the local server at `url`."""
    runtime, relay = BlockingRuntime(), Relay(urlsplit(url).port or 80)
    runtime.run(relay.__aenter__())
    try:
        yield int(relay.address.rpartition(":")[2])
    finally:
        runtime.run(relay.__aexit__())
        runtime.close()
