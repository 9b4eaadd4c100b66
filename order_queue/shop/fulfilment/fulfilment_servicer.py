"""FulfilmentService: lists and sums orders."""

from order_queue.shop.change_servicer import ChangingServicer
from order_queue.shop.fulfilment.listing_servicer import ListingServicer
from utils.pb import fulfilment_pb2_grpc


class FulfilmentServicer(ListingServicer, ChangingServicer, fulfilment_pb2_grpc.FulfilmentServiceServicer):
    """`ReleasedServicer` adds the service's released methods for single changes."""
