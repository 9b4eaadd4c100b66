"""The methods of FulfilmentService that only read orders."""

from typing import Any, Final

import psycopg

from order_queue.node_servicer import NodeServicer
from order_queue.record_store import OrderFilter
from utils.domain.order_record import OrderRecord
from utils.observe.logging import get_logger
from utils.pb import fulfilment_pb2 as pb
from utils.rpc.convert import order_record_to_proto
from utils.rpc.errors import Unavailable

log = get_logger()

# This limit keeps a response below the message size limit. See validation.ORDER_BYTES_MAX.
_LISTED_MAX: Final = 100
# ListOrders is refused while more than this many orders are waiting to be written to PostgreSQL. Each call has to
# decode all of them, which blocks the event loop.
_UNRECORDED_MAX: Final = 2_000


class ListingServicer(NodeServicer):
    async def ListOrders(self, request: pb.ListOrdersRequest, context: Any) -> pb.ListOrdersResponse:
        """Merges the orders that only the queue has with the records in PostgreSQL.

        The queue is read first, so an order that is written to PostgreSQL in between is not missed. If an order is in
        both places, the queue's record wins.
        """
        await self._confirm_leadership(context)
        states, test_below = list(request.bill_states), self._machine.test_below
        wanted = OrderFilter(request.after, request.to_be_sent, request.packing_list, states, test_below)
        if self._machine.unrecorded_count > _UNRECORDED_MAX:
            raise Unavailable(f"{self._machine.unrecorded_count} orders are not yet in PostgreSQL: try again later")
        unarchived = {record.order_id: record for record in self._machine.unarchived()}
        archived = await self._archived(wanted)
        # If PostgreSQL returned a full page, it may have more rows, so the merged page must not go past its last row.
        end = archived[-1].position if len(archived) >= _LISTED_MAX else float("inf")
        found = [record for record in archived if record.order_id not in unarchived]
        found += [record for record in unarchived.values() if wanted.includes(record) and record.position <= end]
        found.sort(key=lambda record: record.position)
        if len(found) > _LISTED_MAX:
            end = found[_LISTED_MAX - 1].position
            found = [record for record in found if record.position <= end]
        return pb.ListOrdersResponse(
            orders=[order_record_to_proto(record, with_delivery=True) for record in found],
            next=0 if end == float("inf") else int(end),
        )

    async def _archived(self, wanted: OrderFilter) -> list[OrderRecord]:
        if self._archive is None:
            return []
        try:
            return [self._machine.marked(record) for record in await self._archive.find(wanted, _LISTED_MAX)]
        except (psycopg.Error, OSError, TimeoutError) as error:
            log.warning("cannot list orders from PostgreSQL", error=str(error))
            raise Unavailable("PostgreSQL cannot list the orders now: try again later") from None
