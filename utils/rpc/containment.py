"""Turns an exception in the code for one order into an error of that order's step, so that the other orders go on.

Never use this while a state machine applies a committed entry. Replicas could diverge, and fixed code would replay the
log differently. Instead, every command gets a dry run before it enters the log (utils/raft/io/proposals.py).
"""

import contextlib
import functools
import itertools
from collections.abc import Callable, Iterator
from typing import Final

from utils.observe import bugs, log_order
from utils.observe.logging import get_logger
from utils.rpc.errors import Internal, ServiceError

log = get_logger()

BUG_EVENT: Final = "alarm: the code raised an exception for an order"
# A failing order is retried about once a second, so its traceback is repeated about twice an hour.
_LOGGED_EVERY: Final = 2_000


def report_bug(error: Exception, service: str, order_id: str = "") -> Internal:
    """Logs the exception unless it is a repetition, and returns the error that the step's caller should get.

    The owner sees that error. It names the exception's class and line, but not its message, which may quote a customer.
    Without an `order_id`, the order is looked up in the traceback.
    """
    order_id = order_id or log_order.order_of(error)
    description = f"{service} raised {bugs.describe(error)}"
    bugs.record(error, order_id)
    earlier_failures = next(_failure_counter(order_id, description))
    if earlier_failures % _LOGGED_EVERY == 0:
        log.error(BUG_EVENT, exc_info=error, order_id=order_id, failures=earlier_failures + 1)
    return Internal(description, reported="true")


@contextlib.contextmanager
def contained(
    service: str, order_id: str = "", *, passes: Callable[[Exception], bool] = lambda _: False
) -> Iterator[None]:
    """Raises the result of `report_bug` in place of an exception of the block, which must leave nothing half done.

    An exception that `passes` is raised unchanged.
    """
    try:
        yield
    except Exception as error:
        if passes(error):
            raise
        raise report_bug(error, service, order_id) from error


@contextlib.contextmanager
def isolated(service: str, order_id: str = "") -> Iterator[None]:
    """Like `contained`, but only reports the bug. It is for one order's part of work that other orders depend on."""
    try:
        yield
    except Exception as error:  # noqa: BLE001 it is reported
        report_bug(error, service, order_id)


def is_service_error(error: Exception) -> bool:
    return isinstance(error, ServiceError)


@functools.lru_cache(maxsize=4_096)
def _failure_counter(_order_id: str, _description: str) -> Iterator[int]:
    return itertools.count()
