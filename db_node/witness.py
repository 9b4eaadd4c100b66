"""The database as a witness (docs/operate/runbook.md). It also stores the shop's identity."""

import secrets
from collections.abc import Callable
from itertools import count
from typing import Any

from db_node.database_machine import Command, DatabaseMachine, OrderedCopies, Prepare, Seed, Transact, encode
from db_node.json_values import accepted_losses_in, is_identity, is_live_identity
from db_node.keyspace import KEYS_MAX
from db_node.remembered_requests import RequestId
from db_node.sample_stock import first_delivery
from db_node.values import LoggedOperation, Refusal
from utils.cluster.witnesses import WITNESS_TIMEOUT_S
from utils.db_client.keys import IDENTITY_KEY
from utils.identity.permissions import DB_NODE
from utils.pb import witness_pb2 as pb, witness_pb2_grpc
from utils.raft.consensus import Consensus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition
from utils.settings import stored as stored_settings
from utils.two_phase_commit.convert import attempt_from_proto
from utils.two_phase_commit.known_orders import known_orders, newest_orders


def precedes_accepted_loss(machine: DatabaseMachine, position: int) -> bool:
    """Whether the order at `position` was placed before the owner last accepted a loss of the database."""
    return 0 < position <= accepted_losses_in(_identity(machine)).get(DB_NODE, 0)


def _identity(machine: DatabaseMachine) -> str:
    """Up to release 1.4, a client could store any text. That counts as a lost identity, which the queue can replace."""
    stored = machine.keyspace.get(IDENTITY_KEY)
    text = str(stored.value) if stored else ""
    return text if is_identity(text) else ""


def _is_in_test_mode(machine: DatabaseMachine) -> bool:
    entries, _ = machine.keyspace.scan(stored_settings.PREFIX, "", KEYS_MAX)
    return not stored_settings.may_be_live({entry.key: entry.value for entry in entries})


class DatabaseWitness(witness_pb2_grpc.WitnessServiceServicer):
    def __init__(self, node: Consensus, machine: DatabaseMachine, unseeded: Callable[[], dict[str, int]]) -> None:
        """`node` is not gated. `unseeded` returns the keys of the sample books that the database lacks."""
        self._node = node
        self._machine = machine
        self._unseeded = unseeded
        self._client_id, self._sequence = f"witness-{secrets.token_hex(16)}", count(1)

    async def GetMarks(self, request: pb.GetMarksRequest, context: CallContext) -> pb.Marks:
        with raft_errors():
            await self._node.read_barrier(timeout_s=WITNESS_TIMEOUT_S)
        machine, approved = self._machine, request.approved
        records = newest_orders(machine.records.by_order_id.values(), request.orders_max)
        return pb.Marks(
            orders=known_orders(DB_NODE, records),
            finished_below=machine.records.finished.below,
            is_behind=bool(approved.order_id) and not machine.is_committed(approved.order_id, approved.position),
            identity=_identity(machine),
            database_index=machine.changes.revision,
            last_applied=self._node.status.last_applied,
            writes=machine.keyspace.writes,
            is_empty=not machine.keyspace.stored,
            is_in_test_mode=_is_in_test_mode(machine),
        )

    async def Settle(self, request: pb.SettleRequest, context: CallContext) -> pb.SettleResponse:
        """Idempotent: the identity is written last, so a request whose identity is stored has had all its effects."""
        with raft_errors():
            await self._node.read_barrier(timeout_s=WITNESS_TIMEOUT_S)
        try:
            await self._settle(request)
        except FailedPrecondition:
            if _identity(self._machine) != request.identity:
                raise
        return pb.SettleResponse()

    async def _settle(self, request: pb.SettleRequest) -> None:
        stored = self._machine.keyspace.get(IDENTITY_KEY)
        if _identity(self._machine) != request.replaces:
            raise FailedPrecondition("the shop's identity has changed meanwhile")
        # A database with any key serves reads, so the sample books come first.
        if unseeded := self._unseeded():
            # After a loss, the earlier orders have not taken their copies from this stock, so it gets no history.
            is_after_loss = DB_NODE in accepted_losses_in(request.identity)
            seeded = await self._propose(Seed(unseeded) if is_after_loss else first_delivery(unseeded))
            if isinstance(seeded, Refusal) and self._unseeded():
                raise FailedPrecondition(seeded.message)
        # The executors repeat a commit until the database has its vote. The owner counts the stock anyway.
        votes = [
            OrderedCopies(attempt_from_proto(it.attempt), it.position, {})
            for it in request.interrupted
            if it.is_committed
        ]
        if votes:
            await self._propose(Prepare(tuple(votes), 0))
        writes = [LoggedOperation(IDENTITY_KEY, request.identity, None, stored.version if stored else 0)]
        writes += self._flags(request)
        result = await self._propose(Transact(tuple(writes), RequestId(self._client_id, next(self._sequence))))
        if isinstance(result, Refusal):
            raise FailedPrecondition(result.message)

    def _flags(self, request: pb.SettleRequest) -> list[LoggedOperation]:
        """Returns the writes that keep a live shop's settings live. They are refused if an import comes first."""
        header = self._machine.keyspace.get(stored_settings.HEADER_KEY)
        value, version = (header.value, header.version) if header else (None, 0)
        if request.must_catch_up:
            flags = stored_settings.after_loss(value)
        elif is_live_identity(request.identity) and _is_in_test_mode(self._machine):
            flags = stored_settings.made_live(value)
        else:
            return []
        return [
            LoggedOperation(key, flag, None, version if key == stored_settings.HEADER_KEY else None)
            for key, flag in flags.items()
        ]

    async def _propose(self, command: Command) -> Any:
        with raft_errors():
            return await self._node.propose(encode(command), timeout_s=WITNESS_TIMEOUT_S)
