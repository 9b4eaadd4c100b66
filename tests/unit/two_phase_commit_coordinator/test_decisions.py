"""The coordinator's second phase: recording the decision and delivering it to the participants."""

import pytest

from tests.unit.two_phase_commit_coordinator.driver import (
    DB,
    EPOCH,
    NO_STOCK,
    ORDER,
    PAYMENT,
    POSITION,
    Driver,
    attempt,
    committed,
    rejected,
    to_commit,
)
from utils.two_phase_commit.actions import (
    Alarm,
    Complete,
    ConfirmFinished,
    OrderDecision,
    Propose,
    RecordAsFinished,
    SendDecision,
    TryAgain,
)
from utils.two_phase_commit.coordinator import AttemptState
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision, VoteKind
from utils.two_phase_commit.watermark import Watermark

POINTS = "points"


def test_an_unknown_outcome_repeats_the_same_proposal_and_nothing_else(driver: Driver) -> None:
    driver.vote(DB, VoteKind.COMMIT)
    (action,) = driver.vote(PAYMENT, VoteKind.COMMIT)
    assert isinstance(action, Propose)
    for tries in range(1, 50):
        again = Propose(committed(), tries)
        assert driver.coordinator.failed(action) == [again]
        action = again
        assert not driver.coordinator.has_abandoned(attempt())
    assert len(driver.coordinator.recorded(committed())) == 2
    # The coordinator retried its proposal, so late responses to the earlier tries can still arrive. It ignores them.
    assert driver.coordinator.recorded(committed()) == []
    assert driver.coordinator.failed(action) == []


def test_the_recorded_decision_wins_whichever_leader_proposed_it(driver: Driver) -> None:
    driver.vote(DB, VoteKind.COMMIT)
    driver.vote(PAYMENT, VoteKind.COMMIT)
    earlier = rejected(1, EPOCH - 1)
    # The abort names the latest attempt, so that it also covers any attempt prepared since the earlier leader's
    # rejection.
    decision_message = Decision(attempt(), commit=False)
    assert driver.coordinator.recorded(earlier) == [
        SendDecision(DB, decision_message),
        SendDecision(PAYMENT, decision_message),
    ]
    assert driver.state() is AttemptState.ABORTING
    driver.acknowledge(DB, decision_message)
    assert driver.acknowledge(PAYMENT, decision_message) == [Complete(ORDER, False, "", (NO_STOCK,))]


@pytest.mark.parametrize("commit", [True, False])
def test_a_decision_is_resent_until_all_participants_acknowledge(commit: bool) -> None:
    known = committed(3, EPOCH - 2) if commit else rejected(3, EPOCH - 2)
    driver = Driver(known)
    decision_message = Decision(attempt(3, EPOCH - 2), commit=True) if commit else Decision(attempt(), commit=False)
    assert driver.coordinator.start() == [SendDecision(DB, decision_message), SendDecision(PAYMENT, decision_message)]
    assert driver.state() is (AttemptState.COMMITTING if commit else AttemptState.ABORTING)
    action = SendDecision(PAYMENT, decision_message)
    for tries in range(1, 100):
        again = SendDecision(PAYMENT, decision_message, tries)
        assert driver.coordinator.failed(action) == [again]
        action = again
    assert driver.acknowledge(PAYMENT, decision_message, "OK-9") == []
    assert driver.acknowledge(PAYMENT, decision_message, "OK-9") == []  # The database has still not acknowledged.
    assert driver.coordinator.failed(action) == []  # A failed send is ignored if a retry has already been acknowledged.
    (end,) = driver.acknowledge(DB, decision_message)
    assert end == (Complete(ORDER, True, "OK-9", ()) if commit else Complete(ORDER, False, "", (NO_STOCK,)))


@pytest.mark.parametrize("known", [committed(3, EPOCH - 2), rejected(3, EPOCH - 2)], ids=["COMMIT", "REJECT"])
def test_a_participant_that_joined_after_the_decision_does_not_receive_it(known: OrderDecision) -> None:
    """The new participant has no record of the order, so it could never acknowledge the decision."""
    driver = Driver(known, participants=(DB, PAYMENT, POINTS))
    actions = driver.coordinator.start()
    decision_message = [action for action in actions if isinstance(action, SendDecision)]
    assert [action.participant for action in decision_message] == [DB, PAYMENT]
    assert driver.acknowledge(DB, decision_message[0].decision) == []
    assert isinstance(driver.acknowledge(PAYMENT, decision_message[1].decision, "OK-1")[0], Complete)


def test_the_customer_gets_the_code_of_the_payment_whoever_acknowledges_last() -> None:
    driver = Driver(participants=(DB, PAYMENT, POINTS))
    driver.coordinator.start()
    for participant in (DB, PAYMENT):
        assert driver.vote(participant, VoteKind.COMMIT) == []
    (proposal,) = driver.vote(POINTS, VoteKind.COMMIT)
    assert isinstance(proposal, Propose)
    assert proposal.decision.participants == (DB, PAYMENT, POINTS)
    assert len(driver.coordinator.recorded(proposal.decision)) == 3
    decision_message = Decision(attempt(), commit=True)
    assert driver.acknowledge(PAYMENT, decision_message, "OK-1") == []
    assert driver.acknowledge(DB, decision_message) == []
    assert driver.acknowledge(POINTS, decision_message, "25 points") == [Complete(ORDER, True, "OK-1", ())]


def test_a_negative_acknowledgement_raises_an_alarm_and_does_not_count(driver: Driver) -> None:
    decision_message = to_commit(driver)
    driver.acknowledge(PAYMENT, decision_message, "OK-1")
    actions = driver.acknowledge(DB, decision_message, done=False)
    assert isinstance(actions[0], Alarm)
    assert actions[1:] == [SendDecision(DB, decision_message, 1)]
    assert driver.state() is AttemptState.COMMITTING
    assert driver.acknowledge(DB, decision_message) == [Complete(ORDER, True, "OK-1", ())]


def test_an_acknowledgement_of_another_attempt_does_not_count(driver: Driver) -> None:
    decision_message = to_commit(driver)
    actions = driver.coordinator.acknowledged(
        SendDecision(DB, decision_message), Acknowledgement(attempt(9), done=True)
    )
    assert isinstance(actions[0], Alarm)
    assert driver.acknowledge(PAYMENT, decision_message, "OK-1") == []


def test_an_approval_without_a_confirmation_code_is_asked_for_again(driver: Driver) -> None:
    decision_message = to_commit(driver)
    driver.acknowledge(DB, decision_message)
    actions = driver.acknowledge(PAYMENT, decision_message)
    assert isinstance(actions[0], Alarm)
    assert actions[1:] == [SendDecision(DB, decision_message, 1), SendDecision(PAYMENT, decision_message, 1)]
    driver.acknowledge(DB, decision_message)
    assert driver.acknowledge(PAYMENT, decision_message, "OK-1") == [Complete(ORDER, True, "OK-1", ())]


def test_the_result_and_the_final_log_entry_are_retried_until_they_succeed(driver: Driver) -> None:
    decision_message = to_commit(driver)
    driver.acknowledge(DB, decision_message)
    (complete,) = driver.acknowledge(PAYMENT, decision_message, "OK-1")
    assert isinstance(complete, Complete)
    assert driver.coordinator.failed(complete) == [Complete(ORDER, True, "OK-1", (), tries=1)]
    (finish,) = driver.coordinator.completed()
    assert isinstance(finish, RecordAsFinished)
    assert driver.coordinator.failed(finish) == [RecordAsFinished(ORDER, tries=1)]
    assert not driver.coordinator.is_finished


def test_a_participant_that_committed_a_rejected_order_is_an_alarm(driver: Driver) -> None:
    driver.known = rejected(2, EPOCH - 1)
    actions = driver.refuse(DB, attempt(1, EPOCH - 1), VoteKind.ALREADY_COMMITTED)
    assert isinstance(actions[0], Alarm)
    assert len(actions) == 3


@pytest.mark.parametrize(
    ("other", "alarms"), [(attempt(1, EPOCH - 1), 1), (attempt(1, EPOCH), 1), (attempt(1, EPOCH + 1), 0)]
)
def test_a_commit_that_the_log_does_not_know_is_an_alarm_unless_a_later_leader_made_it(
    driver: Driver, other: Attempt, alarms: int
) -> None:
    kind = VoteKind.ALREADY_COMMITTED
    assert len([action for action in driver.refuse(DB, other, kind) if isinstance(action, Alarm)]) == alarms
    assert driver.vote(PAYMENT, VoteKind.COMMIT)[-1] == TryAgain(
        attempt(), 1, f"database: {kind.value}, payment: commit"
    )
    assert driver.coordinator.decision is None


def test_a_claim_that_an_order_is_fully_acknowledged_is_checked_with_the_log(driver: Driver) -> None:
    """Checking the claim prevents false alarms, because the decision log never responds to a deposed leader."""
    asks = ConfirmFinished(attempt().order_id)
    assert driver.refuse(DB, None) == [asks]
    assert driver.coordinator.failed(asks) == [ConfirmFinished(attempt().order_id, 1)]
    assert driver.coordinator.confirmed(Watermark(POSITION + 1)) == []
    assert driver.coordinator.is_finished


def test_a_claim_that_the_log_does_not_confirm_raises_an_alarm_and_the_order_is_retried(driver: Driver) -> None:
    driver.refuse(DB, None)
    (alarm,) = driver.coordinator.confirmed(Watermark(POSITION))
    assert isinstance(alarm, Alarm)
    assert not driver.coordinator.is_finished
    assert driver.vote(PAYMENT, VoteKind.COMMIT)[-1] == TryAgain(attempt(), 1, "database: refused, payment: commit")


@pytest.mark.parametrize("decision", [committed(), rejected()], ids=["commit", "reject"])
def test_a_decision_for_an_evicted_order_is_settled_by_the_log(driver: Driver, decision: OrderDecision) -> None:
    driver.known = decision
    decision_message, _ = driver.coordinator.start()
    assert isinstance(decision_message, SendDecision)
    answer = Acknowledgement(decision_message.decision.attempt, done=True, finished=True)
    assert driver.coordinator.acknowledged(decision_message, answer) == [ConfirmFinished(attempt().order_id)]
    assert driver.coordinator.confirmed(Watermark(POSITION + 1)) == []
    assert driver.coordinator.is_finished


def test_a_rejection_completes_without_a_silent_participant_but_is_resent_to_it() -> None:
    driver = Driver(known=rejected())
    to_database, to_payment = driver.coordinator.start()
    assert isinstance(to_database, SendDecision)
    assert isinstance(to_payment, SendDecision)
    driver.acknowledge(DB, to_database.decision)
    again = SendDecision(PAYMENT, to_payment.decision, tries=1)
    assert driver.coordinator.failed(to_payment) == [again, Complete(ORDER, False, "", (NO_STOCK,))]
    assert driver.coordinator.completed() == []
    assert driver.acknowledge(PAYMENT, to_payment.decision) == [RecordAsFinished(ORDER)]


def test_a_rejection_needs_no_acknowledgement_from_a_removed_participant() -> None:
    known = OrderDecision(attempt(), POSITION, False, (NO_STOCK,), participants=(DB, PAYMENT, POINTS))
    driver = Driver(known=known)
    abort = Decision(attempt(), commit=False)
    assert driver.coordinator.start() == [SendDecision(DB, abort), SendDecision(PAYMENT, abort)]
    driver.acknowledge(DB, abort)
    assert driver.acknowledge(PAYMENT, abort) == [Complete(ORDER, False, "", (NO_STOCK,))]
    assert driver.coordinator.completed() == [RecordAsFinished(ORDER)]


def test_only_an_added_participant_that_has_lost_its_vote_can_be_waived() -> None:
    participants = (DB, PAYMENT, POINTS)
    driver = Driver(OrderDecision(attempt(), POSITION, True, participants=participants), participants)
    driver.coordinator.start()
    commit = Decision(attempt(), commit=True)
    driver.coordinator.failed(SendDecision(POINTS, commit))
    assert driver.coordinator.waivable == []
    for participant in participants:
        driver.acknowledge(participant, commit, done=False)
    assert driver.coordinator.waivable == [POINTS]
    assert driver.coordinator.waived(POINTS) == []
    driver.acknowledge(DB, commit)
    assert driver.acknowledge(PAYMENT, commit, "CODE") == [Complete(ORDER, True, "CODE", ())]
