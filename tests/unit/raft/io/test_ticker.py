"""The ticker counts elapsed ticks, and wakes the node only when needed."""

import asyncio
from collections.abc import Callable

import pytest

from utils.raft.io.ticker import Ticker


class Timer:
    def __init__(self, clock: "Clock", at: float, call: Callable[[], None]) -> None:
        self._clock, self._at, self.call = clock, at, call

    def when(self) -> float:
        return self._at

    def cancel(self) -> None:
        self._clock.timers.remove(self)


class Clock:
    """A fake event loop whose clock the test advances."""

    def __init__(self) -> None:
        self.now = 0.0
        self.timers: list[Timer] = []

    def time(self) -> float:
        return self.now

    def call_at(self, when: float, call: Callable[[], None]) -> Timer:
        self.timers.append(Timer(self, when, call))
        return self.timers[-1]

    def call_later(self, *_: object) -> None:
        """Drops the timer with which a late process measures its delay."""

    def go_to(self, now: float) -> None:
        self.now = now
        for timer in [timer for timer in self.timers if timer.when() <= now]:
            self.timers.remove(timer)
            timer.call()


class Node:
    """Records the time and the elapsed ticks of each wake-up, and then sleeps for `quiet_ticks`."""

    def __init__(self) -> None:
        self.quiet_ticks = 1
        self.woken: list[tuple[float, int]] = []
        self.ticker = Ticker(1.0, self.work)
        self.ticker.start()

    def work(self) -> None:
        self.woken.append((asyncio.get_running_loop().time(), self.ticker.passed()))
        self.ticker.wait(self.quiet_ticks)


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr(asyncio, "get_running_loop", lambda: clock)
    monkeypatch.setattr("utils.runtime.delays.this_process", lambda: clock)
    return clock


def test_a_node_is_woken_when_its_ticks_are_over(clock: Clock) -> None:
    node = Node()
    for half in range(1, 20):
        node.quiet_ticks = 3 if half < 8 else 1
        clock.go_to(half / 2)
    assert node.woken == [(1.0, 1), (4.0, 3), (5.0, 1), (6.0, 1), (7.0, 1), (8.0, 1), (9.0, 1)]


def test_a_busy_node_is_not_woken(clock: Clock) -> None:
    node = Node()
    node.quiet_ticks = 3
    for now in range(1, 10):
        clock.now = float(now)
        node.work()
        clock.go_to(now + 0.1)
    assert node.woken == [(float(now), 1) for now in range(1, 10)]


def test_only_the_planned_sleep_counts_if_the_process_was_paused(clock: Clock, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.runtime.delays.ProcessDelay.slowdown", 1)
    node = Node()
    for now in (1.0, 2.25, 7.5, 8.5):
        clock.go_to(now)
    node.quiet_ticks = 3
    for now in (9.5, 20.0, 23.0):
        clock.go_to(now)
    assert node.woken == [(1.0, 1), (2.25, 1), (7.5, 1), (8.5, 1), (9.5, 1), (20.0, 3), (23.0, 3)]


def test_a_busy_node_that_keeps_being_late_gets_longer_ticks_although_its_timer_never_fires(clock: Clock) -> None:
    node = Node()
    for now in (3.0, 6.0, 9.0):
        clock.now = now
        node.work()
    assert clock.timers[0].when() - clock.now > 2


def test_a_starved_node_still_ticks_often_enough_to_hold_an_election(clock: Clock) -> None:
    node = Node()
    for now in range(100, 1_000, 100):
        clock.now = float(now)
        node.work()
    assert clock.timers[0].when() - clock.now == 16


def test_a_node_that_has_stopped_is_not_woken(clock: Clock) -> None:
    node = Node()
    node.ticker.stop()
    assert clock.timers == []
    node.ticker.wait(1)
    clock.go_to(5.0)
    assert node.woken == []
