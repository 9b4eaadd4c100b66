"""Keeps the latest orders' events, and the faults around them, for longer than the timeline keeps other events."""

from collections import OrderedDict, deque
from collections.abc import Iterable
from typing import Final

from lab.pairing import Event

ORDERS_MAX: Final = 200
# An order that is retried for a long time keeps its first and its latest events.
EVENTS_PER_ORDER_MAX: Final = 400
LANDMARKS_MAX: Final = 2_000


class OrderEvents:
    """The recorded events of the latest orders, by order id."""

    def __init__(self) -> None:
        self._orders: OrderedDict[str, list[Event]] = OrderedDict()
        # For each order, the faults and exits that were in effect at its first event.
        self._preceding: dict[str, list[Event]] = {}
        # A landmark concerns every order in progress: a fault, an exit, a start or a new leader.
        self.landmarks: deque[Event] = deque(maxlen=LANDMARKS_MAX)

    def add(self, order_id: str, event: Event, in_effect: Iterable[Event]) -> None:
        if order_id not in self._orders:
            self._orders[order_id] = []
            self._preceding[order_id] = list(in_effect)
            if len(self._orders) > ORDERS_MAX:
                del self._preceding[self._orders.popitem(last=False)[0]]
        events = self._orders[order_id]
        events.append(event)
        if len(events) > EVENTS_PER_ORDER_MAX:
            del events[EVENTS_PER_ORDER_MAX // 2]

    def has(self, order_id: str, what: str) -> bool:
        return any(event.get("what") == what for event in self._orders.get(order_id, ()))

    def name(self, order_id: str) -> str:
        """Returns the order's number, or the start of its id if the queue has recorded none."""
        for event in self._orders.get(order_id, ()):
            if number := event["fields"].get("order_number"):
                return str(number)
        return order_id[:8]

    def of(self, order_id: str) -> list[Event]:
        """Returns the order's events and the landmarks among them, oldest first. An unknown order has none."""
        events = self._orders.get(order_id)
        if not events:
            return []
        is_completed = self.has(order_id, "completed")
        first = events[0]["number"]
        last = events[-1]["number"] if is_completed else float("inf")
        during = [event for event in self.landmarks if first < event["number"] < last]
        return sorted([*self._preceding[order_id], *events, *during], key=lambda event: event["number"])
