"""A program for release 1.0, which runs with the code in its working directory, and prints what it sees as JSON.

The arguments are the queue's nodes, the database's nodes, an action, and order ids. The action applies to the first
order. With ORDER_ID_KEY_FILE, it writes as the back office does.
It always reads without a key, as in the manual.
"""

import json
import os
import sys
from pathlib import Path
from typing import Any

import msgspec
from google.protobuf.json_format import MessageToDict

from bookstore.shop import connection
from bookstore.shop.customers import CustomerData
from bookstore.shop.fulfilment import packing, privacy
from bookstore.shop.sales import orders, refunds
from utils.pb.order_queue_pb2 import GetOrderRequest


def view(shop: connection.Shop, order_id: str) -> dict[str, Any]:
    response = shop.run(shop.queue.GetOrder, GetOrderRequest(order_id=order_id, with_delivery=True), timeout=30)
    listed = {record.order_id: record for record in orders.list_orders(shop, orders.OrderFilter())}
    return {
        "grpc": MessageToDict(response.record, preserving_proto_field_name=True),
        "library": msgspec.to_builtins(orders.get_order(shop, order_id)),
        "list": msgspec.to_builtins(listed[order_id]),
    }


def main(queue: str, database: str, action: str, *order_ids: str) -> None:
    assert Path(connection.__file__).is_relative_to(Path.cwd())
    key_file = os.environ.get("ORDER_ID_KEY_FILE")
    customers = CustomerData(Path(key_file).read_text()) if key_file else None
    with connection.Shop(queue_nodes=queue.split(","), database_nodes=database.split(","), customers=customers) as shop:
        if action == "change":
            packing.mark_shipped(shop, order_ids[0], operator="ada", tracking_url="https://post.example/RR1GB")
            refunds.refund_order(shop, order_ids[0], operator="ada", reason="Zoë has it already.", wait_s=60)
        elif action == "erase":
            privacy.erase_order(shop, order_ids[0])
        shop.customers = None
        print(json.dumps([view(shop, order_id) for order_id in order_ids]))


if __name__ == "__main__":
    main(*sys.argv[1:])
