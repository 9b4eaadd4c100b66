"""Runs a participant as a single, unreplicated process, such as the payment service."""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import Any

from utils.cluster.backup_service import BackupServicer
from utils.cluster.topology import PAYMENT
from utils.config import variable
from utils.identity import permissions
from utils.pb.servicers import add_servicers
from utils.rpc.cluster import ClusterChannel
from utils.rpc.links import Links
from utils.rpc.server import RpcServer
from utils.runtime.tasks import background
from utils.two_phase_commit.io.in_doubt import InDoubtServicer
from utils.two_phase_commit.io.inquiry import InDoubtInquiry
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.two_phase_commit.io.journal_capture import JournalCaptures
from utils.two_phase_commit.io.participant_service import ParticipantServicer
from utils.two_phase_commit.participant import Work


@dataclass(frozen=True, kw_only=True)
class ParticipantConfig:
    node_id: str = variable("NODE_ID")
    bind_host: str = variable("BIND_HOST", default="127.0.0.1")
    port: int = variable("PORT", default=50053, minimum=0, maximum=65535)
    # The directory of the journal.
    data_dir: str = variable("DATA_DIR")
    # Each executor's address has the form host:port.
    order_executor: tuple[str, ...] = variable("ORDER_EXECUTOR")
    # How long a prepared order waits for its decision before the participant asks the coordinator.
    in_doubt_s: float = variable("IN_DOUBT_S", default=5.0, minimum=0.05, maximum=3_600)

    def server(self) -> RpcServer:
        return RpcServer(f"{self.bind_host}:{self.port}", node_id=self.node_id)


async def serve_participant(
    participant: JournalledParticipant[Work],
    server: RpcServer,
    config: ParticipantConfig,
    stopping: asyncio.Event,
    *parts: Callable[[], Coroutine[Any, Any, None]],
) -> None:
    """Serves, and runs `parts`, until `stopping` is set. The caller may have added other services to `server`."""
    async with AsyncExitStack() as stack:
        await start_participant(participant, server, config, stack, *parts)
        await stopping.wait()


async def start_participant(
    participant: JournalledParticipant[Work],
    server: RpcServer,
    config: ParticipantConfig,
    stack: AsyncExitStack,
    *parts: Callable[[], Coroutine[Any, Any, None]],
) -> None:
    """Like `serve_participant`, for a `Service`: everything runs until `stack` closes."""
    name = permissions.PAYMENT if config.node_id == PAYMENT else config.node_id
    ParticipantServicer(participant, name).add_to(server)
    server.report_problem(participant.disk_problem)
    captures = JournalCaptures(participant)
    BackupServicer(captures.take).add_to(server)
    links = Links(server, peers={}, callees=config.order_executor)
    executors = ClusterChannel(config.order_executor, origin=links.origin)
    inquiry = InDoubtInquiry(executors, participant, in_doubt_s=config.in_doubt_s, name=name)
    add_servicers(server, InDoubtServicer(participant.prepared_records, inquiry.ages))
    stack.callback(captures.close)
    stack.push_async_callback(participant.close)
    stack.push_async_callback(links.close)
    stack.push_async_callback(executors.close)
    stack.push_async_callback(server.stop)
    await server.start()
    await server.set_serving(True)
    work = [part() for part in (inquiry.run, *parts)]
    await stack.enter_async_context(background(*work))
