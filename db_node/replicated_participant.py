"""The database as a participant in two-phase commit. It votes and acknowledges only after the command is replicated."""

from collections import Counter
from collections.abc import Iterable, Sequence

from db_node.database_machine import Command, DatabaseMachine, OrderedCopies, Prepare, Restock, encode
from db_node.values import Quantities, Refusal, RefusalReason
from db_node.witness import precedes_accepted_loss
from utils.clocks.history import EventHistory
from utils.db_client.keys import stock_key
from utils.domain.order import PricedItem
from utils.observe.logging import get_logger
from utils.raft.consensus import Consensus
from utils.rpc.errors import FailedPrecondition
from utils.two_phase_commit.io.participant_service import StockParticipant
from utils.two_phase_commit.io.replica import ReplicatedRecords
from utils.two_phase_commit.messages import Attempt, Compensated, Compensation, Transaction, Vote
from utils.two_phase_commit.participant import MemoryRecords

log = get_logger()


class ReplicatedParticipant(ReplicatedRecords[Quantities], StockParticipant):
    """A LocalParticipant (utils.two_phase_commit.io.participant_service)."""

    def __init__(self, node: Consensus, machine: DatabaseMachine) -> None:
        super().__init__(node)
        self._machine = machine

    @property
    def records(self) -> MemoryRecords[Quantities]:
        return self._machine.records

    async def prepare(self, transactions: Sequence[Transaction], finished_below: int) -> Sequence[Vote]:
        orders = tuple(OrderedCopies(one.attempt, one.position, _copies(one.items), one.clock) for one in transactions)
        votes: Sequence[Vote] = await self._propose(Prepare(orders, finished_below))
        return votes

    async def compensate(self, compensation: Compensation) -> Compensated:
        quantities = _copies(compensation.items)
        restock = Restock(
            compensation.order_id, compensation.position, quantities, compensation.clock, compensation.refund_id
        )
        result: EventHistory | Refusal = await self._propose(restock)
        if not isinstance(result, Refusal):
            return Compensated(history=result)
        is_unknown = result.reason in (RefusalReason.NOT_COMMITTED, RefusalReason.KEY_UNKNOWN)
        if is_unknown and precedes_accepted_loss(self._machine, compensation.position):
            # This stock was never reduced for the order, so adding its copies could oversell them. The response has no
            # event, which tells the executors that nothing was restocked.
            log.warning("no copies were restocked, because the sale was lost", order_id=compensation.order_id)
            return Compensated()
        raise FailedPrecondition(result.message, reason=result.reason)

    def reserved_book_keys(self, order_id: str) -> Sequence[str]:
        record = self.records.get(order_id)
        return list(record.work) if record and record.work else ()

    def stock_of(self, book_keys: Iterable[str]) -> dict[str, int]:
        entries = {book_key: self._machine.keyspace.get(stock_key(book_key)) for book_key in book_keys}
        return {book_key: int(entry.value) for book_key, entry in entries.items() if entry is not None}

    def _prepared(self) -> Sequence[Attempt]:
        return self.records.in_doubt

    def _encode(self, command: Command) -> bytes:
        return encode(command)


def _copies(items: Iterable[PricedItem]) -> Quantities:
    """Sums the quantities by book, because an order may list a book more than once."""
    quantities: Counter[str] = Counter()
    for item in items:
        quantities[item.book_key] += item.quantity
    return dict(quantities)
