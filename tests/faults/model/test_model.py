"""Model-checks the order protocol, with the real code running in lockstep with the model."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from tests.faults.model.customer import FIRST_ANSWER_STANDS, READ_YOUR_PURCHASE
from tests.faults.model.explorer import Explorer
from tests.faults.model.rules import RULES, Rule
from tests.faults.model.scenario import Scenario
from tests.faults.model.scenarios import (
    BULLY,
    CANCELLED,
    DECLINED,
    LAST_COPY,
    LONG,
    ONE_LEADER,
    SHORT,
    TWO_LEADERS,
    VIOLATIONS,
    explore,
    explore_without,
    world_of,
)
from tests.faults.mutants import mutants_commit
from utils.two_phase_commit.coordinator import Coordinator
from utils.two_phase_commit.messages import Attempt, Decision, Vote
from utils.two_phase_commit.participant import ParticipantCore

# The longest test takes half a minute on an idle core, and several minutes on a slow, busy one.
pytestmark = pytest.mark.timeout(900)

# At this search depth, three leaders can each receive the order, send Prepare, decide, and send the decision.
DEPTH_MIN = 15


def expect_no_fault(scenario: Scenario) -> None:
    explored = explore(scenario)
    assert explored.counter_example is None, f"\n{explored.counter_example}"
    assert explored.is_complete or (scenario.states_max is not None and explored.depth >= DEPTH_MIN)


@pytest.mark.parametrize("scenario", SHORT, ids=lambda scenario: scenario.name)
def test_code_and_model_agree_and_keep_the_guarantees_in_every_state(scenario: Scenario) -> None:
    expect_no_fault(scenario)


@pytest.mark.slow
@pytest.mark.timeout(3_600)
@pytest.mark.parametrize("scenario", LONG, ids=lambda scenario: scenario.name)
def test_code_and_model_agree_in_every_state_of_the_long_scenarios(scenario: Scenario) -> None:
    expect_no_fault(scenario)


@pytest.mark.parametrize("rule", Rule)
def test_disabling_a_rule_violates_a_guarantee(rule: Rule) -> None:
    example = explore_without(rule).counter_example
    assert example is not None, RULES[rule]
    assert example.fault.guarantee == VIOLATIONS[rule].guarantee, f"\n{example}"


@pytest.mark.parametrize("scenario", [TWO_LEADERS, DECLINED, LAST_COPY], ids=lambda scenario: scenario.name)
def test_an_answer_given_when_the_decision_is_durable_is_never_contradicted(scenario: Scenario) -> None:
    world = world_of(scenario, without=frozenset({Rule.COMPLETE_AFTER_ACKNOWLEDGED}))
    explored = Explorer(world, only=[FIRST_ANSWER_STANDS]).run()
    assert explored.is_complete, f"\n{explored.counter_example}"


def test_an_answer_given_when_the_decision_is_durable_can_precede_the_capture() -> None:
    world = world_of(ONE_LEADER, without=frozenset({Rule.COMPLETE_AFTER_ACKNOWLEDGED}))
    example = Explorer(world, only=["truthful result"]).run().counter_example
    assert example is not None
    assert "payment has not committed" in example.fault.what


@pytest.mark.parametrize("scenario", [TWO_LEADERS, DECLINED, LAST_COPY], ids=lambda scenario: scenario.name)
def test_an_answer_given_before_the_queue_stores_it_agrees_with_the_outcome_and_the_stock(scenario: Scenario) -> None:
    world = world_of(scenario, without=frozenset({Rule.ANSWER_AFTER_STORED}))
    explored = Explorer(world, only=[FIRST_ANSWER_STANDS, READ_YOUR_PURCHASE]).run()
    assert explored.is_complete, f"\n{explored.counter_example}"


def test_a_cancellation_is_safe_only_because_the_first_decision_wins() -> None:
    world = world_of(CANCELLED, without=frozenset({Rule.FIRST_DECISION_WINS}))
    example = Explorer(world).run().counter_example
    assert example is not None
    assert example.fault.guarantee == "one decision", f"\n{example}"
    assert "the owner cancels" in str(example)


@pytest.mark.parametrize("rule", [rule for rule in Rule if VIOLATIONS[rule].also])
@pytest.mark.parametrize("scenario", [TWO_LEADERS, ONE_LEADER, BULLY], ids=lambda scenario: scenario.name)
def test_disabling_only_a_redundant_rule_violates_nothing(rule: Rule, scenario: Scenario) -> None:
    explored = Explorer(world_of(scenario, without=frozenset({rule}))).run()
    assert explored.is_complete


@pytest.mark.parametrize(
    "scenario",
    [
        ONE_LEADER,
        pytest.param(TWO_LEADERS, marks=[pytest.mark.slow, pytest.mark.timeout(1_800)]),
        pytest.param(BULLY, marks=[pytest.mark.slow, pytest.mark.timeout(1_800)]),
    ],
    ids=lambda scenario: scenario.name,
)
def test_the_reduction_hides_no_state(scenario: Scenario) -> None:
    seen = []
    for reduces in (True, False):
        world = world_of(scenario)
        explorer = Explorer(world, reduces=reduces)
        assert explorer.run().is_complete
        seen.append({world.outside(state) for state in explorer.known})
    assert seen[0] == seen[1]


def lowers_the_fence(patch: pytest.MonkeyPatch) -> None:
    prepare = ParticipantCore.prepare

    def trusting(core: ParticipantCore[object], attempt: Attempt, position: int, work: object, *clock: bytes) -> Vote:
        record = core._records.get(attempt.order_id)
        if record is not None and record.phase == "aborted" and attempt < record.attempt:
            core._records.put(replace(record, attempt=Attempt(attempt.order_id, 0, 0)))
        return prepare(core, attempt, position, work, *clock)

    patch.setattr(ParticipantCore, "prepare", trusting)


def aborts_only_the_rejected_attempt(patch: pytest.MonkeyPatch) -> None:
    def told(coordinator: Coordinator) -> Decision:
        assert coordinator.decision is not None
        return Decision(coordinator.decision.attempt, coordinator.decision.commit)

    patch.setattr(Coordinator, "_decision_message", told)


MUTANTS = (
    mutants_commit.presumes_abort_of_its_own_epoch.apply,
    mutants_commit.an_abort_leaves_no_mark.apply,
    mutants_commit.counts_late_votes.apply,
    lowers_the_fence,
    aborts_only_the_rejected_attempt,
)


@pytest.mark.parametrize("apply", MUTANTS, ids=lambda apply: apply.__name__)
def test_the_model_checker_kills_a_mutant_of_the_code(
    apply: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    apply(monkeypatch)
    example = next(filter(None, (explore(scenario).counter_example for scenario in SHORT)), None)
    assert example is not None
    # Check that the mutation itself caused the failure. A patch with an outdated signature would also fail.
    assert not example.fault.what.startswith(("TypeError", "AttributeError", "NameError")), f"\n{example}"
