"""FulfilmentService: lists and sums orders."""

from order_queue.change_servicer import ChangingServicer
from order_queue.fulfilment.listing_servicer import ListingServicer
from utils.pb import fulfilment_pb2_grpc


class FulfilmentServicer(ListingServicer, ChangingServicer, fulfilment_pb2_grpc.FulfilmentServiceServicer):
    @property
    def test_below(self) -> int:
        return self._machine.test_below
