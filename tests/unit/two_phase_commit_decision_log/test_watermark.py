"""A watermark is a set of positions, so each operation is compared with that of a set."""

from hypothesis import given, strategies as st

from utils.pb.two_phase_commit_pb2 import PrepareRequest
from utils.two_phase_commit.convert import finished_fields, watermark_from_proto
from utils.two_phase_commit.watermark import Watermark

POSITIONS = st.integers(0, 12)
WATERMARKS = st.builds(lambda below, exceptions: Watermark(below).without(exceptions), POSITIONS, st.sets(POSITIONS))


def covered(watermark: Watermark) -> set[int]:
    return set(filter(watermark.covers, range(20)))


@given(WATERMARKS, WATERMARKS)
def test_a_merge_covers_what_either_watermark_covers(one: Watermark, other: Watermark) -> None:
    assert covered(one.merge(other)) == covered(one) | covered(other)
    assert one.merge(other) == other.merge(one)


@given(WATERMARKS)
def test_a_receiver_without_exceptions_gets_less_but_nothing_wrong(watermark: Watermark) -> None:
    request = PrepareRequest(**finished_fields(watermark))
    assert watermark_from_proto(request.finished, request.finished_below) == watermark
    assert covered(Watermark(request.finished_below)) <= covered(watermark)


def test_only_old_orders_are_passed() -> None:
    assert Watermark(100, (5, 90, 91)).passing_only(10) == Watermark(91, (5, 90))
    assert Watermark(100, (91,)).passing_only(10).stored == 91
