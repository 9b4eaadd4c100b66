"""One node of the database. `__main__` runs it as a process."""

import asyncio
from collections.abc import Sequence
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path

from db_node import measures
from db_node.book_index import BookIndexServicer
from db_node.config import DatabaseConfig
from db_node.database_machine import COMMAND, DatabaseMachine, encode
from db_node.decision_servicer import DecisionLogServicer
from db_node.freshness import Freshness
from db_node.replicated_participant import ReplicatedParticipant
from db_node.sample_stock import first_delivery
from db_node.servicer import DatabaseServicer
from db_node.values import Refusal
from db_node.witness import DatabaseWitness
from utils.catalogue import CatalogueBook
from utils.clocks.history import DATABASE
from utils.cluster.backup_service import BackupServicer, capture_machine
from utils.cluster.digest_service import DigestServicer, ObservedMachine
from utils.cluster.engines import claim, consensus_node
from utils.cluster.leadership import whenever_leading
from utils.cluster.upgrades import MemberServicer
from utils.cluster.witnesses import VERDICT_TIMEOUT_S, Gate, GatedNode, HaltedError, gate_of_store
from utils.config import ConfigError
from utils.db_client.keys import IDENTITY_KEY, price_key, stock_key
from utils.identity.permissions import DB_NODE
from utils.observe.logging import get_logger
from utils.pb.servicers import add_servicers
from utils.pb.witness_pb2 import CrossCheckRequest
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.raft.consensus import Consensus
from utils.raft.errors import RaftError
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.rpc.links import Links
from utils.rpc.server import RpcServer
from utils.runtime.tasks import Service
from utils.two_phase_commit.io.replica import ParticipantReplica

log = get_logger()

SEED_TIMEOUT_S = 5.0
SEED_PAUSE_S = 0.2
_HALTED_PAUSE_S = 1.0
_ENGINE_CHANGE_ADVICE = "the stock is not migrated; to start over with the catalogue's stock, stop the database's nodes"


class DatabaseNode(Service):
    """Connects the state machine to its consensus engine and its gRPC services."""

    def __init__(self, config: DatabaseConfig, books: Sequence[CatalogueBook]) -> None:
        """`books` provides the initial stock and prices. Existing keys are not overwritten."""
        self._books = books
        self.machine = DatabaseMachine()
        data_dir = Path(config.data_dir).absolute()
        log.info("this node keeps its data in a directory", data_dir=str(data_dir), engine=config.engine)
        try:
            claim(data_dir, "engine", "STORE", config.engine, _ENGINE_CHANGE_ADVICE)
        except OSError as error:
            raise ConfigError(f"DATA_DIR: {data_dir} cannot be used: {error.strerror}") from None
        if not config.order_executor:
            log.warning("ORDER_EXECUTOR is not set, so this node cannot ask about reservations that are in doubt")
        observed = ObservedMachine(self.machine, self.machine)
        self.consensus = consensus_node(config.engine, config.consensus, observed)
        measures.watch(self.consensus, self.machine)
        self._freshness = Freshness(self.consensus)
        self._server = RpcServer(f"{config.bind_host}:{config.port}", node_id=config.node_id)
        self._server.report_problem(partial(_sample_problem, self.machine, books))
        add_servicers(self._server, DigestServicer(self.consensus, observed, COMMAND.version))
        self._links = Links(
            self._server,
            peers=config.peers,
            callees=(*config.order_queue, *config.order_executor),
            leader_address=lambda: self.consensus.status.leader_address,
        )
        has_witnesses = config.recovery == "on" and config.order_queue
        self._queue = ClusterChannel(config.order_queue, origin=self._links.origin) if has_witnesses else None
        self._node: Consensus = self.consensus
        self._gate: Gate | None = None
        confirm_empty = None
        if self._queue is not None:
            gate = self._gate = gate_of_store(self._queue, DB_NODE, lambda: not self.machine.keyspace.stored)
            self._node = GatedNode(self.consensus, gate)
            confirm_empty = lambda: gate.enter(self.consensus.status.term)  # noqa: E731
        witness = DatabaseWitness(self.consensus, self.machine, partial(_unseeded, self.machine, books))
        database = DatabaseServicer(self._node, self.machine, self._freshness, confirm_empty, config.memory_mib)
        decisions = DecisionLogServicer(self.consensus, self.machine)
        book_index = BookIndexServicer(self.consensus, self.machine)
        add_servicers(self._server, witness, database, book_index, decisions, MemberServicer(self.consensus))
        BackupServicer(partial(capture_machine, self.consensus, self.machine)).add_to(self._server)
        self._replica = ParticipantReplica(
            self.consensus,
            self._server,
            ReplicatedParticipant(self._node, self.machine),
            name=DATABASE,
            executors=config.order_executor,
            in_doubt_s=config.in_doubt_s,
            origin=self._links.origin,
        )

    async def _start_parts(self, stack: AsyncExitStack) -> None:
        """Raises LogDamagedError, and RuntimeError if the port is in use."""
        stack.push_async_callback(self._links.close)
        if self._queue is not None:
            stack.push_async_callback(self._queue.close)
        if self._gate is not None:
            stack.push_async_callback(self._gate.close)
        seeding = partial(seed, self._node, self.machine, self._books)
        announcing = partial(whenever_leading, self.consensus, self._announce_leadership)
        await self._replica.start_on(stack, self._freshness.run, seeding, announcing)

    async def _announce_leadership(self) -> None:
        """Has the queue look for this node as soon as it leads. The verdict is left to the gate, which asks again.

        The executors and the queue each need 1.5 s to notice a silent primary. If the queue began only when the first
        write reached the gate, orders would wait for both in turn.
        """
        if self._queue is not None:
            stub = CrossCheckServiceStub(self._queue)
            with suppress(ServiceError):
                await stub.CrossCheck(CrossCheckRequest(fresh=True), timeout=VERDICT_TIMEOUT_S)


def _was_created_without(machine: DatabaseMachine, books: Sequence[CatalogueBook]) -> bool:
    """A shop gets its sample books before its identity. If it got none, adding them later would sell them for real."""
    stored = machine.keyspace.stored
    return bool(books) and IDENTITY_KEY in stored and not any(price_key(book.title) in stored for book in books)


def _sample_problem(machine: DatabaseMachine, books: Sequence[CatalogueBook]) -> str:
    is_wrong = _was_created_without(machine, books)
    return "belongs to a shop without the sample books: start all services with SAMPLE_BOOKS=off." if is_wrong else ""


def _unseeded(machine: DatabaseMachine, books: Sequence[CatalogueBook]) -> dict[str, int]:
    if _was_created_without(machine, books):
        return {}
    stored = machine.keyspace.stored
    integers = {stock_key(book.title): book.stock for book in books}
    integers |= {price_key(book.title): book.price_cents for book in books}
    return {key: value for key, value in integers.items() if key not in stored}


async def seed(node: Consensus, machine: DatabaseMachine, books: Sequence[CatalogueBook]) -> None:
    """Waits until this node is the primary, and then writes any stock levels and prices that are missing."""
    while missing := _unseeded(machine, books):
        if not node.status.ready:
            await node.changed()
            continue
        try:
            result = await node.propose(encode(first_delivery(missing)), timeout_s=SEED_TIMEOUT_S)
        except HaltedError:
            # The queue reports the cause.
            await asyncio.sleep(_HALTED_PAUSE_S)
        except RaftError as error:
            log.warning("the catalogue could not be seeded yet", error=str(error))
            await asyncio.sleep(SEED_PAUSE_S)
        else:
            if not isinstance(result, Refusal):
                log.info("the catalogue was seeded", keys=len(missing), term=node.status.term)
            elif _unseeded(machine, books) == missing:
                # Nobody else has written one of these keys meanwhile, so another try would be refused too.
                log.warning("the catalogue could not be seeded", error=result.message)
                return
