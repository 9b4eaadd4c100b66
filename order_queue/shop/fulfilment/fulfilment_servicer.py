"""FulfilmentService: lists and sums orders.

Calls merge the orders that only the queue has with the records in PostgreSQL. The queue is read first, so an order that
is written to PostgreSQL in between is not missed. If an order is in both places, the queue's record wins.
"""

import bisect
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from order_queue.shop import commands
from order_queue.shop.records.record_store import CommittedSums, EntrySums, RecordStore
from order_queue.shop.replica import Replica, now_ms
from shop_rules.accounts.ledger import entries_of, sum_of
from shop_rules.accounts.sales import sales_from
from shop_rules.convert import order_record_to_proto
from shop_rules.orders.copies import changing_copies, committed_copies
from shop_rules.orders.order_filter import OrderFilter
from shop_rules.orders.order_lists import LISTS
from shop_rules.record.entries import EntrySum, merged
from shop_rules.record.order_record import OrderRecord
from utils.domain import spelling
from utils.domain.order import TEXT_LENGTH_MAX
from utils.pb import fulfilment_pb2 as pb, fulfilment_pb2_grpc
from utils.rpc.errors import InvalidArgument, Unavailable
from utils.rpc.mirror import fields_of, struct_from_proto

# This limit keeps a response below the message size limit. See validation.ORDER_BYTES_MAX.
_LISTED_MAX: Final = 100
# Calls are refused while more than this many orders are waiting to be written to PostgreSQL. Each call has to decode
# all of them, which blocks the event loop.
_UNRECORDED_MAX: Final = 2_000
_BOUNDARIES_MAX: Final = 1_000
_BOOK_KEYS_MAX: Final = 1_000
# The number of books on a page of sums. A key has at most 800 bytes, so a page has at most about 4 MB.
_SUMMED_MAX: Final = 5_000
_T = TypeVar("_T")
_Sums = TypeVar("_Sums", CommittedSums, EntrySums)


class FulfilmentServicer(fulfilment_pb2_grpc.FulfilmentServiceServicer):
    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._machine = replica.machine

    async def ListOrders(self, request: pb.ListOrdersRequest, context: Any) -> pb.ListOrdersResponse:
        if request.sought_position:
            await self._replica.confirm_leadership(context)
            if record := self._machine.completed_at(request.sought_position):
                return pb.ListOrdersResponse(orders=[order_record_to_proto(record, with_delivery=True)])
        wanted, count = _filter(request), min(request.count or _LISTED_MAX, _LISTED_MAX)
        unarchived = await self._unarchived(context)
        wanted = replace(wanted, test_below=self._machine.test_below)
        archived = await self._from_postgres(self._replica.archive.find(wanted, count)) if self._replica.archive else []

        def rank(record: OrderRecord) -> int:
            return -record.position if wanted.newest_first else record.position

        current = [self._machine.marked(record) for record in archived if record.order_id not in unarchived]
        found = sorted(filter(wanted.includes, [*current, *unarchived.values()]), key=rank)
        # If PostgreSQL returned a full page, it may have more rows, so the merged page must not go past its last row.
        ends = [archived[-1]] if len(archived) >= count else []
        if len(found) > count:
            ends.append(found[count - 1])
        last = min(ends, key=rank, default=None)
        page = [record for record in found if last is None or rank(record) <= rank(last)]
        return pb.ListOrdersResponse(
            orders=[order_record_to_proto(record, with_delivery=True) for record in page],
            next=last.position if last else 0,
            is_filtered=True,
        )

    async def SumEntries(self, request: pb.SumSalesRequest, context: Any) -> pb.SumEntriesResponse:
        sums = await self._sum_entries(list(request.boundaries_ms), context, may_open=True)
        return pb.SumEntriesResponse(sums=[fields_of(one) for one in sums])

    async def ReopenPeriod(self, request: pb.ReopenPeriodRequest, context: Any) -> pb.ReopenPeriodResponse:
        await self._replica.confirm_leadership(context)
        if was_closed := self._machine.ledger.closed_before_ms > (now := now_ms()):
            await self._replica.propose(commands.ReopenPeriod(now), context)
        return pb.ReopenPeriodResponse(was_closed=was_closed)

    async def SumSales(self, request: pb.SumSalesRequest, context: Any) -> pb.SumSalesResponse:
        # An earlier back office calls this during an upgrade, when opening the ledger would stop the older nodes.
        sums = await self._sum_entries(list(request.boundaries_ms), context, may_open=False)
        has_real_money = self._machine.test_below > 0 or not all(one.is_simulated for one in sums)
        sales = sales_from(one for one in sums if one.is_simulated != has_real_money)
        return pb.SumSalesResponse(sales=[fields_of(sale) for sale in sales])

    async def SumCommitted(self, request: pb.SumCommittedRequest, context: Any) -> pb.SumCommittedResponse:
        """Counts each order exactly once, in a state that it had during the call. Raises Unavailable if it cannot."""
        wanted, after = set(request.book_keys), request.after_key
        if len(request.book_keys) > _BOOK_KEYS_MAX:
            raise InvalidArgument(f"book_keys can have at most {_BOOK_KEYS_MAX} keys")
        if any(len(key) > TEXT_LENGTH_MAX or "\0" in key for key in (*wanted, after)):
            raise InvalidArgument(f"a book key can have at most {TEXT_LENGTH_MAX} characters, and no NUL")
        unarchived = await self._unarchived(context)
        # One book more than a page shows whether another page follows.
        count = _SUMMED_MAX + 1
        archived = await self._complete_sums(lambda store: store.committed(wanted, after, count, list(unarchived)))
        committed = Counter(archived.committed if archived else {})
        changing = Counter(archived.changing if archived else {})
        for record in unarchived.values():
            committed.update(committed_copies(record))
            changing.update(changing_copies(record))
        keys = sorted(key for key in {*committed, *changing} if key > after and (not wanted or key in wanted))
        page = keys[:_SUMMED_MAX]
        return pb.SumCommittedResponse(
            books=[pb.CommittedCopies(book_key=key, committed=committed[key], changing=changing[key]) for key in page],
            next=page[-1] if len(keys) > len(page) else "",
        )

    async def _sum_entries(self, boundaries: list[int], context: Any, *, may_open: bool) -> list[EntrySum]:
        if not 2 <= len(boundaries) <= _BOUNDARIES_MAX or boundaries != sorted(boundaries):
            raise InvalidArgument(f"boundaries_ms must be 2 to {_BOUNDARIES_MAX} ascending times")
        await self._replica.confirm_leadership(context)
        ledger, now = self._machine.ledger, now_ms()
        # A change that is already on its way, or comes from a leader with a slow clock, then counts in a later period.
        ended_ms = max((boundary for boundary in boundaries if boundary <= now), default=0)
        if ended_ms > ledger.closed_before_ms and (may_open or ledger.is_open):
            await self._replica.propose(commands.ClosePeriod(ended_ms), context)
        unarchived = await self._unarchived(context)
        sums = [
            sum_of(record, entry, bisect.bisect_right(boundaries, entry.at_ms) - 1)
            for record in unarchived.values()
            for entry in entries_of(record)
            if boundaries[0] <= entry.at_ms < boundaries[-1]
        ]
        archived = await self._complete_sums(lambda store: store.entry_sums(boundaries, list(unarchived)))
        if archived is not None:
            sums += archived.sums
        return merged(sums)

    async def _complete_sums(self, read: Callable[[RecordStore], Awaitable[_Sums | None]]) -> _Sums | None:
        """Returns PostgreSQL's sums, or None without PostgreSQL. Raises Unavailable if they might lack an order."""
        if self._replica.archive is None:
            if self._machine.completed_count > self._machine.unrecorded_count:
                raise Unavailable("some orders are in PostgreSQL, but the queue's DATABASE_URL is not set")
            return None
        # The keeper first writes the orders in memory that a restarted or replaced PostgreSQL has lost.
        checked = await self._from_postgres(self._replica.keeper.complete_incarnation()) if self._replica.keeper else ""
        if checked is None:
            raise Unavailable("PostgreSQL has lost order records: restore them from a backup, or accept their loss")
        sums = await self._from_postgres(read(self._replica.archive))
        if sums is None:
            raise Unavailable("the orders of an earlier version are still being prepared: try again in a few minutes")
        if checked and sums.incarnation != checked:
            raise Unavailable("PostgreSQL has just been restarted or replaced: try again later")
        return sums

    async def _from_postgres(self, query: Awaitable[_T]) -> _T:
        message = "PostgreSQL cannot list the orders now: try again later"
        with self._replica.postgres_errors("cannot list orders from PostgreSQL", message):
            return await query

    async def _unarchived(self, context: Any) -> dict[str, OrderRecord]:
        await self._replica.confirm_leadership(context)
        if self._machine.unrecorded_count > _UNRECORDED_MAX:
            raise Unavailable(f"{self._machine.unrecorded_count} orders are not yet in PostgreSQL: try again later")
        return {record.order_id: record for record in self._machine.unarchived()}


def _filter(request: pb.ListOrdersRequest) -> OrderFilter:
    texts = (request.packing_list, request.status, request.title_part, request.id_prefix, request.customer_hash)
    more_texts = (request.book_key, request.document, *request.bill_states, *request.lists)
    # PostgreSQL refuses a NUL, and that error would be reported as an outage.
    if any(len(text) > TEXT_LENGTH_MAX or "\0" in text for text in (*texts, *more_texts)):
        raise InvalidArgument(f"a search can have at most {TEXT_LENGTH_MAX} characters, and no NUL")
    if unknown := sorted(set(request.lists) - LISTS.keys()):
        raise InvalidArgument(f"this version of the queue has no list {unknown[0]!r}")
    return replace(struct_from_proto(request, OrderFilter), title_part=spelling.key(request.title_part))
