"""A service that keeps calling PEER in both ways: as the services call each other, and as they call etcd.

Each request says how it was sent, when, and when the latest call that has succeeded began.
"""

import asyncio
import contextlib
import os
import time

import grpc

from utils.pb.links_pb2 import PingRequest
from utils.pb.links_pb2_grpc import LinkServiceStub
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError
from utils.rpc.server import RpcServer
from utils.rpc.transport import open_channel


async def keep_calling(how: str, stub: LinkServiceStub) -> None:
    succeeded_at = 0.0
    while True:
        began_at = time.time()
        with contextlib.suppress(ServiceError, grpc.aio.AioRpcError):
            await stub.Ping(PingRequest(detoured_caller=f"{how} {began_at} {succeeded_at}"), timeout=1)
            succeeded_at = began_at
        await asyncio.sleep(0.02)


async def main() -> None:
    server = RpcServer(f"127.0.0.1:{os.environ['PORT']}", node_id="caller")
    await server.start()
    await asyncio.gather(
        keep_calling("multiplexed", LinkServiceStub(Channel(os.environ["PEER"]))),
        keep_calling("plain", LinkServiceStub(open_channel(os.environ["PEER"]))),
    )


if __name__ == "__main__":
    asyncio.run(main())
