"""The marker passes correct nodes of any design, and shows a short run for each typical mistake."""

import ctypes
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from assignments.marking.marker import mark
from assignments.marking.raft_node import calm, campaign, host, missteps, moves, refusals, runs
from assignments.marking.raft_node.mistakes import MISTAKES, write_solution
from assignments.marking.raft_node.shared_state import SharedState
from assignments.marking.raft_node.stages import STAGES
from assignments.marking.submission import Broken, Submission
from assignments.marking.verdict import Verdict

ROOT = Path(__file__).parents[3]
TASK = ROOT / "assignments/raft_node.py"
# These fail within the first runs. Between them, they break every safety property.
QUICK = {
    "votes_twice",
    "votes_for_any_log",
    "ignores_prev_log_term",
    "takes_its_own_length_for_match_index",
    "applies_one_entry_per_commit",
    "drops_uncommitted_entries_for_a_new_command",
    "changes_a_command",
    "does_not_store_its_vote",
    "commits_older_terms_by_counting",
    "resets_its_ticks_at_a_refusal",
}
# What the marker says about the wrong step, in every run that fails.
DIAGNOSES = {
    "votes_twice": "votes a second time",
    "forgets_its_vote_at_a_heartbeat": "forgets its vote",
    "keeps_its_vote_in_a_new_term": "keeps the vote of an earlier term",
    "counts_votes_of_older_terms": "with the votes of only",
    "votes_for_any_log": "whose log is less up to date",
    "ignores_prev_log_term": "although it has no entry",
    "follows_a_leader_of_an_older_term": "accepts AppendEntries of an older term",
    "keeps_conflicting_entries": "does not have it at that index",
    "keeps_the_entries_after_a_conflict": "keeps the entries that follow a conflict",
    "truncates_after_prev_log_index": "does not conflict with the request",
    "commits_beyond_the_last_new_entry": "commits entry",
    "reports_its_whole_log_as_matching": "acknowledges entry",
    "takes_its_own_length_for_match_index": "which only",
    "commits_older_terms_by_counting": "by counting its copies",
    "does_not_store_as_follower": "changes log and sends a message",
    "does_not_read_its_vote": "does not read voted_for",
    "resets_its_timer_for_a_deposed_leader": "restarts a timer for AppendEntries of an older term",
}
START = "self.commit_index = self.last_applied = 0"
VOTE = "self.host.send(candidate, RequestVoteResponse(self.current_term, grants))"
CONSTANT = "HEARTBEAT_MS = 50"
# Each is a correct design, as edits of the plain solution.
DESIGNS = {
    "slow_and_one_entry_per_heartbeat": {
        CONSTANT: "HEARTBEAT_MS = 100",
        "randint(150, 300)": "randint(500, 1000)",
        "self.log[previous:]": "self.log[previous : previous + 1]",
        "-= 1\n            self.replicate(peer)": "-= 1",
        "index()\n        for peer in self.peers:\n            self.replicate(peer)": "index()",
        'timer("election")\n            self.send_heartbeats()': 'timer("election")\n            '
        'self.host.set_timer("heartbeat", HEARTBEAT_MS)',
    },
    "eager_with_a_no_op": {
        CONSTANT: "HEARTBEAT_MS = 25",
        "self.log[previous:]": "self.log[previous : previous + 1]",
        'cancel_timer("election")': 'cancel_timer("election")\n            self.propose(None)',
        "index()\n        elif": "index()\n            if self.next_index[peer] <= len(self.log):\n"
        "                self.replicate(peer)\n        elif",
        'if self.role == "leader":\n            self.reset_election_timer()': "self.reset_election_timer()",
    },
    "campaigns_at_its_start_if_alone": {
        "= {}\n        self.reset_election_timer()": "= {}\n        self.reset_election_timer()\n"
        "        if not peers:\n            self.start_election()",
    },
}


@pytest.fixture
def small_budgets(monkeypatch):
    for name, stage in STAGES.items():
        monkeypatch.setitem(STAGES, name, stage._replace(calls=stage.calls // 15))


def marked(path: Path, stage: str | None = None) -> Verdict:
    return mark("raft_node", path, path.with_name("run.html"), ctypes.c_int(), stage)


def passed_stages(verdict: Verdict) -> list[str]:
    return [stage.name for stage in verdict.stages if stage.passed]


def line_of(text: str, path: Path) -> int:
    return next(number for number, line in enumerate(path.read_text().splitlines(), start=1) if text in line)


@pytest.mark.parametrize("solution", ["plain", "pipelined"])
def test_a_solution_passes_the_first_runs_of_each_stage(solution, small_budgets, tmp_path):
    verdict = marked(write_solution(tmp_path, {}, solution))
    assert (verdict.message, passed_stages(verdict)) == (None, list(STAGES))
    assert {result for stage in verdict.stages for result in stage.properties.values()} == {"holds"}


@pytest.mark.slow
@pytest.mark.parametrize("design", ["plain", "pipelined", *DESIGNS])
def test_every_correct_design_passes(design, tmp_path):
    path = write_solution(tmp_path, DESIGNS[design]) if design in DESIGNS else write_solution(tmp_path, {}, design)
    verdict = marked(path)
    assert (verdict.message, passed_stages(verdict)) == (None, list(STAGES))


@pytest.mark.parametrize("name", [pytest.param(it, marks=[pytest.mark.slow] * (it not in QUICK)) for it in MISTAKES])
def test_a_typical_mistake_fails_several_runs(name, tmp_path):
    mistake = MISTAKES[name]
    program = host.Program(Submission(mistake.write(tmp_path), ctypes.c_int()))
    failures = campaign.play(program, SharedState(program), STAGES[mistake.stage], seed=0).failures
    assert len(failures) >= 3
    assert mistake.breaks in {run.broken.fault.guarantee for run in failures}
    for run in failures if name in DIAGNOSES else ():
        assert DIAGNOSES[name] in missteps.first_wrong_call(run).what


@pytest.mark.parametrize("design", ["plain", "pipelined", *DESIGNS])
def test_no_step_of_a_correct_design_is_called_wrong(design, tmp_path):
    path = write_solution(tmp_path, DESIGNS[design]) if design in DESIGNS else write_solution(tmp_path, {}, design)
    program = host.Program(Submission(path, ctypes.c_int()))
    for seed in range(30):
        run = runs.improvise(program, STAGES["unreliable"], seed, ends_calmly=seed % 5 == 0)
        assert run.broken is None
        run.broken = Broken("leader election", "for a reason that no step shows")
        assert missteps.first_wrong_call(run) is None


def test_resetting_the_election_timer_at_a_refused_vote_fails_at_that_step(tmp_path):
    verdict = marked(MISTAKES["resets_its_timer_at_every_refusal"].write(tmp_path), "unreliable")
    assert verdict.property == "election timer"
    step = verdict.steps[verdict.wrong_step - 1]
    assert re.search(r"starts 'election'.*vote_granted=False.*WRONG: node_. postpones its own election", step)


@pytest.mark.parametrize(
    ("name", "stages"),
    [
        ("votes_for_any_log", ["elections"]),
        ("does_not_store_its_vote", ["elections", "replication"]),
        ("truncates_after_prev_log_index", ["elections", "replication", "persistence"]),
    ],
)
@pytest.mark.slow
def test_a_stage_needs_nothing_of_the_later_ones(name, stages, tmp_path):
    verdict = marked(MISTAKES[name].write(tmp_path))
    assert passed_stages(verdict) == stages
    results = verdict.stages[len(stages)].properties
    assert results[verdict.property] == "broken"
    assert set(results.values()) == {"broken", "undecided"}


@pytest.mark.parametrize(
    ("name", "steps"),
    [
        ("votes_twice", 7),
        pytest.param("truncates_after_prev_log_index", 8, marks=pytest.mark.slow),
        pytest.param("commits_older_terms_by_counting", 24, marks=pytest.mark.slow),
        pytest.param("never_backs_up", 24, marks=pytest.mark.slow),
    ],
)
def test_the_counterexample_is_short(name, steps, tmp_path):
    assert len(marked(MISTAKES[name].write(tmp_path), MISTAKES[name].stage).steps) <= steps


def test_the_counterexample_shows_the_nodes_messages_state_and_output(tmp_path, capsys):
    path = write_solution(tmp_path, {"self.host.store(voted_for=candidate)": "print('not stored')"})
    # A server that an earlier test left in this process logs to stdout if another worker's shop calls its port.
    with capture_logs():
        capsys.readouterr()
        verdict = marked(path, "persistence")
        printed = capsys.readouterr().out
    candidate, voter = (re.match(r"node_\d", step)[0] for step in verdict.steps[1:3])
    assert verdict.steps[2:] == (
        (
            f"{voter} receives RequestVote (term=1, last_log_index=0, last_log_term=0) from {candidate}. "
            f"It sets current_term=1, voted_for={candidate}; stores current_term, voted_for=None; "
            f"sends RequestVoteResponse (term=1, vote_granted=True) to {candidate}. It prints: not stored "
            f"WRONG: {voter} changes voted_for and sends a message, but does not store the new value."
        ),
        f"{voter} crashes, and restarts with role=follower, current_term=1, voted_for=None, log=[], commit_index=0.",
    )
    assert not printed
    saved = json.loads(re.search(r'id="saved">(.*?)</script>', Path(verdict.recording).read_text())[1])
    events = saved["stretches"][0]["events"]
    (arrival,) = (event for event in events if event["kind"] == "received")
    assert events[arrival["sent"] - 1]["node"] == candidate
    assert [event.get("voted_for") for event in events if event["node"] == voter and event["kind"] == "state"] == [
        None,
        candidate,
        None,
    ]


def test_the_unchanged_task_fails_every_stage(tmp_path):
    verdict = mark("raft_node", TASK, tmp_path / "run.html", ctypes.c_int())
    assert verdict.message == f"raft_node.py, line {line_of('raise NotImpl', TASK)}: Node.__init__ is not written yet"
    assert [stage.passed for stage in verdict.stages] == [False] * 4


def test_a_node_that_does_nothing_fails(tmp_path):
    (tmp_path / "mine.py").write_text(TASK.read_text().replace("raise NotImplementedError", "pass"))
    verdict = marked(tmp_path / "mine.py")
    assert (verdict.message, passed_stages(verdict)) == ("after 5 s, the group has no leader", [])
    assert verdict.steps[-1].endswith("is a follower in term 0, and has no timer running.")


@pytest.mark.parametrize(
    ("code", "breaks", "message"),
    [
        ("self.log[0]", "no exception", "raises IndexError"),
        ("while True: grants = False", "termination", "is still running after 10,000 lines"),
        ("self.host.send(self.name, request)", "valid code", "which is not one of its peers"),
        ("self.host.send(candidate, (1, True))", "valid code", "sends (1, True), which is none of the four messages"),
        ("self.host.send(candidate, RequestVoteResponse(1, None))", "valid code", "its type must be bool"),
        ("self.host.send(candidate, AppendEntries(1, 0, 0, self.log, 0))", "valid code", "its type must be tuple"),
        ("self.host.send(candidate, AppendEntries(1, 0, 0, ([],), 0))", "valid code", "each must be an Entry"),
        ("[self.host.send(candidate, request) for _ in range(201)]", "valid code", "sends more than 200 messages"),
        ("self.host.set_timer('soon', 0.2)", "valid code", "sets a timer to 0.2 ms, but the minimum is 10 ms"),
        ("self.host.store(nodes=[self])", "valid code", "stores a value of type Node, which a disk cannot hold"),
        ("self.host.apply(1, 'a')", "valid code", "must apply an index and an Entry"),
    ],
)
def test_faulty_code_is_reported_with_its_line_and_the_run_that_reaches_it(code, breaks, message, tmp_path):
    path = write_solution(tmp_path, {VOTE: code})
    verdict = marked(path, "elections")
    assert verdict.property == breaks
    assert verdict.message.startswith(f"mine.py, line {line_of(code, path)}: Node.receive ")
    assert message in verdict.message
    assert len(verdict.steps) == 3


@pytest.mark.parametrize(
    "assignment", ["role='Leader'", "current_term=1.0", "voted_for=-1", "log=[(1, 'a')]", "log={}", "commit_index=-1"]
)
def test_an_attribute_of_the_wrong_type_is_reported(assignment, tmp_path):
    verdict = marked(write_solution(tmp_path, {VOTE: f"self.{assignment}"}), "elections")
    assert f"Node.receive returns here with {assignment}, but that must be " in verdict.message


@pytest.mark.parametrize(
    ("edits", "variable"),
    [
        ({CONSTANT: f"{CONSTANT}\nNODES = {{}}", START: f"{START}\n        NODES[name] = self"}, "NODES"),
        ({"class Node:": "class Node:\n    seen = set()", START: f"{START}\n        self.seen.add(name)"}, "Node.seen"),
        ({START: f"{START}\n        Node.latest = name"}, "Node.latest"),
        (
            {"host: Any)": "host: Any, seen=[])", START: f"{START}\n        seen.append(name)"},
            "a default argument of Node.__init__",
        ),
    ],
)
def test_state_outside_the_node_is_refused(edits, variable, tmp_path):
    assert marked(write_solution(tmp_path, edits)).message.startswith(f"the nodes change {variable}, ")


def test_randomness_that_the_marker_cannot_seed_is_refused(tmp_path):
    verdict = marked(write_solution(tmp_path, {"random.randint(": "random.Random().uniform("}))
    assert verdict.message.startswith("the nodes behave differently when the same run is repeated")


def test_the_disk_has_a_copy_and_not_the_nodes_own_list(tmp_path):
    edits = MISTAKES["does_not_store_as_follower"].edits | {START: f"{START}\n        host.store(log=self.log)"}
    verdict = marked(write_solution(tmp_path, edits), "persistence")
    assert verdict.stages[0].properties["persistence"] == "broken"


def test_the_task_states_every_stage_property_and_bound():
    task = " ".join(TASK.read_text().split())
    for name in (*STAGES, *STAGES["unreliable"].properties):
        assert f"\n    {name}  " in TASK.read_text()
    for bound in (
        f"Within {calm.BOUND_MS // 1000} s, the group",
        f"after {calm.DELAY_MS_MIN} to {calm.DELAY_MS_MAX} ms",
        f"at most {calm.MESSAGES_PER_S_MAX} messages in each second",
        f"idle for {calm.IDLE_MS // 1000} s, in which the limit is {calm.IDLE_MESSAGES_MAX} messages",
        f"has refused, every {refusals.REPEAT_MS} ms",
        f"after at least {host.DELAY_MS_MIN} ms",
        f"send {host.MESSAGES_PER_CALL_MAX} messages",
        f"a log has {moves.ENTRIES_MAX} entries",
    ):
        assert bound in task


@pytest.mark.slow
def test_the_command_marks_one_stage_with_the_same_result_as_any_other_run(tmp_path):
    path = MISTAKES["has_a_fixed_timeout"].write(tmp_path)
    command = [sys.executable, "-m", "assignments.marking", "raft_node", path, "--save", tmp_path / "first.html"]
    result = subprocess.run([*command, "--stage", "elections"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 1
    assert re.findall(r"Stage .*", result.stdout) == ["Stage elections: failed"]
    assert re.search(r"leader election +broken", result.stdout)
    assert marked(path, "elections").steps[-1] in result.stdout
    assert (tmp_path / "first.html").read_bytes() == (tmp_path / "run.html").read_bytes()
    unknown = subprocess.run([*command, "--stage", "snapshots"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert unknown.returncode == 2
    assert "Its stages are: elections, replication, persistence, unreliable." in unknown.stderr
