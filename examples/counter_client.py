"""`python -m examples.counter_client HOST:PORT ...` increments the replicated counter, and prints its new value."""

import argparse
import asyncio
import uuid
from contextlib import aclosing

from utils.rpc.cluster import ClusterChannel


async def increment(addresses: list[str]) -> int:
    # The channel finds the leader, and repeats the call if the leader fails. The id makes a repeat harmless.
    async with aclosing(ClusterChannel(addresses)) as channel:
        return int(await channel.call("/Counter/Increment", uuid.uuid4().bytes, timeout_s=30))


async def read(addresses: list[str]) -> int:
    async with aclosing(ClusterChannel(addresses)) as channel:
        return int(await channel.call("/Counter/Read", b"", timeout_s=30))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("addresses", nargs="+", metavar="HOST:PORT")
    parser.add_argument("--read", action="store_true", help="only print the value")
    arguments = parser.parse_args()
    call = read if arguments.read else increment
    print(asyncio.run(call(arguments.addresses)))
