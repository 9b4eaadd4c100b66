"""Mutants of two-phase commit. Each docstring describes the resulting failure. See simulation/mutation.py."""

from collections.abc import Sequence
from typing import Any

import msgspec
import pytest

from db_node.database_machine import DatabaseMachine
from db_node.keyspace import Keyspace
from db_node.remembered_requests import RememberedRequests
from order_executor.leader_epoch import LeaderEpoch
from payment.payments import Payments
from payment.simulated_gateway import SimulatedGateway
from tests.faults.simulation.mutation import mutant
from utils.two_phase_commit import decision_log
from utils.two_phase_commit.actions import Action, OrderDecision, Propose, SendDecision
from utils.two_phase_commit.coordinator import AttemptState, Coordinator
from utils.two_phase_commit.decision_log import DecisionLog
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.two_phase_commit.messages import Acknowledgement, Decision, ResolutionKind, Vote, VoteKind
from utils.two_phase_commit.participant import HoldResult, ParticipantCore, Phase, Record
from utils.two_phase_commit.watermark import Watermark

_COORDINATOR = "tests/unit/two_phase_commit_coordinator/test_coordinator.py::test_"
_DECISIONS = "tests/unit/two_phase_commit_coordinator/test_decisions.py::test_"
_LOG = "tests/unit/two_phase_commit_decision_log/test_decision_log.py::test_"
_PARTICIPANT = "tests/unit/two_phase_commit_participant/test_participant.py::test_"
_DATABASE = "tests/unit/db_node/test_database_machine.py::test_"
_PAYMENT = "tests/unit/payment/test_payments.py::test_"
_JOURNAL = "tests/unit/two_phase_commit_participant/test_journal.py::test_"
_LEADERSHIP = "tests/unit/order_executor/test_leadership.py::test_"


# Mutants of the coordinator


@mutant(killer=f"{_COORDINATOR}no_decision_is_sent_before_the_log_has_recorded_it")
def sends_a_decision_before_it_is_recorded(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the payment is captured, but the next leader finds no decision and presumes abort."""
    decide = Coordinator._decide

    def eager(self: Coordinator) -> list[Action]:
        actions = decide(self)
        if actions and isinstance(actions[0], Propose):
            actions += [SendDecision(name, self._decision_message()) for name in self._participants]
        return actions

    patch.setattr(Coordinator, "_decide", eager)


@mutant(killer=f"{_DECISIONS}a_decision_is_resent_until_all_participants_acknowledge")
def completes_after_the_first_acknowledgement(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the order is reported as approved before the other participant has committed."""
    acknowledged = Coordinator.acknowledged

    def eager(self: Coordinator, action: SendDecision, answer: Acknowledgement) -> list[Action]:
        self._acknowledged |= set(self._participants) - {action.participant}
        return acknowledged(self, action, answer)

    patch.setattr(Coordinator, "acknowledged", eager)


@mutant(killer=f"{_DECISIONS}an_unknown_outcome_repeats_the_same_proposal_and_nothing_else")
def abandons_a_proposed_attempt(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an attempt is aborted while its COMMIT proposal is still unresolved, yet that COMMIT is later logged."""
    failed = Coordinator.failed

    def impatient(self: Coordinator, action: Any) -> list[Action]:
        if isinstance(action, Propose) and self.state is AttemptState.COMMITTING:
            return self._abandon()
        return failed(self, action)

    patch.setattr(Coordinator, "failed", impatient)


@mutant(killer=f"{_COORDINATOR}late_and_duplicate_votes_are_ignored")
def counts_late_votes(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a vote from an abandoned attempt is counted for the current one, although nothing is reserved for it."""
    voted = Coordinator.voted

    def trusting(self: Coordinator, participant: str, vote: Vote) -> list[Action]:
        return voted(self, participant, Vote(self.attempt, vote.kind, vote.reasons, vote.other_attempt))

    patch.setattr(Coordinator, "voted", trusting)


@mutant(killer=f"{_COORDINATOR}a_response_that_is_not_a_vote_abandons_the_attempt_and_never_rejects")
def rejects_on_a_transient_fault(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a customer's order is rejected because one of our services was unavailable."""

    def harsh(self: Coordinator) -> list[Action]:
        self.state = AttemptState.ABORTING
        self.decision = OrderDecision(self.attempt, self._position, commit=False)
        return [Propose(self.decision)]

    patch.setattr(Coordinator, "_abandon", harsh)


@mutant(killer=f"{_DECISIONS}the_recorded_decision_wins_whichever_leader_proposed_it")
def ignores_the_recorded_decision(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two leaders decide differently, and each delivers its own decision."""
    recorded = Coordinator.recorded

    def stubborn(self: Coordinator, decision: OrderDecision) -> list[Action]:
        return recorded(self, self.decision or decision)

    patch.setattr(Coordinator, "recorded", stubborn)


@mutant(killer=f"{_DECISIONS}a_decision_is_resent_until_all_participants_acknowledge")
def delivers_a_decision_three_times(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a decision is sent at most three times, so a participant that misses all three stays prepared forever."""
    failed = Coordinator.failed

    def tired(self: Coordinator, action: Any) -> list[Action]:
        return [] if isinstance(action, SendDecision) and action.tries >= 2 else failed(self, action)

    patch.setattr(Coordinator, "failed", tired)


@mutant(killer=f"{_DECISIONS}a_negative_acknowledgement_raises_an_alarm_and_does_not_count")
def counts_a_negative_acknowledgement(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a participant that never prepared is counted as having committed."""
    acknowledged = Coordinator.acknowledged

    def polite(self: Coordinator, action: SendDecision, answer: Acknowledgement) -> list[Action]:
        done = Acknowledgement(action.decision.attempt, done=True, confirmation_code=answer.confirmation_code)
        return acknowledged(self, action, done)

    patch.setattr(Coordinator, "acknowledged", polite)


# Mutants of the decision log


@mutant(killer=f"{_LOG}the_first_decision_wins_and_is_returned_to_later_proposals")
def the_last_decision_wins(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a REJECT overwrites a COMMIT that the participants have already applied."""
    record = DecisionLog.record

    def forgetful(self: DecisionLog, command: Any) -> Any:
        if isinstance(command, decision_log.RecordDecision):
            self._decisions.pop(command.decision.order_id, None)
        return record(self, command)

    patch.setattr(DecisionLog, "record", forgetful)


@mutant(killer=f"{_LOG}an_attempt_of_the_current_epoch_is_undecided_until_it_is_abandoned")
def presumes_abort_of_its_own_epoch(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a participant is told to roll back if it asks for the decision before the COMMIT is recorded."""
    resolution = decision_log._resolution

    def hasty(attempt: Any, epoch: int, decision: Any, was_abandoned: bool) -> ResolutionKind:
        return resolution(attempt, epoch, decision, True)

    patch.setattr(decision_log, "_resolution", hasty)


@mutant(killer=f"{_LOG}decisions_below_the_watermark_are_evicted_and_cannot_be_recorded_again")
def evicts_unacknowledged_decisions(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a decision is garbage-collected before every participant has applied it."""
    patch.setattr(DecisionLog, "finished_among", lambda self, ended: Watermark.of(ended))


# Mutants of the participants


@mutant(killer=f"{_PARTICIPANT}abort_leaves_a_mark_so_that_a_late_prepare_is_refused")
def an_abort_leaves_no_mark(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a late Prepare reserves stock for an attempt that no coordinator will ever decide."""
    abort = ParticipantCore._abort

    def forgetful(self: ParticipantCore[Any], record: Record[Any] | None, decision: Decision) -> Any:
        answer = abort(self, record, decision)
        return answer if record is not None else (answer[0], None)

    patch.setattr(ParticipantCore, "_abort", forgetful)


@mutant(killer=f"{_PARTICIPANT}abort_of_an_older_attempt_leaves_the_newer_one")
def an_abort_is_not_fenced(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a late Abort for an abandoned attempt releases copies that a newer attempt is about to commit."""
    abort = ParticipantCore._abort

    def unfenced(self: ParticipantCore[Any], record: Record[Any] | None, decision: Decision) -> Any:
        if record is not None and record.phase is Phase.PREPARED:
            decision = msgspec.structs.replace(decision, attempt=max(decision.attempt, record.attempt))
        return abort(self, record, decision)

    patch.setattr(ParticipantCore, "_abort", unfenced)


@mutant(killer=f"{_DATABASE}abort_gives_the_copies_back")
def a_hold_is_never_released(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the copies of a rejected order stay reserved and can never be sold."""
    patch.setattr(Keyspace, "release", lambda self, attempt, work: None)


@mutant(killer=f"{_PARTICIPANT}a_commit_of_an_unknown_order_above_the_watermark_raises_an_alarm")
def a_commit_needs_no_prepare(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a participant acknowledges a Commit although it has reserved nothing for that attempt."""
    patch.setattr(
        ParticipantCore, "_commit", lambda self, record, told: (Acknowledgement(told.attempt, done=True), record)
    )


@mutant(killer=f"{_PARTICIPANT}an_abort_vote_is_final_and_holds_nothing")
def an_abort_vote_is_not_final(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a duplicate Prepare reaches the resource manager again, so one attempt can get two different votes."""
    vote = ParticipantCore._vote

    def fickle(self: ParticipantCore[Any], record: Record[Any] | None, *rest: Any) -> Any:
        return vote(self, None if record is not None and record.phase is Phase.DECLINED else record, *rest)

    patch.setattr(ParticipantCore, "_vote", fickle)


@mutant(killer=f"{_DATABASE}the_vote_is_abort_only_if_no_undecided_order_could_free_the_copies")
def votes_abort_instead_of_busy(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an order is rejected as out of stock, although the order that holds the last copy is later declined."""
    hold = Keyspace.hold

    def pessimistic(self: Keyspace, attempt: Any, work: dict[str, int]) -> HoldResult:
        verdict = hold(self, attempt, work)
        return HoldResult(VoteKind.ABORT, ()) if verdict.kind is VoteKind.BUSY else verdict

    patch.setattr(Keyspace, "hold", pessimistic)


@mutant(killer=f"{_DATABASE}a_restored_database_behaves_like_the_original")
def a_snapshot_without_remembered_requests(patch: pytest.MonkeyPatch) -> None:
    """Mutant: snapshots omit the deduplication table, so a restored node applies a retried DecrementStock twice."""
    patch.setattr(RememberedRequests, "__init__", lambda self, clients: setattr(self, "clients", {}))


@mutant(killer=f"{_JOURNAL}a_vote_is_sent_only_once_it_is_durable")
def responds_before_the_vote_is_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a vote is sent before it is durable, so a power failure can undo it."""

    def lazy(self: JournalledParticipant[Any], requests: Sequence[Any]) -> list[Any]:
        self._journal.database.execute("BEGIN")
        answers = [request() for request in requests]
        self._journal.database.execute("ROLLBACK")
        return answers

    patch.setattr(JournalledParticipant, "_run_in_transaction", lazy)


@mutant(killer=f"{_PAYMENT}a_new_attempt_has_the_same_outcome")
def the_gateway_decides_each_attempt_anew(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the gateway decides afresh for each attempt, so it can authorise an order and then decline it."""
    hold = Payments.hold

    def fickle(self: Payments, attempt: Any, work: Any) -> HoldResult:
        self._gateway = SimulatedGateway(f"{self._gateway.seed}{attempt.number}", 0.5, 0.5)
        return hold(self, attempt, work)

    patch.setattr(Payments, "hold", fickle)


@mutant(killer=f"{_DATABASE}a_restored_database_behaves_like_the_original")
def a_snapshot_loses_the_participant_records(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a restarted database loses its record of the orders that it has committed."""
    restore = DatabaseMachine.restore

    def forgetful(self: DatabaseMachine, snapshot: bytes) -> None:
        restore(self, snapshot)
        self.records.by_order_id.clear()

    patch.setattr(DatabaseMachine, "restore", forgetful)


# Mutants of the executor


@mutant(killer=f"{_LEADERSHIP}undecided_orders_are_bounded_and_each_poll_lists_the_held_ones")
def a_poll_omits_the_held_orders(patch: pytest.MonkeyPatch) -> None:
    """Mutant: polls omit the orders that the executor already holds, so the queue dispatches those orders again."""
    poll = LeaderEpoch._poll

    async def silent(self: LeaderEpoch) -> None:
        dequeue = self._queue.dequeue
        patch.setattr(self._queue, "dequeue", lambda epoch, held, room, wait_s: dequeue(epoch, [], room, wait_s))
        await poll(self)

    patch.setattr(LeaderEpoch, "_poll", silent)
