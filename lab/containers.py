"""Faults in containers. The lab has no access to Docker, so it gives the user a command, and watches for the effect."""

import asyncio
from collections.abc import Iterable
from typing import Final

import grpc
import msgspec

from lab.faults.fault import FaultKind
from lab.timeline import Timeline
from utils.pb.multiplex_pb2 import CallBatch, OutcomeBatch
from utils.pb.multiplex_pb2_grpc import MultiplexServiceStub
from utils.rpc.transport import CONNECT_TIMEOUT_S, open_channel

# Compose has no command for a partition, and `docker network connect` would not restore a service's name.
# `start` would fail once `docker system prune` has removed the container, or the setup jobs on which it depends.
_VERBS: Final = {FaultKind.DOWN: ("kill", "up -d --no-deps --no-recreate"), FaultKind.PAUSE: ("pause", "unpause")}
_RECONNECT_S: Final = 0.5


class Commands(msgspec.Struct, frozen=True):
    begin: str
    end: str


def commands(processes: Iterable[str]) -> dict[str, dict[FaultKind, Commands]]:
    """Returns the commands for each fault of each process. A process has the name of its Compose service."""
    return {name: _commands_of(name) for name in processes}


def _commands_of(service: str) -> dict[FaultKind, Commands]:
    return {
        kind: Commands(begin=f"docker compose {begin} {service}", end=f"docker compose {end} {service}")
        for kind, (begin, end) in _VERBS.items()
    }


async def watch_exits(timeline: Timeline, name: str, address: str) -> None:
    """Notes the process's exits and restarts, which the supervisor would report outside containers.

    A process that exits closes its connections, so the exit is noted as soon as its peers can notice it. A paused
    process keeps them, and the timeline reports it as silent.
    """
    has_exited = False
    while True:
        # A new channel looks the name up again. Docker removes it while the container is down.
        async with open_channel(address) as channel:
            stream = MultiplexServiceStub(channel).Exchange()
            if await _responds(stream):
                if has_exited:
                    timeline.note(name, "started")
                await stream.code()
                timeline.note(name, "exited")
                has_exited = True
        await asyncio.sleep(_RECONNECT_S)


async def _responds(stream: grpc.aio.StreamStreamCall[CallBatch, OutcomeBatch]) -> bool:
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            await stream.write(CallBatch(ping=1))
            return isinstance(await stream.read(), OutcomeBatch)
    except (TimeoutError, grpc.aio.AioRpcError, asyncio.InvalidStateError):
        return False
