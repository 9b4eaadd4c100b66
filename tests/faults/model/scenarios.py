"""The scenarios to explore. Each protocol rule also has a scenario that fails when the rule is disabled.

The state space grows quickly: 1x2 has 180 states, 2x1 has 10,780, and 2x2 has 113,052. 3x1-whole has 9,210,427, and
is explored with --model-only. 3x1 stops after a million states.
"""

from dataclasses import dataclass, replace

from tests.faults.model.bully import BullyWorld
from tests.faults.model.customer import FIRST_ANSWER_STANDS, READ_YOUR_ORDER, READ_YOUR_PURCHASE
from tests.faults.model.explorer import Explored, Explorer, Progress
from tests.faults.model.fenced_log import ModelFencedLog, RealFencedLog
from tests.faults.model.lockstep import Lockstep, lockstep_parts
from tests.faults.model.parts import model_parts, resources
from tests.faults.model.rules import Rule
from tests.faults.model.scenario import Scenario
from tests.faults.model.world import World

ONE_LEADER = Scenario("1x2", leaders=1)
TWO_LEADERS = Scenario("2x1", attempts=(1,))
DECLINED = Scenario("2x1-declined", attempts=(1,), declined=(1,))
POWER_CUTS = Scenario("2x1-power-cuts", attempts=(1,), has_power_cuts=True)
LOST_DISK = Scenario("1x1-lost-disk", leaders=1, attempts=(1,), has_lost_disk=True)
LOST_DISK_TWICE = Scenario("1x2-lost-disk", leaders=1, has_lost_disk=True)
LAST_COPY = Scenario("last-copy", leaders=1, attempts=(1, 1))
LAST_COPY_DECLINED = Scenario("last-copy-declined", leaders=1, attempts=(1, 2), declined=(1,))
CANCELLED = Scenario("1x2-cancelled", leaders=1, has_cancellation=True)
CANCELLED_DURING_FAILOVER = Scenario("2x1-cancelled", attempts=(1,), has_cancellation=True)
BULLY_CANCELLED = Scenario("bully-2x1-cancelled", attempts=(1,), has_cancellation=True, by_bully=True)
TWO_BY_TWO = Scenario("2x2")
DECLINED_TWICE = Scenario("2x2-declined", declined=(1,))
THREE_LEADERS = Scenario("3x1", leaders=3, attempts=(1,), states_max=1_000_000)
THREE_LEADERS_WHOLE = Scenario("3x1-whole", leaders=3, attempts=(1,))
TWO_OF_THREE = Scenario("3x1-two-live", leaders=3, attempts=(1,), deposed_max=1)
LAST_COPY_TWICE = Scenario("last-copy-1x2", leaders=1, attempts=(2, 2))
BULLY = Scenario("bully-2x1", attempts=(1,), by_bully=True)
BULLY_DECLINED = Scenario("bully-2x1-declined", attempts=(1,), declined=(1,), by_bully=True)
BULLY_TWICE = Scenario("bully-2x2", by_bully=True)

# In a scenario's name, "2x2" means two leaders with two attempts each. SHORT scenarios take seconds, and LONG scenarios
# take minutes. All other scenarios need at least a quarter of an hour and gigabytes of memory, and are run manually.
SHORT = (
    ONE_LEADER,
    TWO_LEADERS,
    DECLINED,
    POWER_CUTS,
    LOST_DISK,
    LAST_COPY,
    LAST_COPY_DECLINED,
    BULLY,
    BULLY_DECLINED,
    CANCELLED,
)
LONG = (
    TWO_BY_TWO,
    DECLINED_TWICE,
    THREE_LEADERS,
    TWO_OF_THREE,
    LAST_COPY_TWICE,
    BULLY_TWICE,
    CANCELLED_DURING_FAILOVER,
    BULLY_CANCELLED,
)
SCENARIOS = {scenario.name: scenario for scenario in (*SHORT, *LONG, LOST_DISK_TWICE, THREE_LEADERS_WHOLE)}


@dataclass(frozen=True)
class Violation:
    """Describes how the protocol fails when one rule is disabled.

    If other rules make up for the disabled rule, those rules are listed in `also` and are disabled too.
    """

    scenario: Scenario
    # The guarantee that is violated.
    guarantee: str
    also: frozenset[Rule] = frozenset()
    # False if disabling the rule breaks an auxiliary invariant but no guarantee. A leaked reservation is an example.
    only_guarantees: bool = True
    # True if disabling the rule breaks liveness, which means that the order never completes.
    checks_liveness: bool = False
    # True if other guarantees break sooner, and the search must continue past them.
    ignores_others: bool = False


VIOLATIONS: dict[Rule, Violation] = {
    Rule.RECORDED_BEFORE_TOLD: Violation(TWO_LEADERS, "atomic"),
    Rule.COMPLETE_AFTER_RECORDED: Violation(TWO_LEADERS, FIRST_ANSWER_STANDS, ignores_others=True),
    Rule.COMPLETE_AFTER_ACKNOWLEDGED: Violation(ONE_LEADER, READ_YOUR_PURCHASE),
    Rule.ANSWER_AFTER_STORED: Violation(ONE_LEADER, READ_YOUR_ORDER),
    Rule.LEADER_APPLIES_ITS_LOG: Violation(TWO_LEADERS, "atomic"),
    Rule.DECIDED_IS_NOT_TRIED_AGAIN: Violation(TWO_LEADERS, "atomic"),
    Rule.PROPOSAL_ENDS_WITH_ITS_TERM: Violation(TWO_LEADERS, "atomic"),
    Rule.FIRST_DECISION_WINS: Violation(DECLINED, "one decision", frozenset({Rule.PROPOSAL_ENDS_WITH_ITS_TERM})),
    Rule.UNKNOWN_IS_REPEATED: Violation(ONE_LEADER, "atomic"),
    Rule.TRANSIENT_NEVER_REJECTS: Violation(ONE_LEADER, "truthful result"),
    Rule.COMMIT_NEEDS_ALL_VOTES: Violation(ONE_LEADER, "atomic"),
    Rule.VOTES_COUNT_FOR_THEIR_ATTEMPT: Violation(ONE_LEADER, "atomic"),
    Rule.NUMBER_IS_USED_ONCE: Violation(ONE_LEADER, "atomic"),
    Rule.VOTES_ARE_DURABLE: Violation(POWER_CUTS, "atomic"),
    Rule.HOLDS_HAVE_NO_TIMER: Violation(POWER_CUTS, "atomic"),
    Rule.BUSY_IS_NO_NO: Violation(LAST_COPY, "truthful result"),
    Rule.LOWER_PREPARE_IS_REFUSED: Violation(ONE_LEADER, "atomic"),
    Rule.HIGHER_PREPARE_RELEASES: Violation(ONE_LEADER, "nothing leaks", only_guarantees=False),
    Rule.SAME_PREPARE_SAME_ANSWER: Violation(ONE_LEADER, "atomic"),
    Rule.ATTEMPTS_COMPARE_AS_NUMBERS: Violation(TWO_LEADERS, "atomic"),
    Rule.ABORT_STOPS_AT_ITS_ATTEMPT: Violation(ONE_LEADER, "atomic"),
    Rule.ABORT_LEAVES_A_MARK: Violation(DECLINED, "nothing leaks"),
    Rule.ABORT_SPARES_A_COMMIT: Violation(TWO_LEADERS, "commit is final"),
    Rule.COMMIT_IS_OF_ONE_ATTEMPT: Violation(LOST_DISK_TWICE, "one decision"),
    Rule.UNPREPARED_COMMIT_IS_AN_ALARM: Violation(LOST_DISK, "no false acknowledgement"),
    Rule.COMMITTED_IS_REMEMBERED: Violation(ONE_LEADER, "every order completes", checks_liveness=True),
    Rule.OWN_EPOCH_IS_UNDECIDED: Violation(ONE_LEADER, "atomic"),
    Rule.LATER_EPOCH_IS_NOT_ANSWERED: Violation(TWO_LEADERS, "atomic"),
    Rule.ONLY_A_READY_LEADER_ANSWERS: Violation(TWO_LEADERS, "atomic"),
    Rule.EPOCH_IS_OF_ONE_LEADER: Violation(BULLY, "atomic"),
    Rule.EPOCH_IS_CHECKED_AS_WRITTEN: Violation(BULLY, "atomic"),
    Rule.READ_AFTER_RAISE: Violation(BULLY, "atomic"),
}


def world_of(
    scenario: Scenario,
    *,
    with_code: bool = False,
    without: frozenset[Rule] = frozenset(),
    only_guarantees: bool = False,
) -> World:
    """Builds a world from the model's nodes, or from the real code and the model in lockstep."""
    database, payment = resources(scenario.order_ids, scenario.copies, scenario.declined_ids)
    parts = lockstep_parts(database, payment) if with_code else model_parts(database, payment, without)
    if scenario.by_bully:
        parts = replace(
            parts, log=Lockstep(RealFencedLog(), ModelFencedLog()) if with_code else ModelFencedLog(without)
        )
        return BullyWorld(scenario, parts, without, only_guarantees=only_guarantees)
    return World(scenario, parts, without, only_guarantees=only_guarantees)


def explore(scenario: Scenario, *, with_code: bool = True, progress: Progress | None = None) -> Explored:
    """Explores the scenario with all rules enabled."""
    # Scenarios with a lost disk are explored without state-space reduction. The reduction drops obsolete messages, but
    # such messages can have an effect again after a disk is lost.
    world = world_of(scenario, with_code=with_code)
    return Explorer(world, reduces=not scenario.has_lost_disk, progress=progress).run()


def world_without(rule: Rule) -> World:
    violation = VIOLATIONS[rule]
    return world_of(violation.scenario, without=violation.also | {rule}, only_guarantees=violation.only_guarantees)


def explore_without(rule: Rule, world: World | None = None) -> Explored:
    """Explores the model with `rule` disabled. To read the counterexample's moves, pass `world_without(rule)`."""
    violation, world = VIOLATIONS[rule], world or world_without(rule)
    reduces = not violation.scenario.has_lost_disk
    only = [violation.guarantee] if violation.ignores_others else []
    return Explorer(world, reduces=reduces, checks_liveness=violation.checks_liveness, only=only).run()
