"""The fenced log: once the epoch is raised, decisions from older epochs are not recorded."""

import pytest

from tests.support.two_phase_commit.decisions import commit
from utils.two_phase_commit.decision_log import DecisionLog, PublishFinished, RecordDecision, RecordFinished
from utils.two_phase_commit.fenced_log import NO_EPOCH, Epoch, FencedLog


@pytest.fixture
def log() -> FencedLog:
    return FencedLog()


def test_a_repeated_raise_changes_nothing(log: FencedLog) -> None:
    """The log records which incarnation (process run) of a node raised the epoch.

    A node can therefore tell whether it holds the epoch, even if a response was lost or a request arrived late.
    """
    first = log.raise_epoch(0, "a", "a1", above=0)
    assert log.raise_epoch(0, "a", "a1", above=0) == first
    # A restarted node must not assume that it still holds its epoch from before the restart.
    assert log.raise_epoch(0, "a", "a2", above=0).incarnation == "a1"
    second = log.raise_epoch(1, "a", "a2", above=0)
    assert second == Epoch(2, "a", "a2")
    assert log.raise_epoch(0, "a", "a1", above=0) == second


def test_a_raised_epoch_exceeds_the_given_lower_bound(log: FencedLog) -> None:
    assert log.raise_epoch(0, "a", "a1", above=9).number == 10
    assert log.raise_epoch(10, "b", "b1", above=9).number == 11


@pytest.mark.parametrize("wrong", [NO_EPOCH, Epoch(1, "a", "a2"), Epoch(1, "b", "a1"), Epoch(2, "a", "a1")])
def test_an_epoch_that_differs_in_any_field_records_nothing(log: FencedLog, wrong: Epoch) -> None:
    log.raise_epoch(0, "a", "a1", above=0)
    assert log.record(wrong, [RecordDecision(commit(1, 1))]) == log.epoch
    assert log.decisions.retained_count == 0


def test_pages_hold_every_decision_in_its_order(log: FencedLog) -> None:
    epoch = log.raise_epoch(0, "a", "a1", above=0)
    log.record(epoch, [RecordDecision(commit(number, 1)) for number in range(7)])
    pages = [log.decisions.page(after, 3) for after in (0, 3, 6, 7)]
    assert [decision for page in pages for decision in page] == [commit(number, 1) for number in range(7)]
    assert [len(page) for page in pages] == [3, 3, 1, 0]


def test_a_log_that_takes_over_another_one_is_the_same(log: FencedLog) -> None:
    epoch = log.raise_epoch(0, "a", "a1", above=0)
    log.record(epoch, [RecordDecision(commit(number, 1)) for number in range(1, 9)])
    log.record(epoch, [RecordFinished(commit(number).order_id) for number in (1, 2, 3, 5)])
    log.record(epoch, [PublishFinished(9)])
    mine, theirs = DecisionLog(), log.decisions
    mine.record(RecordDecision(commit(99, 1)))
    unfinished = [decision.order_id for decision in theirs.unfinished()]
    mine.replace(theirs.page(0, 100), unfinished, theirs.finished, theirs.evicted_count)
    assert mine.snapshot() == theirs.snapshot()
    assert (mine.finished.below, mine.evicted_count) == (4, 3)
