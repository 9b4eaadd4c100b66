"""The database's servicer on a fake consensus engine."""

from collections.abc import Mapping
from typing import Any

from db_node.freshness import Freshness
from db_node.replicated_participant import ReplicatedParticipant
from db_node.servicer import DatabaseServicer
from tests.support.db_node.words import Database
from tests.support.fake_consensus import FakeConsensus
from utils.identity.spiffe import Identity
from utils.pb import database_pb2 as pb

LINEARIZABLE, STALE = pb.CONSISTENCY_LINEARIZABLE, pb.CONSISTENCY_STALE


class Context:
    def __init__(self, service: str = "") -> None:
        self.caller = Identity(service, "1") if service else None

    def time_remaining(self) -> float:
        return 5.0


class Primary(DatabaseServicer):
    """A servicer with its own state machine. The fake `consensus` decides whether the node is the primary."""

    def __init__(self) -> None:
        self.db = Database()
        self.consensus = FakeConsensus(self.db)
        self.freshness = Freshness(self.consensus)
        self.participant = ReplicatedParticipant(self.consensus, self.db)
        super().__init__(self.consensus, self.db, self.freshness)
        self._sequence = 0

    def request_id(self) -> pb.RequestId:
        self._sequence += 1
        return pb.RequestId(client_id="test", sequence=self._sequence)

    async def write_all(self, values: Mapping[str, int | str]) -> None:
        kinds = {
            key: pb.Value(text=value) if isinstance(value, str) else pb.Value(integer=value)
            for key, value in values.items()
        }
        await self.WriteAll(pb.WriteAllRequest(values=kinds, request_id=self.request_id()), Context())

    async def put_all(self, texts: Mapping[str, str]) -> None:
        """Writes in a transaction, as the shop writes its own keys."""
        operations = [pb.Operation(key=key, put=pb.Value(text=text)) for key, text in texts.items()]
        await self.Transact(pb.TransactRequest(operations=operations, request_id=self.request_id()), Context())

    async def read(self, key: str, consistency: pb.Consistency.ValueType = LINEARIZABLE) -> pb.ReadResponse:
        return await self.Read(pb.ReadRequest(key=key, consistency=consistency), Context())

    async def write(self, key: str, value: Any, **arguments: Any) -> int:
        kind = pb.Value(integer=value) if isinstance(value, int) else pb.Value(text=value)
        arguments.setdefault("request_id", self.request_id())
        return (await self.Write(pb.WriteRequest(key=key, value=kind, **arguments), Context())).version

    async def decrement(self, book: str, quantity: int) -> pb.DecrementStockResponse:
        request = pb.DecrementStockRequest(book=book, quantity=quantity, request_id=self.request_id())
        return await self.DecrementStock(request, Context())
