import asyncio
import gc
import socket

import pytest

from tests.support.relay import Relay


@pytest.mark.parametrize("iterations", range(5))
async def test_a_connection_that_arrives_while_the_relay_closes_is_not_leaked(
    iterations: int, recwarn: pytest.WarningsRecorder
) -> None:
    with socket.socket() as client:
        async with Relay(0) as relay:
            relay.accepting.clear()
            client.connect(("127.0.0.1", int(relay.address.partition(":")[2])))
            for _ in range(iterations):
                await asyncio.sleep(0)
        for _ in range(5):
            await asyncio.sleep(0)
        del relay
        gc.collect()
    assert [str(warning.message) for warning in recwarn] == []
