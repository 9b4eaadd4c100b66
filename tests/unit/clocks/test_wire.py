"""Clocks and event histories from other services are validated before they enter a log."""

import msgspec
import pytest

from utils.clocks.history import HistoryEvent, pack
from utils.clocks.vector_clock import VectorClock
from utils.pb.vector_clock_pb2 import VectorClock as ClockMessage
from utils.rpc.errors import InvalidArgument
from utils.wire.convert import (
    clock_to_proto,
    onward_clock_to_proto,
    packed_clock_from_proto,
    packed_clock_to_proto,
    packed_history_from_proto,
)

GOOD = pack(
    HistoryEvent("payment", "prepared", VectorClock({"order_executor": 1 << 20, "payment": 1}), epoch=1, number=1)
)


def packed(*fields: object) -> bytes:
    return msgspec.msgpack.encode(fields)


def test_a_valid_history_and_a_valid_clock_pass_unchanged() -> None:
    assert packed_history_from_proto([GOOD, GOOD]) == (GOOD, GOOD)
    clock = packed_clock_from_proto(ClockMessage(entries={"payment": 2, "order_executor_9": 1}))
    again = packed_clock_to_proto(clock)
    assert again is not None
    assert dict(again.entries) == {"payment": 2, "order_executor_9": 1}
    assert packed_clock_to_proto(packed_clock_from_proto(ClockMessage())) is None


@pytest.mark.parametrize(
    "history",
    [
        [GOOD] * 65,
        [b""],
        [b"\xc1"],
        [packed(99, "prepared", {7: 1}, 1, 1)],
        [packed(7, "prepared", {99: 1, 7: 1}, 1, 1)],
        [packed(7, "prepared", {7: -1}, 1, 1)],
        [packed(7, "prepared", {7: 0}, 1, 1)],
        [packed(7, "prepared", {6: 1}, 1, 1)],
        [packed(7, "prepared", {7: 2**63}, 1, 1)],
        [packed(7, "prepared", {7: 1, 4: 2**64 - 1}, 1, 1)],
        [packed(7, "prepared", {7: 1}, -1, 1)],
        [packed(7, "pre\npared", {7: 1}, 1, 1)],
        [packed(7, "p" * 2_000, {7: 1}, 1, 1)],
    ],
    ids=[
        *("many", "empty", "bytes", "host", "known host", "negative", "zero", "uncounted", "large"),
        *("large for another host", "negative epoch", "lines", "long"),
    ],
)
def test_a_bad_history_is_refused(history: list[bytes]) -> None:
    with pytest.raises(InvalidArgument):
        packed_history_from_proto(history)


@pytest.mark.parametrize(
    "entries",
    [{str(number): 1 for number in range(17)}, {"payment": 2**63}, {"p" * 101: 1}],
    ids=["many", "large", "long"],
)
def test_a_bad_clock_is_refused(entries: dict[str, int]) -> None:
    with pytest.raises(InvalidArgument):
        packed_clock_from_proto(ClockMessage(entries=entries))


@pytest.mark.parametrize(
    ("others", "has_room"),
    [
        ({str(number): 1 for number in range(12)}, True),
        ({str(number): 1 for number in range(13)}, False),
        ({"payment": 2**63 - 1}, False),
        ({"p" * 101: 1}, False),
        ({f"{number}" + "📚" * 99: 1 for number in range(3)}, False),
    ],
    ids=["just fits", "many", "large", "long", "too long for an event"],
)
def test_an_order_continues_from_an_empty_clock_if_later_events_would_not_fit_in_its_own(
    others: dict[str, int], has_room: bool
) -> None:
    entries = {"order_queue": 1, **others}
    onward = onward_clock_to_proto((pack(HistoryEvent("order_queue", "enqueued", VectorClock(entries))),))
    assert dict(onward.entries) == (entries if has_room else {})


def test_a_clock_with_a_large_unknown_field_is_refused_and_so_never_cached() -> None:
    unknown_field = b"\xfa\x01\x80\x80\x01" + bytes(16_384)
    with pytest.raises(InvalidArgument):
        packed_clock_from_proto(ClockMessage.FromString(unknown_field))


def test_changing_a_converted_clock_does_not_change_the_next_one() -> None:
    clock_to_proto({"payment": 1}).entries["payment"] = 2
    assert dict(clock_to_proto({"payment": 1}).entries) == {"payment": 1}
