"""One node of a payment cluster. `__main__` runs it as a process if RAFT_PEERS is set."""

import asyncio
import contextlib
from functools import partial

from payment.config import PaymentNodeConfig
from payment.payment_machine import COMMAND, PaymentMachine
from payment.replicated_payments import ReplicatedPayments
from payment.servicer import PaymentServicer
from utils.clocks.history import PAYMENT
from utils.cluster.backup_service import BackupServicer
from utils.cluster.digest_service import DigestServicer, ObservedMachine
from utils.cluster.engines import RAFT, consensus_node
from utils.cluster.leadership import whenever_leading
from utils.cluster.upgrades import MemberServicer
from utils.pb.servicers import add_servicers
from utils.pb.two_phase_commit_pb2_grpc import CoordinatorServiceStub
from utils.rpc.links import Links
from utils.rpc.server import RpcServer
from utils.two_phase_commit.io.replica import ParticipantReplica


async def start_node(config: PaymentNodeConfig, server: RpcServer, stack: contextlib.AsyncExitStack) -> None:
    """Serves until `stack` closes. Raises LogDamagedError, and RuntimeError if the port is in use."""
    machine = PaymentMachine()
    stack.callback(machine.journal.close)
    observed = ObservedMachine(machine, machine)
    node = consensus_node(RAFT, config, observed)
    add_servicers(server, DigestServicer(node, observed, COMMAND.version))
    participant = ReplicatedPayments(node, machine, config.gateway)
    is_behind = asyncio.Event()
    queries = PaymentServicer(participant, participant.payments, lambda: machine.is_rebuilding, is_behind.set)
    add_servicers(server, queries, MemberServicer(node))
    BackupServicer(participant.capture).add_to(server)
    links = Links(
        server, peers=config.peers, callees=config.order_executor, leader_address=lambda: node.status.leader_address
    )
    stack.push_async_callback(links.close)
    replica = ParticipantReplica(
        node,
        server,
        participant,
        name=PAYMENT,
        executors=config.order_executor,
        in_doubt_s=config.in_doubt_s,
        origin=links.origin,
    )
    assert replica.executors is not None
    coordinator = CoordinatorServiceStub(replica.executors)
    rebuilding = partial(participant.keep_complete, coordinator, is_behind)
    following = partial(participant.follow_level, replica.executors)
    await replica.start_on(
        stack, partial(whenever_leading, node, following), partial(whenever_leading, node, rebuilding)
    )
