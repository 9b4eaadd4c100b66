"""The rules of the protocol. Each rule can be disabled to show why it is needed."""

import enum


class Rule(enum.StrEnum):
    """A protocol rule. Pass its value to `--without` to disable it. `RULES` describes each rule."""

    # Rules for the log and its leaders.
    RECORDED_BEFORE_TOLD = enum.auto()
    COMPLETE_AFTER_RECORDED = enum.auto()
    COMPLETE_AFTER_ACKNOWLEDGED = enum.auto()
    ANSWER_AFTER_STORED = enum.auto()
    LEADER_APPLIES_ITS_LOG = enum.auto()
    DECIDED_IS_NOT_TRIED_AGAIN = enum.auto()
    PROPOSAL_ENDS_WITH_ITS_TERM = enum.auto()
    FIRST_DECISION_WINS = enum.auto()
    UNKNOWN_IS_REPEATED = enum.auto()
    TRANSIENT_NEVER_REJECTS = enum.auto()
    # Rules for votes and attempts.
    COMMIT_NEEDS_ALL_VOTES = enum.auto()
    VOTES_COUNT_FOR_THEIR_ATTEMPT = enum.auto()
    NUMBER_IS_USED_ONCE = enum.auto()
    VOTES_ARE_DURABLE = enum.auto()
    HOLDS_HAVE_NO_TIMER = enum.auto()
    BUSY_IS_NO_NO = enum.auto()
    # Rules for fencing.
    LOWER_PREPARE_IS_REFUSED = enum.auto()
    HIGHER_PREPARE_RELEASES = enum.auto()
    SAME_PREPARE_SAME_ANSWER = enum.auto()
    ATTEMPTS_COMPARE_AS_NUMBERS = enum.auto()
    ABORT_STOPS_AT_ITS_ATTEMPT = enum.auto()
    ABORT_LEAVES_A_MARK = enum.auto()
    ABORT_SPARES_A_COMMIT = enum.auto()
    COMMIT_IS_OF_ONE_ATTEMPT = enum.auto()
    UNPREPARED_COMMIT_IS_AN_ALARM = enum.auto()
    COMMITTED_IS_REMEMBERED = enum.auto()
    # Rules for participants that are in doubt.
    OWN_EPOCH_IS_UNDECIDED = enum.auto()
    LATER_EPOCH_IS_NOT_ANSWERED = enum.auto()
    ONLY_A_READY_LEADER_ANSWERS = enum.auto()
    # Rules for leaders that are elected by the Bully algorithm.
    EPOCH_IS_OF_ONE_LEADER = enum.auto()
    EPOCH_IS_CHECKED_AS_WRITTEN = enum.auto()
    READ_AFTER_RAISE = enum.auto()


RULES: dict[Rule, str] = {
    Rule.RECORDED_BEFORE_TOLD: "A decision is sent only after it is committed in the executors' log.",
    Rule.COMPLETE_AFTER_RECORDED: "The queue gets the result only after the decision is committed in the log.",
    Rule.COMPLETE_AFTER_ACKNOWLEDGED: "The queue gets the result only after all participants have acknowledged.",
    Rule.ANSWER_AFTER_STORED: "The customer is answered only after the queue has stored the result.",
    Rule.LEADER_APPLIES_ITS_LOG: "A new leader applies its whole log before it takes an order.",
    Rule.DECIDED_IS_NOT_TRIED_AGAIN: "A decided order gets no new attempt: its decision is delivered.",
    Rule.PROPOSAL_ENDS_WITH_ITS_TERM: "A proposal is committed in its leader's term or never.",
    Rule.FIRST_DECISION_WINS: "The log keeps the first decision, and returns it for later proposals.",
    Rule.UNKNOWN_IS_REPEATED: "After a proposal of unknown outcome, only the same proposal is repeated.",
    Rule.TRANSIENT_NEVER_REJECTS: "Only a business reason rejects; timeout, busy and refused abandon the attempt.",
    Rule.COMMIT_NEEDS_ALL_VOTES: "COMMIT is proposed only if every participant voted commit.",
    Rule.VOTES_COUNT_FOR_THEIR_ATTEMPT: "A vote counts for the attempt that it names, and no other.",
    Rule.NUMBER_IS_USED_ONCE: "The attempt after an abandoned one has a higher number.",
    Rule.VOTES_ARE_DURABLE: "A vote is sent only once it is durable, so a power cut cannot undo it.",
    Rule.HOLDS_HAVE_NO_TIMER: "A participant that voted commit never aborts on a timeout.",
    Rule.BUSY_IS_NO_NO: "If undecided orders hold the missing copies, the response is busy, not abort.",
    Rule.LOWER_PREPARE_IS_REFUSED: "A Prepare below the highest attempt seen is refused.",
    Rule.HIGHER_PREPARE_RELEASES: "A Prepare above a prepared attempt rolls that one back first.",
    Rule.SAME_PREPARE_SAME_ANSWER: "A duplicate Prepare gets the same vote and has no other effect.",
    Rule.ATTEMPTS_COMPARE_AS_NUMBERS: "Attempts compare as numbers: 9.1 is below 10.1.",
    Rule.ABORT_STOPS_AT_ITS_ATTEMPT: "Abort(a) aborts the attempts up to a, never a later one.",
    Rule.ABORT_LEAVES_A_MARK: "An Abort leaves a record, so that a late Prepare is refused.",
    Rule.ABORT_SPARES_A_COMMIT: "An Abort never changes a committed order.",
    Rule.COMMIT_IS_OF_ONE_ATTEMPT: "A Commit applies only to the attempt that it names.",
    Rule.UNPREPARED_COMMIT_IS_AN_ALARM: "A Commit of an unprepared attempt raises an alarm and is not acknowledged.",
    Rule.COMMITTED_IS_REMEMBERED: "A participant keeps the record of a committed order.",
    Rule.OWN_EPOCH_IS_UNDECIDED: "A leader reports an active attempt of its own epoch as undecided.",
    Rule.LATER_EPOCH_IS_NOT_ANSWERED: "A leader reports attempts of later epochs as undecided.",
    Rule.ONLY_A_READY_LEADER_ANSWERS: "Only a leader whose no-op is committed responds to inquiries.",
    Rule.EPOCH_IS_OF_ONE_LEADER: "Bully: each new leader raises the epoch by compare-and-set.",
    Rule.EPOCH_IS_CHECKED_AS_WRITTEN: "Bully: the writer's epoch is checked atomically with recording a decision.",
    Rule.READ_AFTER_RAISE: "Bully: a leader reads the decisions after it has raised the epoch, not before.",
}
