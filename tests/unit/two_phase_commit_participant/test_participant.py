"""The participant's fencing rules, with one test per rule."""

import pytest

from tests.support.two_phase_commit.builders import abort, attempt, commit
from tests.unit.two_phase_commit_participant.fake_resource_manager import NO, SOLD_OUT, YES, Node
from utils.two_phase_commit.messages import Acknowledgement, Vote, VoteKind
from utils.two_phase_commit.participant import MemoryRecords
from utils.two_phase_commit.watermark import Watermark


@pytest.fixture
def node() -> Node:
    return Node()


def test_a_different_payload_for_the_same_attempt_is_refused_and_changes_nothing(node: Node) -> None:
    node.ask(attempt())
    other = node.prepare(attempt(), 10, "other work")
    assert other == Vote(attempt(), VoteKind.REFUSED, other_attempt=attempt())
    assert node.memory.by_order_id[attempt().order_id].work == "work"
    assert node.ask(attempt()).kind is VoteKind.COMMIT


def test_an_abort_vote_is_final_and_holds_nothing(node: Node) -> None:
    node.resource_manager.verdict = NO
    assert node.ask(attempt()) == Vote(attempt(), VoteKind.ABORT, (SOLD_OUT,))
    node.resource_manager.verdict = YES
    assert node.ask(attempt()) == Vote(attempt(), VoteKind.ABORT, (SOLD_OUT,))
    assert node.resource_manager.held == {}
    assert node.memory.in_doubt == ()


def test_abort_of_an_older_attempt_leaves_the_newer_one(node: Node) -> None:
    node.ask(attempt(2))
    assert node.decide(abort(attempt(1))).done
    assert node.resource_manager.held == {attempt().order_id: attempt(2)}
    assert node.ask(attempt(2)).kind is VoteKind.COMMIT


def test_abort_leaves_a_mark_so_that_a_late_prepare_is_refused(node: Node) -> None:
    assert node.decide(abort(attempt(2))).done
    for late in (attempt(1), attempt(2)):
        assert node.ask(late) == Vote(late, VoteKind.REFUSED, other_attempt=attempt(2))
    assert node.ask(attempt(3)).kind is VoteKind.COMMIT


def test_a_fully_acknowledged_order_is_evicted_and_later_requests_report_that(node: Node) -> None:
    node.ask(attempt(order=1))
    node.decide(commit(attempt(order=1)))
    node.decide(abort(attempt(order=2), position=10))
    node.memory.finish(Watermark(11))
    assert node.memory.by_order_id == {}
    for order in (1, 2):
        for decision in (commit(attempt(order=order), position=10), abort(attempt(9, order=order), position=10)):
            assert node.decide(decision) == Acknowledgement(decision.attempt, done=True, finished=True)
        assert node.ask(attempt(9, order=order)) == Vote(attempt(9, order=order), VoteKind.REFUSED)
    assert node.memory.by_order_id == {}
    assert list(node.resource_manager.committed) == [attempt(order=1).order_id]


def test_a_commit_of_an_unknown_order_above_the_watermark_raises_an_alarm(node: Node) -> None:
    node.memory.finish(Watermark(11))
    assert not node.decide(commit(attempt(), position=11)).done
    assert not node.decide(commit(attempt())).done


def test_a_hold_below_the_watermark_is_kept_until_its_decision(node: Node) -> None:
    """An order below the watermark should not hold resources.

    If one still does, the participant must keep its record, or the resources would never be released.
    """
    node.ask(attempt())
    node.memory.finish(Watermark(11))
    assert node.memory.in_doubt == (attempt(),)
    assert node.decide(commit(attempt(), position=10)) == Acknowledgement(attempt(), True, "code of 1.1")


def test_restored_records_are_evicted_as_before(node: Node) -> None:
    node.ask(attempt())
    node.decide(abort(attempt()))
    again = MemoryRecords(dict(node.memory.by_order_id), Watermark(10))
    again.finish(Watermark(11))
    assert again.by_order_id == {}
