"""`python -m examples.counter_client HOST:PORT ...` increments the replicated counter, and prints its new value."""

import asyncio
import sys
import uuid
from contextlib import aclosing

from utils.rpc.cluster import ClusterChannel


async def increment(addresses: list[str]) -> int:
    # The channel finds the leader, and repeats the call if the leader fails. The id makes a repeat harmless.
    async with aclosing(ClusterChannel(addresses)) as channel:
        return int(await channel.call("/Counter/Increment", uuid.uuid4().bytes, timeout_s=30))


if __name__ == "__main__":
    print(asyncio.run(increment(sys.argv[1:])))
