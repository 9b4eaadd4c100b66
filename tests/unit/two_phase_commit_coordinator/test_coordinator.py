"""The coordinator's first phase: preparing, retrying with new attempts, and proposing a decision."""

import pytest

from tests.unit.two_phase_commit_coordinator.driver import (
    DB,
    DECLINED,
    EPOCH,
    NO_STOCK,
    ORDER,
    PAYMENT,
    Driver,
    attempt,
    committed,
    rejected,
)
from utils.domain.order import REASONS_MAX, Reason
from utils.two_phase_commit.actions import Complete, Propose, SendDecision, SendPrepare, TryAgain
from utils.two_phase_commit.coordinator import AttemptState
from utils.two_phase_commit.messages import Attempt, Decision, VoteKind


def test_no_decision_is_sent_before_the_log_has_recorded_it(driver: Driver) -> None:
    driver.vote(DB, VoteKind.COMMIT)
    proposed = driver.vote(PAYMENT, VoteKind.COMMIT)
    assert not any(isinstance(action, SendDecision | Complete) for action in proposed)
    assert not driver.coordinator.is_recorded


@pytest.mark.parametrize(
    ("kind", "states"),
    [
        (VoteKind.COMMIT, ["STARTED", "PREPARING", "COMMITTING", "COMMITTED"]),
        (VoteKind.ABORT, ["STARTED", "PREPARING", "ABORTING", "ABORTED"]),
    ],
)
def test_a_transaction_passes_through_its_states(kind: VoteKind, states: list[str]) -> None:
    driver = Driver()
    seen = [driver.state()]
    driver.coordinator.start()
    seen.append(driver.state())
    driver.vote(DB, VoteKind.COMMIT)
    (proposal,) = driver.vote(PAYMENT, kind, 1, DECLINED)
    seen.append(driver.state())
    assert isinstance(proposal, Propose)
    driver.coordinator.recorded(proposal.decision)
    for participant in (DB, PAYMENT):
        driver.acknowledge(participant, Decision(attempt(), proposal.decision.commit), "OK-1")
    seen.append(driver.state())
    assert [state.name for state in seen] == states


def test_an_abort_vote_rejects_with_all_reasons_in_participant_order(driver: Driver) -> None:
    assert driver.vote(PAYMENT, VoteKind.ABORT, 1, DECLINED) == []
    decision = rejected(1, EPOCH, NO_STOCK, DECLINED)
    assert driver.vote(DB, VoteKind.ABORT, 1, NO_STOCK) == [Propose(decision)]
    decision_message = Decision(attempt(), commit=False)
    assert driver.coordinator.recorded(decision) == [
        SendDecision(DB, decision_message),
        SendDecision(PAYMENT, decision_message),
    ]
    assert driver.acknowledge(DB, decision_message) == []
    assert driver.acknowledge(PAYMENT, decision_message) == [
        Complete(ORDER, approved=False, confirmation_code="", reasons=(NO_STOCK, DECLINED))
    ]
    assert driver.state() is AttemptState.ABORTED


def test_one_abort_vote_decides_and_only_abort_votes_supply_reasons(driver: Driver) -> None:
    driver.vote(DB, VoteKind.BUSY, 1, Reason("busy", "not a reason to reject"))
    assert driver.vote(PAYMENT, VoteKind.ABORT, 1, DECLINED) == [Propose(rejected(1, EPOCH, DECLINED))]


def test_reasons_are_bounded(driver: Driver) -> None:
    driver.vote(PAYMENT, VoteKind.ABORT, 1, DECLINED)
    (action,) = driver.vote(DB, VoteKind.ABORT, 1, *[NO_STOCK] * 80)
    assert isinstance(action, Propose)
    assert len(action.decision.reasons) == REASONS_MAX


@pytest.mark.parametrize(
    ("kind", "why"),
    [(VoteKind.BUSY, "database: busy, payment: commit"), (VoteKind.REFUSED, "database: refused, payment: commit")],
)
def test_a_response_that_is_not_a_vote_abandons_the_attempt_and_never_rejects(
    driver: Driver, kind: VoteKind, why: str
) -> None:
    driver.vote(PAYMENT, VoteKind.COMMIT)
    decision_message = Decision(attempt(), commit=False)
    assert driver.refuse(DB, attempt(), kind) == [
        SendDecision(DB, decision_message),
        SendDecision(PAYMENT, decision_message),
        TryAgain(attempt(), 1, why),
    ]
    assert driver.state() is AttemptState.ABORTING
    assert driver.coordinator.try_again(attempt()) == [SendPrepare(DB, attempt(2)), SendPrepare(PAYMENT, attempt(2))]
    assert driver.state() is AttemptState.PREPARING


def test_the_attempt_is_abandoned_after_three_prepare_timeouts(driver: Driver) -> None:
    driver.vote(DB, VoteKind.COMMIT)
    action = SendPrepare(PAYMENT, attempt())
    for tries in (1, 2):
        again = SendPrepare(PAYMENT, attempt(), tries)
        assert driver.coordinator.failed(action) == [again]
        action = again
    actions = driver.coordinator.failed(action)
    assert actions[-1] == TryAgain(attempt(), 1, "database: commit, payment: no response")
    assert not any(isinstance(action, Propose) for action in actions)


def test_pauses_between_attempts_grow(driver: Driver) -> None:
    for number in (1, 2, 3):
        driver.vote(DB, VoteKind.BUSY, number)
        actions = driver.vote(PAYMENT, VoteKind.COMMIT, number)
        assert actions[-1] == TryAgain(attempt(number), number, "database: busy, payment: commit")
        driver.coordinator.try_again(attempt(number))


def test_the_abort_of_an_abandoned_attempt_is_sent_once(driver: Driver) -> None:
    driver.vote(DB, VoteKind.BUSY)
    driver.vote(PAYMENT, VoteKind.COMMIT)
    decision_message = SendDecision(DB, Decision(attempt(), commit=False))
    assert driver.coordinator.failed(decision_message) == []
    assert driver.acknowledge(DB, decision_message.decision) == []
    assert driver.acknowledge(PAYMENT, decision_message.decision) == []
    assert driver.state() is AttemptState.ABORTING


def test_late_and_duplicate_votes_are_ignored(driver: Driver) -> None:
    driver.vote(DB, VoteKind.BUSY)
    driver.vote(PAYMENT, VoteKind.COMMIT)
    assert driver.vote(PAYMENT, VoteKind.ABORT, 1, DECLINED) == []  # Attempt 1 is already abandoned.
    driver.coordinator.try_again(attempt())
    assert driver.vote(DB, VoteKind.COMMIT, 1) == []  # This vote is for the previous attempt, so it is ignored.
    assert driver.vote(PAYMENT, VoteKind.COMMIT, 1) == []
    assert driver.vote(DB, VoteKind.COMMIT, 2) == []
    assert driver.vote(DB, VoteKind.COMMIT, 2) == []  # The payment service's vote is still missing.
    assert driver.coordinator.failed(SendPrepare(DB, attempt(2))) == []  # A failed duplicate Prepare is ignored.
    assert driver.coordinator.failed(SendPrepare(PAYMENT, attempt(1))) == []
    assert driver.state() is AttemptState.PREPARING
    assert driver.vote(PAYMENT, VoteKind.COMMIT, 2) == [Propose(committed(2))]
    assert driver.coordinator.try_again(attempt()) == []  # The previous attempt's timer is ignored.
    assert driver.coordinator.try_again(attempt(2)) == []  # A proposed attempt is never abandoned.
    assert driver.vote(PAYMENT, VoteKind.ABORT, 2, DECLINED) == []


@pytest.mark.parametrize(
    ("other", "following"),
    [
        (attempt(1), 2),  # The attempt was aborted before its Prepare arrived.
        (attempt(4), 5),  # The next attempt's number is one more than the highest number seen in this epoch.
        (attempt(9, EPOCH + 1), 2),  # A newer leader made this attempt, so this coordinator will be deposed.
        (attempt(9, EPOCH - 1), 2),
    ],
)
def test_the_next_attempt_is_above_the_one_that_refused_ours(driver: Driver, other: Attempt, following: int) -> None:
    driver.vote(PAYMENT, VoteKind.COMMIT)
    driver.refuse(DB, other)
    driver.coordinator.try_again(attempt())
    assert driver.coordinator.attempt == attempt(following)


def test_an_abort_vote_without_a_reason_rejects_the_order(driver: Driver) -> None:
    assert driver.vote(DB, VoteKind.ABORT) == []
    (proposal,) = driver.vote(PAYMENT, VoteKind.COMMIT)
    assert not proposal.decision.commit
    assert [reason.code for reason in proposal.decision.reasons] == ["vetoed"]
