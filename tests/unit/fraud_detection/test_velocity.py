"""Tests fingerprints, and the VelocityWindow that counts how often each one occurs in a sliding window."""

from hypothesis import given, strategies as st

from fraud_detection.fingerprint import Fingerprints
from fraud_detection.velocity import Pace, VelocityWindow


def test_counts_within_the_window() -> None:
    window = VelocityWindow(60, 10)
    assert [window.observe(b"a", now_s) for now_s in (0.0, 1.0, 59.0)] == [Pace(1, None), Pace(2, 1.0), Pace(3, 1.0)]
    assert window.observe(b"b", 59.0) == Pace(1, None)


def test_earlier_orders_count_less_and_less() -> None:
    window = VelocityWindow(60, 10)
    for _ in range(10):
        window.observe(b"a", 30.0)
    assert window.observe(b"a", 90.0).orders == 1 + 5
    assert window.observe(b"a", 240.0).orders == 1


def test_the_highest_pace_is_kept_until_a_pause_of_a_whole_window() -> None:
    window = VelocityWindow(60, 10)
    for _ in range(10):
        window.observe(b"a", 59.0)
    assert window.observe(b"a", 118.0) == Pace(10, 0.0)
    assert window.observe(b"a", 178.0) == Pace(1, None)


@given(st.lists(st.floats(0, 300), min_size=1, max_size=60).map(sorted))
def test_never_counts_more_than_two_windows_had_or_less_than_this_one(times: list[float]) -> None:
    window = VelocityWindow(60, 10)
    most = 0
    for number, now_s in enumerate(times):
        count = window.observe(b"a", now_s).orders
        seen = times[: number + 1]
        assert sum(time // 60 == now_s // 60 for time in seen) <= count
        if number and now_s - times[number - 1] >= 60:
            most = 0
        most = max(most, sum(time // 60 >= now_s // 60 - 1 for time in seen))
        assert count <= most


def test_the_least_recently_seen_key_is_evicted() -> None:
    window = VelocityWindow(60, 2)
    for key in (b"a", b"b", b"a", b"c"):
        window.observe(key, 0.0)
    assert len(window._counts) == 2
    assert window.observe(b"a", 0.0).orders == 3
    assert window.observe(b"b", 0.0).orders == 1


def test_fingerprints_depend_on_key_kind_and_value() -> None:
    ours = Fingerprints("secret")
    assert ours.of("card", "4111 1111") == ours.of("card", "41111111") == Fingerprints("secret").of("card", "41111111")
    others = [ours.of("iban", "41111111"), ours.of("card", "41111112"), Fingerprints("other").of("card", "41111111")]
    assert len({ours.of("card", "41111111"), *others}) == 4
    assert ours.of("customer", "Mari@Example.com ") == ours.of("customer", "mari@example.com")


def test_a_secret_may_have_any_length_and_bytes() -> None:
    assert len(Fingerprints("x" * 1_000).of("card", "1")) == 16
    assert len(Fingerprints("\udcff").of("card", "1")) == 16
