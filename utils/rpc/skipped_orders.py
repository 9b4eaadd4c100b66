"""The rule for work on many orders: a bug that one order meets is reported, and skips only that order.

The caller then decides what the skipped orders mean. Background work retries them, a list for a person names them, and
a result that must be complete fails. See containment.py for where this must not be used.
"""

import contextlib
from collections.abc import Callable, Iterable, Iterator
from typing import TypeVar

import msgspec

from utils.domain.order_number import order_number
from utils.domain.order_record import AnyOrder
from utils.observe import bugs
from utils.rpc.containment import report_bug
from utils.rpc.errors import Internal, ServiceError

_Order = TypeVar("_Order", bound=AnyOrder)
_T = TypeVar("_T")


class SkippedOrder(msgspec.Struct, frozen=True):
    order_id: str
    # 0 if it is unknown.
    position: int
    # Such as "order_queue raised KeyError at order_queue/records/rows.py:70". It quotes nothing of the order.
    cause: str

    @property
    def number(self) -> str:
        return order_number(self.position) if self.position else self.order_id

    def __str__(self) -> str:
        return f"order {self.number} cannot be read, because {self.cause}"


class SkippedOrders:
    """The orders that one piece of work has skipped. An exception that `passes` is no bug, and ends the whole work."""

    def __init__(self, service: str = "", *, passes: Callable[[Exception], bool] = lambda _: False) -> None:
        """Without a `service`, nothing is logged, because a command has no log. The caller must show the causes."""
        self._service = service
        self._passes = passes
        self.by_id: dict[str, SkippedOrder] = {}

    def __iter__(self) -> Iterator[SkippedOrder]:
        return iter(self.by_id.values())

    def __len__(self) -> int:
        return len(self.by_id)

    def add(self, order: SkippedOrder) -> None:
        """Adds an order whose bug is already reported."""
        self.by_id[order.order_id] = order

    @contextlib.contextmanager
    def on_bug(self, order_id: str, position: int = 0) -> Iterator[None]:
        """Skips the order and the rest of the block after an exception. The block must leave nothing half done."""
        try:
            yield
        except Exception as error:
            if self._passes(error):
                raise
            self.add(SkippedOrder(order_id, position, self._reported(error, order_id)))

    def map(self, work: Callable[[_Order], _T], orders: Iterable[_Order], kind: type[_T]) -> list[_T]:
        """Returns the results of `work`. A result that is not of this `kind`, such as None, is a bug too."""
        results = []
        for order in orders:
            with self.on_bug(order.order_id, order.position):
                results.append(of_type(kind, work(order)))
        return results

    def matches(self, condition: Callable[[_Order], bool], order: _Order) -> bool:
        """Returns False if the order is skipped."""
        return self.map(condition, [order], bool) == [True]

    def require_none(self) -> None:
        """Raises Internal, which names a skipped order."""
        if first := next(iter(self), None):
            raise Internal(str(first), reported="true")

    def _reported(self, error: Exception, order_id: str) -> str:
        if bugs.is_reported(error):
            return str(error)
        if not self._service:
            return f"this program raised {bugs.describe(error)}"
        return report_bug(error, self._service, order_id).message


def ends_all_work(error: Exception) -> bool:
    """Whether a step that calls other services has failed for a cause that the next order would meet too."""
    return isinstance(error, ServiceError) and not isinstance(error, Internal)


def of_type(kind: type[_T], result: _T) -> _T:
    """Raises TypeError. Protobuf and `if` take None for an empty value, which would drop an order silently."""
    if not isinstance(result, kind):
        raise TypeError(f"the result must be of type {kind.__name__}, not {type(result).__name__}")
    return result
