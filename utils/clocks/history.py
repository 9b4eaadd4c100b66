"""An order's event history: its events, each stamped with a vector clock.

Each host stores its own part of the history alongside its other data about the order. A cluster counts as one host, and
its events happen when it applies log entries. Each event increments its host's entry in the clock. Sending or receiving
a message increments nothing; the receiver only merges the sender's clock.

A host's part is a chronological tuple of packed events. Packed events take little disk space, and Python's garbage
collector does not have to traverse them.

Nearly all orders have the same events with the same clocks, so packing and unpacking are cached.
"""

from functools import lru_cache
from typing import Final

import msgspec

from utils.clocks.vector_clock import ClockItems, VectorClock
from utils.codec import Codec

ORCHESTRATOR: Final = "orchestrator"
ORDER_QUEUE: Final = "order_queue"
ORDER_EXECUTOR: Final = "order_executor"
DATABASE: Final = "database"
PAYMENT: Final = "payment"

# To save space, a host in this tuple is stored as its index. Any other host is stored by name. Add new hosts only at
# the end, because existing logs contain these indexes.
_NUMBERED: Final = (
    ORCHESTRATOR,
    "transaction_verification",
    "fraud_detection",
    "suggestions",
    ORDER_QUEUE,
    ORDER_EXECUTOR,
    DATABASE,
    PAYMENT,
)
_NUMBERS: Final = {host: number for number, host in enumerate(_NUMBERED)}
# The entries of a verification's clock, when it is written as a vector such as [1,2,1,0].
VERIFYING_HOSTS: Final = _NUMBERED[:4]

# The name of the executors' event for a waiver has these words between the names of the owner and of the participant.
WAIVED: Final = " waived the acknowledgement of "

# Each host keeps only its latest events, so that the history of an order that is retried for hours stays bounded.
EVENTS_MAX: Final = 16
# The size of each cache of events or clocks. Orders that need no retry have far fewer distinct values.
CACHED_MAX: Final = 256


class HistoryEvent(msgspec.Struct, frozen=True):
    """An event in an order's history.

    `epoch` and `number` identify the commit attempt that the event belongs to. Both are 0 if there is no such attempt.
    """

    host: str
    name: str
    clock: VectorClock
    epoch: int = 0
    number: int = 0


# An event history is a tuple of packed events.
EventHistory = tuple[bytes, ...]
# The empty clock is packed as b"".
PackedClock = bytes


class _Packed(msgspec.Struct, frozen=True, array_like=True, gc=False):
    host: int | str
    name: str
    clock: dict[int | str, int]
    epoch: int = 0
    number: int = 0


# A store sees only the packed bytes, so it could not tell that they are unreadable.
_EVENT: Final = Codec(_Packed)
_CLOCK: Final = Codec(dict[int | str, int])


def pack(event: HistoryEvent) -> bytes:
    return _packed_event(event.host, event.name, event.clock.items(), event.epoch, event.number)


@lru_cache(CACHED_MAX)
def _packed_event(host: str, name: str, clock: ClockItems, epoch: int, number: int) -> bytes:
    return _EVENT.encode(_Packed(_NUMBERS.get(host, host), name, _numbered(clock), epoch, number))


@lru_cache(CACHED_MAX)
def unpack(data: bytes) -> HistoryEvent:
    """Raises msgspec.DecodeError if `data` is not the output of `pack`."""
    packed = _EVENT.decode(data)
    return HistoryEvent(_name(packed.host), packed.name, _named(packed.clock), packed.epoch, packed.number)


def pack_clock(clock: VectorClock) -> PackedClock:
    return _packed_clock(clock.items())


# Equal clocks can have their entries in different orders. The key keeps the order, so that the bytes do not depend on
# what is in the cache, and replicas store the same bytes.
@lru_cache(CACHED_MAX)
def _packed_clock(clock: ClockItems) -> PackedClock:
    return _CLOCK.encode(_numbered(clock)) if clock else b""


@lru_cache(CACHED_MAX)
def unpack_clock(data: PackedClock) -> VectorClock:
    """Raises msgspec.DecodeError if `data` is not the output of `pack_clock`."""
    return _named(_CLOCK.decode(data)) if data else VectorClock()


def last_clock(history: EventHistory) -> VectorClock:
    """Returns the last event's clock. If all events are from one host, this clock also covers the earlier events."""
    return unpack(history[-1]).clock if history else VectorClock()


def host_order(host: str) -> tuple[int, str]:
    """A sort key that lists hosts along an order's path, and then any added participants."""
    return _NUMBERS.get(host, len(_NUMBERED)), host


def append_event(
    history: EventHistory, host: str, name: str, heard: VectorClock, *, epoch: int = 0, number: int = 0
) -> EventHistory:
    """Returns the history with a new event on `host` appended.

    `heard` is the merged clock of the messages that caused the event.
    """
    return (*history, _next_event(tuple(history[-1:]), host, name, pack_clock(heard), epoch=epoch, number=number))


@lru_cache(CACHED_MAX)
def _next_event(last: EventHistory, host: str, name: str, heard: PackedClock, *, epoch: int, number: int) -> bytes:
    clock = last_clock(last).merge(unpack_clock(heard)).tick(host)
    return pack(HistoryEvent(host, name, clock, epoch, number))


def _numbered(clock: ClockItems) -> dict[int | str, int]:
    return {_NUMBERS.get(host, host): count for host, count in clock}


def _named(entries: dict[int | str, int]) -> VectorClock:
    return VectorClock({_name(host): count for host, count in entries.items()})


def _name(host: int | str) -> str:
    return _NUMBERED[host] if isinstance(host, int) else host
