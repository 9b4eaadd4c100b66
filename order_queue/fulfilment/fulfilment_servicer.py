"""FulfilmentService: lists and sums orders."""

from order_queue.fulfilment.listing_servicer import ListingServicer
from order_queue.released_rpcs import ReleasedRpcs
from utils.pb import fulfilment_pb2_grpc


class FulfilmentServicer(ListingServicer, ReleasedRpcs, fulfilment_pb2_grpc.FulfilmentServiceServicer):
    @property
    def test_below(self) -> int:
        return self._machine.test_below
