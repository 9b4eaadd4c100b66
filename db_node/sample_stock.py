"""The command that gives a new shop the stock and the prices of the sample books."""

import secrets
import time

from db_node.database_machine import Transact
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation
from utils.domain.movements import MovementCause, MovementKind


def first_delivery(integers: dict[str, int]) -> Transact:
    """Starts each book's history, with which the audit compares its sales. It is refused if any of the keys exists."""
    operations = tuple(LoggedOperation(key, value, None, 0) for key, value in integers.items())
    cause = MovementCause(MovementKind.DELIVERY, at_ms=int(time.time() * 1_000))
    return Transact(operations, RequestId(f"samples-{secrets.token_hex(16)}", 1), cause)
