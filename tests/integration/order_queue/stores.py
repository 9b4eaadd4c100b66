"""The stores' real state machines and witnesses in memory, with a real PostgreSQL."""

from functools import partial
from typing import Any
from unittest import mock

from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from db_node.database_machine import DatabaseMachine, Decide, OrderedCopies, Prepare, encode
from db_node.witness import DatabaseWitness
from order_executor.consensus_election import ConsensusElection
from order_executor.witness import ExecutorWitness
from order_queue.witnesses.cross_check import CrossCheck
from order_queue.witnesses.marks_store import MarksStore
from order_queue.witnesses.servicer import CrossCheckServicer
from tests.support.fake_consensus import FakeConsensus
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import Context, MemoryQueue
from utils.cluster.witnesses import GatedNode
from utils.domain.order import PaymentMethod
from utils.pb import witness_pb2 as pb
from utils.rpc.errors import ServiceError
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import DecisionLog, RecordDecision
from utils.two_phase_commit.messages import Attempt, Decision

QUEUE, DATABASE, EXECUTORS, KEY = "order_queue", "db_node", "order_executor", "order_id_key"

BOOKS = {"stock:Book A": 100}


class Stores:
    def __init__(self, dsn: str, marks: MarksStore | None = None) -> None:
        self.records = ShopRecordStore(dsn)
        self.marks = marks or MarksStore(dsn, SHOP_ROWS)
        self.failing: dict[str, ServiceError] = {}
        self.witnesses: dict[str, Any] = {}
        for store in (QUEUE, DATABASE, EXECUTORS):
            self.lose(store)

    def lose(self, store: str, *, keeping: int = 0) -> None:
        """Restarts a store with only the first `keeping` commands of its log."""
        if store == QUEUE:
            kept, self.queue = self.queue.consensus.commands[:keeping] if keeping else [], MemoryQueue()
            node = self.queue.consensus
            stubs = {name: self._stub(name) for name in (DATABASE, EXECUTORS)}
            self.marks._scanned_in = None
            self.check = CrossCheck(node, *self.queue.shared[1:4], stubs=stubs, postgres=self.marks)
            self.servicer = CrossCheckServicer(self.check)
        elif store == DATABASE:
            kept, self.database = self.primary.commands[:keeping] if keeping else [], DatabaseMachine()
            node = self.primary = FakeConsensus(self.database)
            self.witnesses[store] = DatabaseWitness(node, self.database, lambda: {} if self.has_books else BOOKS)
        else:
            kept, self.decisions = [], DecisionLog()
            node = FakeConsensus(self.decisions)
            payment = mock.Mock(**{"unary_unary.return_value": mock.AsyncMock(return_value=pb.Marks())})
            election = ConsensusElection(node, self.decisions)  # type: ignore[arg-type]
            self.witnesses[store] = ExecutorWitness(election, "raft", payment, ("database",))
        for command in kept:
            node.apply(command)

    @property
    def has_books(self) -> bool:
        return BOOKS.keys() <= self.database.keyspace.stored.keys()

    async def propose(self, command: commands.Command) -> Any:
        node = GatedNode(self.queue.consensus, self.check.gate)
        return await node.propose(log_format.encode(command), timeout_s=1)

    async def sell(self, number: int, *, steps: int = 4, is_billed: bool = False) -> int:
        """The steps are: enqueue and prepare, commit, complete, record. Returns the order's position."""
        enqueue = words.enqueue(number)
        if is_billed:
            enqueue = replace(enqueue, order=words.billed(number, PaymentMethod.PREPAYMENT))
        position: int = (await self.propose(enqueue)).record.position
        attempt = Attempt(words.order_id(number), 5, 1)
        await self.write(Prepare((OrderedCopies(attempt, position, {"Book A": 1}),), 0))
        if steps >= 2:
            self.decisions.record(RecordDecision(OrderDecision(attempt, position, commit=True)))
            await self.write(Decide((Decision(attempt, commit=True),)))
        if steps >= 3:
            completed = await self.propose(words.complete(words.approved(number)))
            if steps >= 4:
                await self.records.write(completed.records)
        return position

    async def write(self, command: Any) -> Any:
        return await self.primary.propose(encode(command), timeout_s=1)

    async def verdict(self, key: str = "first", *, takes_orders: bool = True, **options: Any) -> pb.Verdict:
        request = pb.CrossCheckRequest(fresh=True, key=key, takes_orders=takes_orders, **options)
        return await self.servicer.CrossCheck(request, Context())

    async def lost(self, key: str = "first", **options: Any) -> list[str]:
        return [finding.store for finding in (await self.verdict(key, **options)).findings]

    async def accept(self, *stores: str) -> str:
        response = await self.servicer.AcceptStoreLoss(pb.AcceptStoreLossRequest(stores=stores), Context())
        return " ".join(response.missing)

    async def announce(self) -> None:
        await self.servicer.AnnounceQueueLoss(pb.AnnounceQueueLossRequest(), Context())

    def _stub(self, store: str) -> Any:
        async def call(method: str, request: Any, timeout: float) -> Any:
            if store in self.failing:
                raise self.failing[store]
            return await getattr(self.witnesses[store], method)(request, Context())

        return mock.Mock(GetMarks=partial(call, "GetMarks"), Settle=partial(call, "Settle"))
