"""The story of an order: its events, each with the vector clock at its moment.

Each host keeps its own part of the story with its data of the order. A cluster counts as one host, whose events happen
when it applies its log. An event ticks the entry of its host. Messages do not tick: their receiver merges the clock.

A part of a story is a tuple of packed events in the order in which they happened. Packed events are small on a disk,
and the garbage collector does not have to look into them.
"""

from typing import Final

import msgspec

from utils.clocks.vector_clock import VectorClock

ORCHESTRATOR: Final = "orchestrator"
ORDER_QUEUE: Final = "order_queue"
ORDER_EXECUTOR: Final = "order_executor"
DATABASE: Final = "database"
PAYMENT: Final = "payment"

# These hosts are packed as their position here, others by name. Add new ones only at the end, because logs have them.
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

# Each host keeps only so many of its latest events, so that an order that is retried for hours does not grow.
EVENTS_MAX: Final = 16


class HistoryEvent(msgspec.Struct, frozen=True):
    """`epoch` and `number` name the attempt that the event belongs to. They are 0 if it belongs to none."""

    host: str
    name: str
    clock: VectorClock
    epoch: int = 0
    number: int = 0


# Packed events.
EventHistory = tuple[bytes, ...]
# The empty clock is b"".
PackedClock = bytes


class _Packed(msgspec.Struct, frozen=True, array_like=True, gc=False):
    host: int | str
    name: str
    clock: dict[int | str, int]
    epoch: int = 0
    number: int = 0


_encoder = msgspec.msgpack.Encoder()
_event_decoder = msgspec.msgpack.Decoder(_Packed)
_clock_decoder: msgspec.msgpack.Decoder[dict[int | str, int]] = msgspec.msgpack.Decoder(dict[int | str, int])


def pack(event: HistoryEvent) -> bytes:
    host = _NUMBERS.get(event.host, event.host)
    return _encoder.encode(_Packed(host, event.name, _numbered(event.clock), event.epoch, event.number))


def unpack(data: bytes) -> HistoryEvent:
    """Raises msgspec.DecodeError, which is a defect if `data` was packed here."""
    packed = _event_decoder.decode(data)
    return HistoryEvent(_name(packed.host), packed.name, _named(packed.clock), packed.epoch, packed.number)


def pack_clock(clock: VectorClock) -> PackedClock:
    return _encoder.encode(_numbered(clock)) if clock != VectorClock() else b""


def unpack_clock(data: PackedClock) -> VectorClock:
    """Raises msgspec.DecodeError, which is a defect if `data` was packed here."""
    return _named(_clock_decoder.decode(data)) if data else VectorClock()


def last_clock(story: EventHistory) -> VectorClock:
    """Returns the clock at the last event. In the story of one host it counts all events before."""
    return unpack(story[-1]).clock if story else VectorClock()


def append_event(
    story: EventHistory, host: str, name: str, heard: VectorClock, *, epoch: int = 0, number: int = 0
) -> EventHistory:
    """Adds an event of `host`. `heard` is the clock of the messages that led to it."""
    clock = last_clock(story).merge(heard).tick(host)
    return (*story, pack(HistoryEvent(host, name, clock, epoch, number)))


def _numbered(clock: VectorClock) -> dict[int | str, int]:
    return {_NUMBERS.get(host, host): count for host, count in clock.entries.items()}


def _named(entries: dict[int | str, int]) -> VectorClock:
    return VectorClock({_name(host): count for host, count in entries.items()})


def _name(host: int | str) -> str:
    return _NUMBERED[host] if isinstance(host, int) else host
