"""One node of the executors. `__main__` runs it as a process."""

import contextlib
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

from order_executor.bully.election import BullyElection
from order_executor.bully.fenced_log_client import FencedLogClient
from order_executor.config import ExecutorConfig
from order_executor.consensus_election import ConsensusElection
from order_executor.eligibility import Eligibility
from order_executor.executor import Executor
from order_executor.extension import Extension, Neighbours
from order_executor.failing_steps import FailingSteps
from order_executor.gated_election import GatedElection
from order_executor.leader_epoch import LeaderEpoch
from order_executor.level_relay import LevelRelay
from order_executor.ports import Election
from order_executor.queue_client import OrderQueueClient
from order_executor.retry_policy import OPERATION_TIMEOUT_S
from order_executor.rotation import rotate_after
from order_executor.servicer import ExecutorServicer
from order_executor.stuck_orders import StuckOrderServicer
from order_executor.witness import ExecutorWitness
from utils.clocks.history import DATABASE, PAYMENT
from utils.cluster.backup_service import BackupServicer
from utils.cluster.digest_service import DigestServicer, ObservedMachine
from utils.cluster.engines import claim, consensus_node
from utils.cluster.upgrades import MemberServicer, members_led_by
from utils.cluster.witnesses import gate_of_store
from utils.extensions import load_extension
from utils.identity.permissions import ORDER_EXECUTOR
from utils.observe import metrics
from utils.pb.archive_pb2_grpc import ArchiveServiceStub
from utils.pb.servicers import add_servicers
from utils.pb.upgrade_pb2 import Setup
from utils.raft.consensus import ConsensusNode
from utils.rpc.cluster import ClusterChannel
from utils.rpc.links import Links
from utils.rpc.server import RpcServer
from utils.runtime.tasks import Service, background
from utils.two_phase_commit.decision_log import COMMANDS, DecisionLog
from utils.two_phase_commit.io.participant_service import ParticipantClient

_Extension = load_extension("order_executor", Extension)

# Each election method has its own decision log, so switching methods with orders in flight would decide them twice.
_HOW_TO_SWITCH = "let the executors finish every order first, stop them all and the queue"


def _elect(
    config: ExecutorConfig, database: ClusterChannel, server: RpcServer
) -> tuple[Election, ConsensusNode | BullyElection]:
    if config.election == "bully":
        bully = BullyElection(config, FencedLogClient(database))
        return bully, bully
    decisions = DecisionLog()
    observed = ObservedMachine(decisions, decisions)
    consensus = consensus_node(config.election, config, observed)
    add_servicers(server, DigestServicer(consensus, observed, COMMANDS.version))
    return ConsensusElection(consensus, decisions), consensus


class ExecutorNode(Service):
    """Assembles one executor: its election, its clients of the queue and the participants, and its gRPC server."""

    def __init__(self, config: ExecutorConfig) -> None:
        self._extension = _Extension()
        claim(Path(config.data_dir), "election", "EXECUTOR_ELECTION", config.election, _HOW_TO_SWITCH)
        self._server = RpcServer(f"{config.bind_host}:{config.port}", node_id=config.node_id)
        others = config.participants or {}
        self._links = Links(
            self._server,
            peers=config.peers,
            callees=(*config.order_queue, *config.db_nodes, *config.payment_nodes, *others.values()),
            leader_address=lambda: self.election.status.leader_address,
        )
        connect = partial(ClusterChannel, origin=self._links.origin)
        queue = connect(config.order_queue)
        # When an order is rejected, the reasons are listed in the same sequence as the participants below. A
        # participant that runs as one process is treated as a one-node cluster, so that calls to it keep reconnecting
        # until their deadline.
        participants = {
            DATABASE: connect(config.db_nodes),
            PAYMENT: connect(config.payment_nodes),
            **{name: connect([address]) for name, address in others.items()},
        }
        self._channels = (queue, *participants.values())
        ungated, self._member = _elect(config, participants[DATABASE], self._server)
        # The gate's check calls the witness, so the witness alone must not wait for the gate.
        witness = ExecutorWitness(ungated, config.election, participants[PAYMENT], tuple(participants))
        has_witnesses = config.recovery == "on"
        self._gate = gate_of_store(queue, ORDER_EXECUTOR, self._is_log_empty) if has_witnesses else None
        self.election = GatedElection(ungated, self._gate)
        clients = {
            name: ParticipantClient(channel, timeout_s=OPERATION_TIMEOUT_S, name=name)
            for name, channel in participants.items()
        }
        neighbours = Neighbours(
            queue=queue, participants=clients, payment_nodes=config.payment_nodes, origin=self._links.origin
        )
        failing = FailingSteps()
        queue_client = OrderQueueClient(queue, config.node_id, self._gate, why_refused=self._extension.why_refused)
        new_epoch = partial(
            LeaderEpoch,
            election=self.election,
            queue=queue_client,
            participants=clients,
            in_flight_max=config.in_flight_max,
            rotate_after=rotate_after(config.leadership_rotation),
            background=self._extension.background_work(neighbours, failing),
            failing=failing,
        )
        setup = Setup(has_shop=type(self._extension) is not Extension, participants=others)
        eligibility = Eligibility(
            self.election, setup, members=lambda: members_led_by(self._member) or config.peers, queue=config.order_queue
        )
        self._server.report_problem(eligibility.problem)
        self.executor = Executor(self.election, new_epoch, eligibility.may_lead)
        metrics.watch("bookstore.orders.in_flight", lambda: self.executor.orders_in_flight)
        self._member.add_to(self._server)
        add_servicers(self._server, MemberServicer(self._member, setup=setup), LevelRelay(queue, config.payment_nodes))
        servicer = ExecutorServicer(
            self.election, self.executor, ArchiveServiceStub(queue), setup=setup, confirm_log=self.election.confirm_log
        )
        add_servicers(self._server, servicer, witness, StuckOrderServicer(self.election, self.executor))
        BackupServicer(servicer.capture).add_to(self._server)

    def _is_log_empty(self) -> bool:
        decisions = self.election.decisions
        return not decisions.retained_count and not decisions.evicted_count

    async def _start_parts(self, stack: contextlib.AsyncExitStack) -> None:
        """Raises LogDamagedError, and RuntimeError if the port is in use."""
        stack.push_async_callback(self._links.close)
        for channel in self._channels:
            stack.push_async_callback(channel.close)
        stack.push_async_callback(self._extension.close)
        if self._gate is not None:
            stack.push_async_callback(self._gate.close)
        await self._server.start()
        stack.push_async_callback(self._server.stop)
        await self._member.start()
        stack.push_async_callback(self._member.stop)
        stack.push_async_callback(self._server.set_serving, False)
        await stack.enter_async_context(self._executing())

    @contextlib.asynccontextmanager
    async def _executing(self) -> AsyncIterator[None]:
        health = self._server.report_health(lambda: self.election.status.leader_id is not None, self.election.changed)
        async with background(self.executor.run(), health):
            yield
            # Only a graceful stop gets here.
            await self.executor.retire()
