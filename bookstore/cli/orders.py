"""`python -m bookstore orders`: shows and ends the orders that two-phase commit has not completed.

    python -m bookstore orders in-doubt
    python -m bookstore orders cancel ORDER
    python -m bookstore orders waive ORDER loyalty

ORDER is an order number such as 001-041, or an order id. `status` says what the oldest pending order is waiting for.
`cancel` ends such an order unless it is already committed. `waive` completes a committed order without an added
participant that has lost its vote.

The command connects to the local bookstore, or to the order_queue nodes given by --nodes. `in-doubt` then also needs
--database-nodes and PAYMENT_SERVICE, and PARTICIPANTS if you have added any.
"""

import argparse
import sys
from functools import partial
from pathlib import Path

from bookstore.cli import confirmation, order_argument, orders_in_doubt
from bookstore.cli.nodes import Commands, add_command, addressed_nodes, exit_on, operator_of
from bookstore.cli.order_actions import add_change, add_in_doubt, add_wait, add_waive
from bookstore.connection import TIMEOUT_S, ClusterConnection
from bookstore.errors import ShopError
from bookstore.operation import stuck_orders
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.pb.order_queue_pb2 import GetOrderRequest
from utils.rpc.errors import ServiceError
from utils.wire.order_records import record_from_proto


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "orders", __doc__, _run, reads_settings=True)
    add_in_doubt(actions)
    add_change(actions, "cancel", "cancel a pending order, and free its copies", _cancel)
    add_waive(actions, _waive)
    for name in ("cancel", "waive"):
        add_wait(actions.choices[name])


def _run(data_directory: Path, arguments: argparse.Namespace) -> None:
    if arguments.action == "in-doubt":
        orders_in_doubt.run(data_directory, arguments)
        return
    queue = addressed_nodes(data_directory, arguments, "order_queue")
    with exit_on(ShopError, ServiceError), ClusterConnection(queue_nodes=queue) as connection:
        arguments.order_id = order_argument.id_of(connection, arguments.order_id.lower())
        arguments.change(connection, arguments, operator_of(arguments) or "owner")


def _read(connection: ClusterConnection, order_id: str) -> OrderRecord:
    request = GetOrderRequest(order_id=order_id, with_delivery=True)
    return record_from_proto(connection.run(connection.queue.GetOrder, request, timeout=TIMEOUT_S).record)


def _cancel(connection: ClusterConnection, given: argparse.Namespace, operator: str) -> None:
    # The read refuses an order of the shop before anything is changed.
    order_id = _read(connection, given.order_id).order_id
    record = stuck_orders.cancel(connection, order_id, record_from_proto, operator=operator, wait_s=given.wait)
    _exit_if_pending(record, given.wait)
    print(f"Order {record.number} is cancelled. Nothing was charged.")


def _waive(connection: ClusterConnection, given: argparse.Namespace, operator: str) -> None:
    record = _read(connection, given.order_id)
    waits = stuck_orders.waits_of(connection, record.order_id)
    if confirmation.confirmed(given, partial(stuck_orders.confirm_waiver, record, waits, given.participant)):
        result = stuck_orders.waive(
            connection, record.order_id, given.participant, operator=operator, wait_s=given.wait
        )
        record = record_from_proto(result)
    _exit_if_pending(record, given.wait)
    print(f"Order {record.number} is approved, and no longer waits for {given.participant}.")


def _exit_if_pending(record: OrderRecord, wait_s: float) -> None:
    if record.state is OrderState.PENDING:
        sys.exit(f"Order {record.number} is still pending after {wait_s:g} s. It is safe to repeat the command.")
