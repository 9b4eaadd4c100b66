"""Tests the decision log. The first decision is final, and the log answers inquiries from participants in doubt."""

import pytest

from tests.support.order_executor.world import order_id
from tests.support.two_phase_commit.decisions import commit, reject
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import (
    Command,
    DecisionLog,
    PublishFinished,
    RecordDecision,
    RecordFinished,
    encode,
    resolve,
)
from utils.two_phase_commit.messages import Attempt, ResolutionKind
from utils.two_phase_commit.watermark import Watermark


def apply(log: DecisionLog, *commands: Command) -> list[OrderDecision | None]:
    return log.apply(1, encode(commands))


@pytest.fixture
def log() -> DecisionLog:
    return DecisionLog()


def test_the_first_decision_wins_and_is_returned_to_later_proposals(log: DecisionLog) -> None:
    assert apply(log, RecordDecision(commit(1))) == [commit(1)]
    assert apply(log, RecordDecision(reject(1, 4))) == [commit(1)]
    assert apply(log, RecordDecision(commit(1, 4, 2))) == [commit(1)]
    assert apply(log, RecordDecision(reject(2)), RecordDecision(commit(2))) == [reject(2), reject(2)]
    assert log.decision(order_id(1)) == commit(1)
    assert log.decision(order_id(3)) is None


def test_a_decision_is_kept_after_it_is_fully_acknowledged(log: DecisionLog) -> None:
    apply(log, RecordDecision(commit(1)), RecordDecision(reject(2)), RecordFinished(order_id(1)))
    assert log.unfinished() == [reject(2)]
    assert log.finished_count == 1
    assert apply(log, RecordDecision(reject(1, 9))) == [commit(1)]
    assert log.unfinished() == [reject(2)]


def test_finishing_again_or_without_a_decision_changes_nothing(log: DecisionLog) -> None:
    apply(log, RecordDecision(commit(1)))
    before = log.snapshot()
    assert apply(log, RecordFinished(order_id(9))) == [None]
    assert log.snapshot() == before
    finished = [RecordFinished(order_id(1))]
    assert apply(log, *finished) == [commit(1)]
    after = log.snapshot()
    assert apply(log, *finished) == [commit(1)]
    assert log.snapshot() == after != before


def test_decisions_below_the_watermark_are_evicted_and_cannot_be_recorded_again(log: DecisionLog) -> None:
    # Each order's queue position equals its number.
    for number in (1, 2, 3):
        apply(log, RecordDecision(commit(number)))
    apply(log, RecordFinished(order_id(1)), RecordFinished(order_id(3)))
    assert log.finished_among(Watermark(9)) == Watermark(9, (2,))
    assert apply(log, PublishFinished(9)) == [None]
    # Not every participant has acknowledged order 2, so the watermark cannot advance past that order.
    assert log.finished.below == 2
    assert [log.decision(order_id(number)) for number in (1, 2, 3)] == [None, commit(2), commit(3)]
    assert apply(log, RecordDecision(reject(1)), RecordFinished(order_id(1))) == [None, None]
    apply(log, RecordFinished(order_id(2)), PublishFinished(9))
    assert (log.finished.below, log.finished_count, log.unfinished()) == (9, 3, [])
    assert apply(log, PublishFinished(1), RecordDecision(commit(9))) == [None, commit(9)]
    assert log.finished.below == 9


def test_a_snapshot_is_the_whole_state(log: DecisionLog) -> None:
    apply(log, *(RecordDecision(commit(number) if number % 2 else reject(number)) for number in range(20)))
    apply(log, *(RecordFinished(order_id(number)) for number in range(0, 20, 3)))
    other = DecisionLog()
    apply(other, RecordDecision(commit(99)))
    other.restore(log.snapshot())
    assert other.snapshot() == log.snapshot()
    assert other.unfinished() == log.unfinished()
    assert other.decision(order_id(99)) is None
    assert apply(other, RecordDecision(reject(1))) == [commit(1)]


EPOCH = 5


def test_an_attempt_of_the_current_epoch_is_undecided_until_it_is_abandoned(log: DecisionLog) -> None:
    attempt = Attempt(order_id(1), EPOCH, 1)
    assert resolve(attempt, epoch=EPOCH, log=log, was_abandoned=False).kind is ResolutionKind.UNDECIDED
    assert resolve(attempt, epoch=EPOCH, log=log, was_abandoned=True).kind is ResolutionKind.ABORTED
