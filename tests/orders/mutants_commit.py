"""Small wrong changes to what carries an order from the queue to its end. See tests/simulation/mutation.py."""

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
from tests.simulation.mutation import mutant
from utils.two_phase_commit import decision_log
from utils.two_phase_commit.actions import Action, OrderDecision, Propose, SendDecision
from utils.two_phase_commit.coordinator import AttemptState, Coordinator
from utils.two_phase_commit.decision_log import DecisionLog
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.two_phase_commit.messages import Acknowledgement, Decision, ResolutionKind, Vote, VoteKind
from utils.two_phase_commit.participant import HoldResult, ParticipantCore, Phase, Record

_COORDINATOR = "tests/unit/two_phase_commit_coordinator/test_coordinator.py::test_"
_DECISIONS = "tests/unit/two_phase_commit_coordinator/test_decisions.py::test_"
_LOG = "tests/unit/two_phase_commit_decision_log/test_decision_log.py::test_"
_PARTICIPANT = "tests/unit/two_phase_commit_participant/test_participant.py::test_"
_DATABASE = "tests/unit/db_node/test_database_machine.py::test_"
_PAYMENT = "tests/unit/payment/test_payments.py::test_"
_JOURNAL = "tests/unit/two_phase_commit_participant/test_journal.py::test_"
_LEADERSHIP = "tests/unit/order_executor/test_leadership.py::test_"


# The coordinator


@mutant(killer=f"{_COORDINATOR}nobody_hears_of_a_decision_before_the_log_has_recorded_it")
def tells_before_it_is_committed(patch: pytest.MonkeyPatch) -> None:
    """A participant captures, and the next leader finds no decision: presumed abort."""
    decide = Coordinator._decide

    def eager(self: Coordinator) -> list[Action]:
        actions = decide(self)
        return actions + (self._tell_all(0) if actions and isinstance(actions[0], Propose) else [])

    patch.setattr(Coordinator, "_decide", eager)


@mutant(killer=f"{_DECISIONS}a_decision_is_delivered_without_end_until_all_acknowledge")
def ends_with_the_first_acknowledgement(patch: pytest.MonkeyPatch) -> None:
    """The queue and PostgreSQL have the order as approved before the other participant has taken stock or money."""
    acknowledged = Coordinator.acknowledged

    def eager(self: Coordinator, action: SendDecision, answer: Acknowledgement) -> list[Action]:
        self._acknowledged |= set(self._participants) - {action.participant}
        return acknowledged(self, action, answer)

    patch.setattr(Coordinator, "acknowledged", eager)


@mutant(killer=f"{_DECISIONS}an_unknown_outcome_repeats_the_same_proposal_and_nothing_else")
def gives_up_what_it_has_proposed(patch: pytest.MonkeyPatch) -> None:
    """The COMMIT of unknown outcome is committed after all, and the attempt was aborted."""
    failed = Coordinator.failed

    def impatient(self: Coordinator, action: Any) -> list[Action]:
        if isinstance(action, Propose) and self.state is AttemptState.COMMITTING:
            return self._give_up([VoteKind.COMMIT, VoteKind.COMMIT])
        return failed(self, action)

    patch.setattr(Coordinator, "failed", impatient)


@mutant(killer=f"{_COORDINATOR}late_and_doubled_votes_mean_nothing")
def counts_late_votes(patch: pytest.MonkeyPatch) -> None:
    """A vote for an attempt that was given up stands for one that holds nothing."""
    voted = Coordinator.voted

    def trusting(self: Coordinator, participant: str, vote: Vote) -> list[Action]:
        return voted(self, participant, Vote(self.attempt, vote.kind, vote.reasons, vote.other_attempt))

    patch.setattr(Coordinator, "voted", trusting)


@mutant(killer=f"{_COORDINATOR}what_is_no_vote_never_rejects_but_gives_the_attempt_up")
def rejects_for_our_own_fault(patch: pytest.MonkeyPatch) -> None:
    """A customer hears "rejected" because a service of ours was away."""

    def harsh(self: Coordinator, kinds: Sequence[VoteKind | None]) -> list[Action]:
        self.state = AttemptState.ABORTING
        self.decision = OrderDecision(self.attempt, self._position, commit=False)
        return [Propose(self.decision)]

    patch.setattr(Coordinator, "_give_up", harsh)


@mutant(killer=f"{_DECISIONS}what_the_log_answers_is_the_decision_whoever_proposed_it")
def believes_itself_and_not_the_log(patch: pytest.MonkeyPatch) -> None:
    """Two leaders decide differently, and each tells its own."""
    recorded = Coordinator.recorded

    def stubborn(self: Coordinator, decision: OrderDecision) -> list[Action]:
        return recorded(self, self.decision or decision)

    patch.setattr(Coordinator, "recorded", stubborn)


@mutant(killer=f"{_DECISIONS}a_decision_is_delivered_without_end_until_all_acknowledge")
def delivers_a_decision_three_times(patch: pytest.MonkeyPatch) -> None:
    """A participant that is down for longer stays prepared for ever."""
    failed = Coordinator.failed

    def tired(self: Coordinator, action: Any) -> list[Action]:
        return [] if isinstance(action, SendDecision) and action.tries >= 2 else failed(self, action)

    patch.setattr(Coordinator, "failed", tired)


@mutant(killer=f"{_DECISIONS}what_is_not_done_is_an_alarm_and_no_acknowledgement")
def takes_a_complaint_for_an_acknowledgement(patch: pytest.MonkeyPatch) -> None:
    """A participant that never prepared is said to have committed."""
    acknowledged = Coordinator.acknowledged

    def polite(self: Coordinator, action: SendDecision, answer: Acknowledgement) -> list[Action]:
        done = Acknowledgement(action.decision.attempt, done=True, confirmation_code=answer.confirmation_code)
        return acknowledged(self, action, done)

    patch.setattr(Coordinator, "acknowledged", polite)


# The decision log


@mutant(killer=f"{_LOG}the_first_decision_wins_and_answers_later_proposals")
def the_last_decision_wins(patch: pytest.MonkeyPatch) -> None:
    """A REJECT after the COMMIT that participants have carried out."""
    record = DecisionLog.record

    def forgetful(self: DecisionLog, command: Any) -> Any:
        if isinstance(command, decision_log.RecordDecision):
            self._decisions.pop(command.decision.order_id, None)
        return record(self, command)

    patch.setattr(DecisionLog, "record", forgetful)


@mutant(killer=f"{_LOG}an_attempt_of_our_own_is_undecided_until_it_is_given_up")
def presumes_abort_of_its_own_epoch(patch: pytest.MonkeyPatch) -> None:
    """A participant asks between its vote and the COMMIT, and rolls back what is about to be committed."""
    resolution = decision_log._resolution

    def hasty(attempt: Any, epoch: int, decision: Any, was_given_up: bool) -> ResolutionKind:
        return resolution(attempt, epoch, decision, True)

    patch.setattr(decision_log, "_resolution", hasty)


@mutant(killer=f"{_LOG}what_is_finished_below_a_position_is_forgotten_and_stays_finished")
def finishes_what_is_not_finished(patch: pytest.MonkeyPatch) -> None:
    """A decision is forgotten before every participant has carried it out."""
    patch.setattr(DecisionLog, "all_finished_below", lambda self, ended_below: ended_below)


# Participants


@mutant(killer=f"{_PARTICIPANT}abort_leaves_a_mark_so_that_a_late_prepare_is_refused")
def an_abort_leaves_no_mark(patch: pytest.MonkeyPatch) -> None:
    """A Prepare that comes late holds stock for an attempt which nobody will ever end."""
    abort = ParticipantCore._abort

    def forgetful(self: ParticipantCore[Any], record: Record[Any] | None, decision: Decision) -> Any:
        answer = abort(self, record, decision)
        return answer if record is not None else (answer[0], None)

    patch.setattr(ParticipantCore, "_abort", forgetful)


@mutant(killer=f"{_PARTICIPANT}abort_of_an_older_attempt_leaves_the_newer_one")
def an_abort_is_not_fenced(patch: pytest.MonkeyPatch) -> None:
    """The late Abort of a given-up attempt takes the copies of the one that is about to be committed."""
    abort = ParticipantCore._abort

    def unfenced(self: ParticipantCore[Any], record: Record[Any] | None, decision: Decision) -> Any:
        if record is not None and record.phase is Phase.PREPARED:
            decision = msgspec.structs.replace(decision, attempt=max(decision.attempt, record.attempt))
        return abort(self, record, decision)

    patch.setattr(ParticipantCore, "_abort", unfenced)


@mutant(killer=f"{_DATABASE}abort_gives_the_copies_back")
def a_hold_is_never_released(patch: pytest.MonkeyPatch) -> None:
    """The copies of a rejected order are sold to nobody."""
    patch.setattr(Keyspace, "release", lambda self, attempt, work: None)


@mutant(killer=f"{_PARTICIPANT}an_unknown_order_that_is_not_finished_is_an_alarm_still")
def a_commit_needs_no_prepare(patch: pytest.MonkeyPatch) -> None:
    """A Commit of an attempt that holds nothing is acknowledged."""
    patch.setattr(
        ParticipantCore, "_commit", lambda self, record, told: (Acknowledgement(told.attempt, done=True), record)
    )


@mutant(killer=f"{_PARTICIPANT}a_no_is_the_same_for_ever_and_holds_nothing")
def a_no_is_thought_over(patch: pytest.MonkeyPatch) -> None:
    """The same Prepare again is asked of the business again: one attempt gets two votes."""
    vote = ParticipantCore._vote

    def fickle(self: ParticipantCore[Any], record: Record[Any] | None, *rest: Any) -> Any:
        return vote(self, None if record is not None and record.phase is Phase.DECLINED else record, *rest)

    patch.setattr(ParticipantCore, "_vote", fickle)


@mutant(killer=f"{_DATABASE}no_only_if_no_undecided_order_could_free_the_copies")
def no_stock_though_it_may_come_back(patch: pytest.MonkeyPatch) -> None:
    """The last copy is reserved by an order that is then declined, and the competitor was told No."""
    hold = Keyspace.hold

    def pessimistic(self: Keyspace, attempt: Any, work: dict[str, int]) -> HoldResult:
        verdict = hold(self, attempt, work)
        return HoldResult(VoteKind.ABORT, ()) if verdict.kind is VoteKind.BUSY else verdict

    patch.setattr(Keyspace, "hold", pessimistic)


@mutant(killer=f"{_DATABASE}a_restored_database_goes_on_where_the_other_was")
def a_snapshot_without_remembered_requests(patch: pytest.MonkeyPatch) -> None:
    """A repeated DecrementStock takes twice, on a node that was restored in between."""
    patch.setattr(RememberedRequests, "__init__", lambda self, clients: setattr(self, "clients", {}))


@mutant(killer=f"{_JOURNAL}a_vote_leaves_only_once_it_is_on_the_disk")
def a_participant_answers_before_its_disk(patch: pytest.MonkeyPatch) -> None:
    """A vote that a power cut takes back."""

    def lazy(self: JournalledParticipant[Any], questions: Sequence[Any]) -> list[Any]:
        self._journal.database.execute("BEGIN")
        answers = [question() for question in questions]
        self._journal.database.execute("ROLLBACK")
        return answers

    patch.setattr(JournalledParticipant, "_answer_at_once", lazy)


@mutant(killer=f"{_PAYMENT}a_new_attempt_has_the_same_luck")
def the_luck_of_each_attempt_is_another(patch: pytest.MonkeyPatch) -> None:
    """A vote is not keepable: the second attempt of an order is declined where the first was authorised."""
    hold = Payments.hold

    def fickle(self: Payments, attempt: Any, work: Any) -> HoldResult:
        self._luck = SimulatedGateway(f"{self._luck.seed}{attempt.number}", 0.5, 0.5)
        return hold(self, attempt, work)

    patch.setattr(Payments, "hold", fickle)


@mutant(killer=f"{_DATABASE}a_restored_database_goes_on_where_the_other_was")
def the_fence_does_not_restore(patch: pytest.MonkeyPatch) -> None:
    """A restarted database has forgotten which orders it has committed."""
    restore = DatabaseMachine.restore

    def forgetful(self: DatabaseMachine, snapshot: bytes) -> None:
        restore(self, snapshot)
        self.records.by_order_id.clear()

    patch.setattr(DatabaseMachine, "restore", forgetful)


# The executor


@mutant(killer=f"{_LEADERSHIP}undecided_orders_are_bounded_and_held_ones_are_named")
def does_not_say_what_it_holds(patch: pytest.MonkeyPatch) -> None:
    """Each poll hands the same orders out again."""
    poll = LeaderEpoch._poll

    async def silent(self: LeaderEpoch) -> None:
        dequeue = self._queue.dequeue
        patch.setattr(self._queue, "dequeue", lambda epoch, held, room, wait_s: dequeue(epoch, [], room, wait_s))
        await poll(self)

    patch.setattr(LeaderEpoch, "_poll", silent)
