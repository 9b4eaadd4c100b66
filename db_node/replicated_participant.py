"""The database as a participant in two-phase commit. It votes and acknowledges only after the command is replicated."""

from collections import Counter
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from db_node.database_machine import Command, DatabaseMachine, OrderedCopies, Prepare, Restock, encode
from db_node.values import Quantities, Refusal, RefusalReason
from db_node.witness import precedes_accepted_loss
from utils.clocks.history import EventHistory
from utils.db_client.keys import stock_key
from utils.domain.order import PricedItem
from utils.observe.logging import get_logger
from utils.raft.consensus import Consensus
from utils.rpc.errors import FailedPrecondition, Internal
from utils.two_phase_commit.io.participant_service import StockParticipant
from utils.two_phase_commit.io.replica import ReplicatedRecords
from utils.two_phase_commit.messages import (
    Acknowledgement,
    Attempt,
    Compensated,
    Compensation,
    Decision,
    Transaction,
    Vote,
    VoteKind,
)
from utils.two_phase_commit.participant import MemoryRecords
from utils.two_phase_commit.watermark import Watermark

log = get_logger()


class ReplicatedParticipant(ReplicatedRecords[Quantities], StockParticipant):
    """A LocalParticipant (utils.two_phase_commit.io.participant_service)."""

    def __init__(self, node: Consensus, machine: DatabaseMachine) -> None:
        super().__init__(node)
        self._machine = machine
        # The attempts whose commit has met a bug here. The coordinator resends them, so a new leader soon knows them.
        self._failed_commits: set[Attempt] = set()

    @property
    def records(self) -> MemoryRecords[Quantities]:
        return self._machine.records

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> Sequence[Vote]:
        orders = tuple(OrderedCopies(one.attempt, one.position, _copies(one.items), one.clock) for one in transactions)
        votes: Sequence[Vote] = await self._propose(Prepare(orders, finished.stored))
        return list(map(self._abort_if_sold_out, votes, orders)) if self._failed_commits else votes

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
        try:
            return await super().decide(decisions)
        except Internal:
            self._failed_commits.update(decision.attempt for decision in decisions if decision.commit)
            raise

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

    def _abort_if_sold_out(self, vote: Vote, order: OrderedCopies) -> Vote:
        """A commit is final, so an order must not wait for its copies, even if they cannot be deducted yet.

        Under presumed abort, a vote to abort need not be stored.
        """
        if vote.kind is not VoteKind.BUSY:
            return vote
        self._failed_commits.intersection_update(self.records.in_doubt)
        sold: Counter[str] = Counter()
        for attempt in self._failed_commits:
            sold.update(self.records.by_order_id[attempt.order_id].work)
        reasons = self._machine.keyspace.shortages(order.quantities, sold)
        return replace(vote, kind=VoteKind.ABORT, reasons=reasons) if reasons else vote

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
