"""FulfilmentService: lists and sums orders.

Calls merge the orders that only the queue has with the records in PostgreSQL. The queue is read first, so an order that
is written to PostgreSQL in between is not missed. If an order is in both places, the queue's record wins.

An order that meets a bug fails the call, and the error names it. Only counts and a list with `may_skip` go on.
"""

import asyncio
import bisect
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Final, TypeVar

from google.protobuf.unknown_fields import UnknownFieldSet
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.change_servicer import ShopServicer
from bookstore.shop.extensions.order_queue.fulfilment.unarchived import UnarchivedOrders
from bookstore.shop.extensions.order_queue.record_store import CommittedSums, EntrySums, ShopRecordStore
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.accounts.ledger import entries_of, sum_of
from bookstore.shop.rules.accounts.sales import sales_from
from bookstore.shop.rules.orders.copies import changing_copies, committed_copies
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.orders.order_lists import LISTS
from bookstore.shop.rules.record.entries import EntrySum, merged
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import validation
from order_queue.replica import now_ms
from utils.domain import spelling
from utils.domain.order import TEXT_LENGTH_MAX
from utils.domain.order_record import AnyOrder
from utils.identity.permissions import ORDER_QUEUE
from utils.pb import fulfilment_pb2 as pb, fulfilment_pb2_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument, Unavailable
from utils.rpc.mirror import fields_of, struct_from_proto
from utils.rpc.skipped_orders import SkippedOrder, SkippedOrders, of_type

# This limit keeps a response below the message size limit. See validation.ORDER_BYTES_MAX.
_LISTED_MAX: Final = 100
_FILTERS_MAX: Final = 20
_COUNTED_MAX: Final = 1_000
_BOUNDARIES_MAX: Final = 1_000
_BOOK_KEYS_MAX: Final = 1_000
# The number of books on a page of sums. A key has at most 800 bytes, so a page has at most about 4 MB.
_SUMMED_MAX: Final = 5_000
_T = TypeVar("_T")
_Sums = TypeVar("_Sums", CommittedSums, EntrySums)


class FulfilmentServicer(ShopServicer, fulfilment_pb2_grpc.FulfilmentServiceServicer):
    async def ListOrders(self, request: pb.ListOrdersRequest, context: CallContext) -> pb.ListOrdersResponse:
        skipped = SkippedOrders(ORDER_QUEUE)
        response = await _list_orders(self._replica, request, skipped, context)
        if not request.may_skip:
            skipped.require_none()
        for order in skipped:
            response.skipped.add(order_id=order.order_id, position=order.position, cause=order.cause)
        return response

    async def GetOrders(self, request: pb.GetOrdersRequest, context: CallContext) -> pb.GetOrdersResponse:
        if len(request.order_ids) > _LISTED_MAX:
            raise InvalidArgument(f"order_ids can have at most {_LISTED_MAX} ids")
        order_ids = [validation.order_id(order_id) for order_id in request.order_ids]
        await self._replica.confirm_leadership(context)
        # Concurrent reads of evicted orders share a round trip to PostgreSQL.
        records = filter(None, await asyncio.gather(*map(self._replica.read, order_ids)))
        skipped = SkippedOrders(ORDER_QUEUE)
        orders = self._replica.messages_of(records, skipped, with_delivery=True)
        skipped.require_none()
        return pb.GetOrdersResponse(orders=orders)

    async def CountOrders(self, request: pb.CountOrdersRequest, context: CallContext) -> pb.CountOrdersResponse:
        if len(request.filters) > _FILTERS_MAX or not 1 <= request.limit <= _COUNTED_MAX:
            raise InvalidArgument(f"a call has at most {_FILTERS_MAX} filters, and a limit from 1 to {_COUNTED_MAX}")
        requested = {name: _filter(one) for name, one in request.filters.items()}
        unarchived = await _unarchived(self._replica, context, with_pending=False)
        filters = {
            name: replace(wanted, test_below=self._machine.test_below)
            for name, wanted in requested.items()
            if not wanted.may_include_pending
        }
        unrecorded: Counter[str] = Counter()
        skipped = SkippedOrders(ORDER_QUEUE)
        async for record in unarchived.completed(skipped):
            unrecorded.update(name for name, wanted in filters.items() if skipped.matches(wanted.includes, record))
        archived = dict.fromkeys(filters, 0)
        if archive := self._replica.archive:
            counting = archive.counts(filters, request.limit, list(unarchived.read_ids))
            archived = await _from_postgres(self._replica, counting)
        counts = {name: min(count + unrecorded[name], request.limit) for name, count in archived.items()}
        return pb.CountOrdersResponse(counts=counts)

    async def SumEntries(self, request: pb.SumSalesRequest, context: CallContext) -> pb.SumEntriesResponse:
        sums = await self._sum_entries(list(request.boundaries_ms), context)
        return pb.SumEntriesResponse(sums=[fields_of(one) for one in sums])

    async def ReopenPeriod(self, request: pb.ReopenPeriodRequest, context: CallContext) -> pb.ReopenPeriodResponse:
        await self._replica.confirm_leadership(context)
        now = now_ms()
        was_closed = self._machine.ledger.closed_before_ms > now
        if was_closed:
            await self._replica.propose(commands.ReopenPeriod(now), context)
        return pb.ReopenPeriodResponse(was_closed=was_closed)

    async def SumSales(self, request: pb.SumSalesRequest, context: CallContext) -> pb.SumSalesResponse:
        sums = await self._sum_entries(list(request.boundaries_ms), context)
        has_real_money = self._machine.is_live or not all(one.is_simulated for one in sums)
        sales = sales_from(one for one in sums if one.is_simulated != has_real_money)
        return pb.SumSalesResponse(sales=[fields_of(sale) for sale in sales])

    async def CheckShipments(
        self, request: pb.CheckShipmentsRequest, context: CallContext
    ) -> pb.CheckShipmentsResponse:
        await self._replica.confirm_leadership(context)
        # Only a restore and an accepted loss of the queue give the invoices a series.
        return pb.CheckShipmentsResponse(may_be_incomplete=self._machine.is_live and bool(self._machine.ledger.series))

    async def SumCommitted(self, request: pb.SumCommittedRequest, context: CallContext) -> pb.SumCommittedResponse:
        """Counts each order exactly once, in a state that it had during the call. Raises Unavailable if it cannot."""
        wanted = set(request.book_keys)
        after = request.after_key
        if len(request.book_keys) > _BOOK_KEYS_MAX:
            raise InvalidArgument(f"book_keys can have at most {_BOOK_KEYS_MAX} keys")
        if any(len(key) > TEXT_LENGTH_MAX or "\0" in key for key in (*wanted, after)):
            raise InvalidArgument(f"a book key can have at most {TEXT_LENGTH_MAX} characters, and no NUL")
        unarchived = await _unarchived(self._replica, context, with_pending=True)
        committed: Counter[str] = Counter()
        changing = await unarchived.pending_copies(wanted)
        skipped = SkippedOrders(ORDER_QUEUE)
        async for record in unarchived.completed(skipped):
            if not wanted or any(item.book_key in wanted for item in record.items):
                with skipped.on_bug(record.order_id, record.position):
                    committed.update(of_type(dict, committed_copies(record)))
                    changing.update(of_type(dict, changing_copies(record)))
        skipped.require_none()
        # One book more than a page shows whether another page follows.
        count = _SUMMED_MAX + 1
        counted_ids = list(unarchived.read_ids)
        archived = await self._complete_sums(lambda store: store.committed(wanted, after, count, counted_ids))
        if archived is not None:
            committed.update(archived.committed)
            changing.update(archived.changing)
        keys = sorted(key for key in {*committed, *changing} if key > after and (not wanted or key in wanted))
        page = keys[:_SUMMED_MAX]
        return pb.SumCommittedResponse(
            books=[pb.CommittedCopies(book_key=key, committed=committed[key], changing=changing[key]) for key in page],
            next=page[-1] if len(keys) > len(page) else "",
        )

    async def _sum_entries(self, boundaries: list[int], context: CallContext) -> list[EntrySum]:
        if not 2 <= len(boundaries) <= _BOUNDARIES_MAX or boundaries != sorted(boundaries):
            raise InvalidArgument(f"boundaries_ms must be 2 to {_BOUNDARIES_MAX} ascending times")
        await self._replica.confirm_leadership(context)
        now = now_ms()
        # A change that is already on its way, or comes from a leader with a slow clock, then counts in a later period.
        ended_ms = max((boundary for boundary in boundaries if boundary <= now), default=0)
        if ended_ms > self._machine.ledger.closed_before_ms:
            await self._replica.propose(commands.ClosePeriod(ended_ms), context)
        # A pending order has no entries.
        unarchived = await _unarchived(self._replica, context, with_pending=False)
        sums: list[EntrySum] = []
        skipped = SkippedOrders(ORDER_QUEUE)
        async for record in unarchived.completed(skipped):
            with skipped.on_bug(record.order_id, record.position):
                sums += _entry_sums(record, boundaries)
        skipped.require_none()
        archived = await self._complete_sums(lambda store: store.entry_sums(boundaries, list(unarchived.read_ids)))
        if archived is not None:
            sums += archived.sums
        return merged(sums)

    async def _complete_sums(self, read: Callable[[ShopRecordStore], Awaitable[_Sums | None]]) -> _Sums | None:
        """Returns PostgreSQL's sums, or None without PostgreSQL. Raises Unavailable if they might lack an order."""
        if self._replica.archive is None:
            if self._machine.completed_count > self._machine.unrecorded_count:
                raise Unavailable("some orders are in PostgreSQL, but the queue's DATABASE_URL is not set")
            return None
        keeper = self._replica.keeper
        # The keeper first writes the orders in memory that a restarted or replaced PostgreSQL has lost.
        checked = await _from_postgres(self._replica, keeper.complete_incarnation()) if keeper else ""
        if checked is None:
            raise Unavailable("PostgreSQL has lost order records: restore them from a backup, or accept their loss")
        sums = await _from_postgres(self._replica, read(self._replica.archive))
        if sums is None:
            raise Unavailable("the orders of an earlier version are still being prepared: try again in a few minutes")
        if checked and sums.incarnation != checked:
            raise Unavailable("PostgreSQL has just been restarted or replaced: try again later")
        return sums


def _entry_sums(record: ShopRecord, boundaries: list[int]) -> Iterator[EntrySum]:
    for entry in entries_of(record):
        if boundaries[0] <= entry.at_ms < boundaries[-1]:
            period = bisect.bisect_right(boundaries, entry.at_ms) - 1
            yield sum_of(record, entry, period)


async def _list_orders(
    replica: ShopReplica, request: pb.ListOrdersRequest, skipped: SkippedOrders, context: CallContext
) -> pb.ListOrdersResponse:
    """Returns one page. Raises InvalidArgument, NotLeader or Unavailable."""
    if request.sought_position:
        await replica.confirm_leadership(context)
        if record := replica.machine.completed_at(request.sought_position):
            return pb.ListOrdersResponse(orders=replica.messages_of([record], skipped, with_delivery=True))
    wanted = _filter(request)
    count = min(request.count or _LISTED_MAX, _LISTED_MAX)
    unarchived = await _unarchived(replica, context, with_pending=wanted.may_include_pending)
    wanted = replace(wanted, test_below=replica.machine.test_below)
    # One order more than a page shows whether another page follows.
    found = await unarchived.find(wanted, count + 1, skipped)

    archive = replica.archive
    archived = await _from_postgres(replica, archive.find(wanted, count)) if archive else []
    for stored in archived:
        if stored.order_id in unarchived.read_ids:
            continue
        if isinstance(stored, SkippedOrder):
            skipped.add(stored)
            continue
        with skipped.on_bug(stored.order_id, stored.position):
            unarchived.insert_if_wanted(found, wanted, stored)

    last = _end_of_page(wanted, count, found, archived)
    page = [record for record in found if last is None or wanted.rank(record) <= wanted.rank(last)]
    if archive and (undated := [record.order_id for record in page if record.order is None]):
        times = await _from_postgres(replica, archive.recorded_times(undated))
        page = [replace(record, recorded_at_ms=times.get(record.order_id, 0)) for record in page]
    return pb.ListOrdersResponse(
        orders=replica.messages_of(page, skipped, with_delivery=True),
        next=last.position if last else 0,
    )


async def _from_postgres(replica: ShopReplica, query: Awaitable[_T]) -> _T:
    message = "PostgreSQL cannot list the orders now: try again later"
    with replica.postgres_errors("cannot list orders from PostgreSQL", message):
        return await query


async def _unarchived(replica: ShopReplica, context: CallContext, *, with_pending: bool) -> UnarchivedOrders:
    await replica.confirm_leadership(context)
    return UnarchivedOrders(replica.machine, with_pending=with_pending)


def _end_of_page(
    wanted: RecordFilter, count: int, found: list[ShopRecord], archived: Sequence[AnyOrder]
) -> AnyOrder | None:
    """Returns the order after which the next page begins, or None on the last page."""
    ends: list[AnyOrder] = []
    if len(archived) >= count:
        # PostgreSQL may have more rows, so the merged page must not go past its last one.
        ends.append(archived[-1])
    if len(found) > count:
        ends.append(found[count - 1])
    return min(ends, key=wanted.rank, default=None)


def _filter(request: pb.ListOrdersRequest) -> RecordFilter:
    if len(UnknownFieldSet(request)):
        raise InvalidArgument("the queue does not know a filter of this request: use a program of the shop's release")
    texts = (request.packing_list, request.status, request.title_part, request.id_prefix, request.customer_hash)
    more_texts = (request.book_key, request.document, *request.bill_states, *request.lists)
    # PostgreSQL refuses a NUL, and that error would be reported as an outage.
    if any(len(text) > TEXT_LENGTH_MAX or "\0" in text for text in (*texts, *more_texts)):
        raise InvalidArgument(f"a search can have at most {TEXT_LENGTH_MAX} characters, and no NUL")
    if unknown := sorted(set(request.lists) - LISTS.keys()):
        raise InvalidArgument(f"this version of the queue has no list {unknown[0]!r}")
    return replace(struct_from_proto(request, RecordFilter), title_part=spelling.key(request.title_part))
