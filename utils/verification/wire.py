"""Converts the messages of verification.proto, and rejects malformed ones."""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from utils.clocks.history import CACHED_MAX
from utils.clocks.vector_clock import ClockItems, VectorClock
from utils.domain.order import ORDER_ID
from utils.pb import vector_clock_pb2, verification_pb2
from utils.rpc.errors import InvalidArgument
from utils.verification.events import SERVICES, Event
from utils.verification.run_state import RunOutcome
from utils.verification.runs import LocalRun, RunId
from utils.wire.convert import bounded_clock_from_proto, reason_from_proto, reason_to_proto, write_clock

NOTIFICATIONS_MAX = 256
OVER_MAX = 256
# A run's deadline is this share of the RPC's timeout, so that a service that runs out of time can still respond.
DEADLINE_SHARE: Final = 0.9
_RUN = re.compile(r"[0-9a-f]{16}")
_NAME = re.compile(r"[a-z][a-z0-9_-]{0,63}")
_CAUSE = re.compile(r"[a-z][a-z0-9_]{0,63}")
_ADDRESS = re.compile(r"([A-Za-z0-9._-]{1,255}@)?[A-Za-z0-9._\[\]:-]{1,255}:[0-9]{1,5}")

_EVENTS_TO_PROTO: Final = {event: verification_pb2.Event.Value(f"EVENT_{event}") for event in Event}
_EVENTS_FROM_PROTO: Final = {number: event for event, number in _EVENTS_TO_PROTO.items()}


def peers_of(service: str, addresses: Mapping[str, str]) -> dict[str, str]:
    """Returns the addresses of the other two services. Raises InvalidArgument."""
    peers = {name: addresses[name] for name in SERVICES if name != service and name in addresses}
    if len(peers) != len(SERVICES) - 1:
        raise InvalidArgument(f"peers must contain the address of each verification service other than {service}")
    if not all(_ADDRESS.fullmatch(address) for address in peers.values()):
        raise InvalidArgument("peers must be host:port or name@ip:port")
    return peers


def run_id(message: verification_pb2.RunId) -> RunId:
    """Converts a run id, or raises InvalidArgument if it is malformed."""
    if not ORDER_ID.fullmatch(message.order_id) or not _RUN.fullmatch(message.run):
        raise InvalidArgument("run_id needs an order id of 32 and a run of 16 lower-case hexadecimal digits")
    return RunId(message.order_id, message.run)


def clock(message: vector_clock_pb2.VectorClock) -> VectorClock:
    """Converts a vector clock, or raises InvalidArgument if it is too large or has an invalid process name."""
    converted = bounded_clock_from_proto(message)
    if not _has_valid_names(converted.items()):
        raise InvalidArgument("a clock's entries need valid process names")
    return converted


@lru_cache(CACHED_MAX)
def _has_valid_names(clock: ClockItems) -> bool:
    return all(_NAME.fullmatch(process) for process, _ in clock)


def events(numbers: Iterable[verification_pb2.Event.ValueType]) -> tuple[Event, ...]:
    """Converts event numbers to events, or raises InvalidArgument for an unknown number."""
    try:
        return tuple(_EVENTS_FROM_PROTO[number] for number in numbers)
    except KeyError as error:
        raise InvalidArgument(f"{error} is not an event") from None


def cause(text: str) -> str:
    """Returns `text`, or raises InvalidArgument if it does not look like a reason code.

    The value is written to the log, so arbitrary text would be unsafe.
    """
    if not _CAUSE.fullmatch(text):
        raise InvalidArgument("cause must be a reason code")
    return text


def notification(run: LocalRun) -> verification_pb2.Notification:
    message = verification_pb2.Notification(
        sender=run.service,
        stop_cause=(run.stop_cause or "") if run.has_failed else "",
        uses_model=run.uses_model,
    )
    message.run_id.order_id, message.run_id.run = run.run_id.order_id, run.run_id.run
    write_clock(message.clock, run.clock)
    return message


def outcome_to_proto(outcome: RunOutcome) -> verification_pb2.RunOutcome:
    message = verification_pb2.RunOutcome(
        events=[_EVENTS_TO_PROTO[event] for event in outcome.events],
        reasons=[reason_to_proto(reason) for reason in outcome.reasons],
        stopped=outcome.stopped,
        within_final=outcome.within_final,
        uses_model=outcome.uses_model,
    )
    write_clock(message.clock, outcome.clock)
    for event_clock in outcome.events.values():
        write_clock(message.event_clocks.add(), event_clock)
    return message


def outcome_from_proto(message: verification_pb2.RunOutcome) -> RunOutcome:
    """Raises InvalidArgument for an unknown event or an oversized clock."""
    return RunOutcome(
        clock=bounded_clock_from_proto(message.clock),
        events=dict(zip(events(message.events), map(bounded_clock_from_proto, message.event_clocks), strict=False)),
        reasons=tuple(reason_from_proto(reason) for reason in message.reasons),
        stopped=message.stopped,
        within_final=tuple(message.within_final),
        uses_model=message.uses_model,
    )
