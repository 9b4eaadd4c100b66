"""The marker passes the product's rules, and names the property that a wrong file breaks."""

import ctypes
import json
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil
import pytest

from assignments.marking import own_work
from assignments.marking.marker import mark
from assignments.marking.mistakes import MISTAKES, SOLUTIONS, Mistake
from assignments.marking.tasks import ASSIGNMENTS
from assignments.marking.verdict import Verdict
from assignments.marking.watchdog import mark_in_child
from tests.support.waiting import eventually

NAMES = ("vector_clocks", "raft_rules", "participant")
# These need a search of most states.
SLOW = {
    "needs_both",
    "never_releases",
    "collects_messages",
    "waits_for_all_but_one",
    "commits_only_the_whole_log",
    "refuses_a_repeated_request",
}
# The step that the marker points out, and what it says there. With right clocks, no step is wrong.
WRONG_STEPS = {
    "compares_sums": (None, ""),
    "merge_adds": (4, "the clock of B2 must be {'A': 1, 'B': 2}"),
    "refuses_every_vote": (3, "grants_vote(None, [], 'node_1', 0, 0) returns False, but must return True"),
    "commits_older_terms_by_counting": (8, "new_commit_index(3, [1, 3], [2, 0, 1], 0) returns 1, but must return 0"),
    "aborts_a_higher_attempt": (6, "database releases what it has promised to attempt (9, 2)"),
    "accepts_an_aborted_attempt": (9, "database holds the resource for an attempt that is already aborted"),
    "refuses_a_repeated_prepare": (4, "database votes False, although the vote can count"),
}
TICK = "return clock | {process: clock.get(process, 0) + 1}"
ANSWER = "assignments.marking.solutions.vector_clocks"


def marked(assignment: str, path: Path, directory: Path) -> Verdict:
    return mark(assignment, path, directory / "run.html", ctypes.c_int())


def command(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    marker = [sys.executable, "-m", "assignments.marking", *arguments]
    return subprocess.run(marker, cwd=ASSIGNMENTS.parent, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("assignment", NAMES)
@pytest.mark.parametrize("author", ["product", pytest.param("student", marks=pytest.mark.slow)])
def test_a_right_file_passes(assignment: str, author: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if author == "product":
        monkeypatch.setattr(own_work, "may_import", lambda _: True)
        monkeypatch.setattr(own_work, "answer_in", lambda _: None)
    verdict = marked(assignment, SOLUTIONS / f"{'product' if author == 'product' else assignment}.py", tmp_path)
    assert (verdict.property, verdict.message) == (None, None)
    assert verdict.states > 2_000
    assert not (tmp_path / "run.html").exists()


@pytest.mark.parametrize("name", [pytest.param(it, marks=[pytest.mark.slow] * (it in SLOW)) for it in MISTAKES])
def test_a_typical_mistake_breaks_its_property(name: str, tmp_path: Path) -> None:
    mistake = MISTAKES[name]
    verdict = marked(mistake.assignment, mistake.write(tmp_path), tmp_path)
    assert verdict.property == mistake.breaks
    if name in WRONG_STEPS:
        number, what = WRONG_STEPS[name]
        assert verdict.wrong_step == number
        assert number is None or f"WRONG: {what}" in verdict.steps[number - 1]
    if mistake.breaks != "finite state":
        assert f"    {mistake.breaks}" in (ASSIGNMENTS / f"{mistake.assignment}.py").read_text()
    if mistake.breaks not in ("finite state", "specification"):
        assert json.dumps(verdict.steps[-1]) in Path(verdict.recording).read_text()


@pytest.mark.parametrize(
    ("name", "steps"),
    [("merge_overwrites", 4), ("votes_twice", 5), ("votes_without_holding", 3), ("commits_twice", 10)],
)
def test_the_counterexample_has_no_needless_step(name: str, steps: int, tmp_path: Path) -> None:
    assert len(marked(MISTAKES[name].assignment, MISTAKES[name].write(tmp_path), tmp_path).steps) == steps


@pytest.mark.parametrize(
    ("name", "rule", "call"),
    [
        ("compares_only_lengths", "vote", "line 6: grants_vote(None, [2], 'node_2', 1, 1) returns True"),
        ("commits_older_terms_by_counting", "commit", "line 11: new_commit_index(2, [1, 2], [2, 1, 1], 0) returns 1"),
    ],
)
def test_the_hint_blames_the_rule_that_has_lost_a_committed_entry(name, rule, call, tmp_path):
    verdict = marked("raft_rules", MISTAKES[name].write(tmp_path), tmp_path)
    assert verdict.property == "leader completeness"
    assert verdict.hint.startswith(f"Your {rule} rule is wrong: mine.py, {call}, but must return ")
    assert verdict.hint.count("rule is wrong") == 1
    assert verdict.hint in Path(verdict.recording).read_text()


def test_a_participant_s_counterexample_explains_its_names_and_shows_the_student_s_calls(tmp_path):
    first, *others, last = marked("participant", MISTAKES["commits_twice"].write(tmp_path), tmp_path).steps
    assert "A/9.1 is its attempt (9, 1)" in first
    disk = "Now disk = {'attempt': (9, 1), 'phase': '%s'}."
    prepare = "Your prepare((9, 1)) calls resource.release(), resource.hold() -> True, and returns True."
    assert f"database receives Prepare A/9.1. {prepare} {disk % 'prepared'} It responds: commit." in others
    assert last.endswith(f"Your commit((9, 1)) calls resource.commit(). {disk % 'committed'} It acknowledges.")


def test_a_participant_may_hold_locks_and_refer_to_itself(tmp_path):
    path = tmp_path / "mine.py"
    path.write_text(f"""{(SOLUTIONS / "participant.py").read_text()}
import threading

class Participant(Participant):
    def __init__(self, disk, resource):
        super().__init__(disk, resource)
        self.lock, self.changed, self.owners = threading.Lock(), threading.Condition(), [self]
        self.vote = lambda attempt: super(Participant, self).prepare(attempt)

    def prepare(self, attempt):
        with self.lock, self.changed:
            return self.vote(attempt)
""")
    assert marked("participant", path, tmp_path).message is None


def test_a_participant_whose_state_cannot_be_compared_is_told_so(tmp_path):
    mistake = Mistake("participant", "self.disk = disk", "self.disk, self.log = disk, (it for it in disk)", "")
    assert "cannot look into a generator" in marked("participant", mistake.write(tmp_path), tmp_path).message


@pytest.mark.parametrize(
    ("assignment", "answer"),
    [("raft_rules", "raft_rules"), ("participant", "participant"), ("raft_node", "plain"), ("raft_node", "pipelined")],
)
def test_a_file_that_loads_a_model_answer_fails(assignment, answer, tmp_path):
    (path,) = SOLUTIONS.parent.glob(f"**/solutions/{answer}.py")
    (tmp_path / "mine.py").write_text(f"import runpy\nglobals().update(runpy.run_path({str(path)!r}))")
    verdict = marked(assignment, tmp_path / "mine.py", tmp_path)
    assert verdict.property == "own work"
    assert f"solutions/{answer}.py, but may use only the standard library" in verdict.message


@pytest.mark.parametrize("assignment", NAMES)
def test_an_empty_file_and_the_unchanged_assignment_fail(assignment: str, tmp_path: Path) -> None:
    (tmp_path / "empty.py").touch()
    assert marked(assignment, tmp_path / "empty.py", tmp_path).message.startswith("empty.py does not define ")
    verdict = marked(assignment, ASSIGNMENTS / f"{assignment}.py", tmp_path)
    assert verdict.property == "valid code"
    assert verdict.message.endswith(" is not written yet")


@pytest.mark.parametrize(
    ("body", "breaks", "message"),
    [
        ("return {", "valid code", "line 5: SyntaxError: '{' was never closed"),
        ("return {process: clock[process]}", "no exception", "line 5: tick({}, 'A') raises KeyError: 'A'"),
        ("raise SystemExit(0)", "no exception", "line 5: tick({}, 'A') raises SystemExit: 0"),
        ("return tick(clock, process)", "no exception", "line 5: tick({}, 'A') raises RecursionError"),
        ("return [1]", "valid code", "line 5: tick({}, 'A') returns [1], but must return a dict"),
        ("clock[process] = 1\n    return clock", "valid code", "line 6: tick({}, 'A') changes its argument"),
        ("while True: clock = {}", "termination", "line 5: tick({}, 'A') is still running after 10,000 lines"),
        (f"{TICK}\nfrom math import nothing", "no exception", "line 6: loading the file raises ImportError"),
        (f"{TICK}\nimport no_such_module", "own work", "line 6: loading the file imports no_such_module, but may"),
        ("from utils.clocks import vector_clock", "own work", "line 5: tick({}, 'A') imports utils.clocks, but may"),
        (f"try: import utils\n    except BaseException: {TICK}", "own work", "line 5: tick({}, 'A') imports utils"),
        (f"{TICK}\nfrom {ANSWER} import *", "own work", f"line 6: loading the file imports {ANSWER}"),
        (
            f"return __import__('importlib').import_module('{ANSWER}').tick(clock, process)",
            "own work",
            "line 5: tick({}, 'A') runs assignments/marking/solutions/vector_clocks.py",
        ),
        (
            "return __import__('sys').modules['utils.clocks.vector_clock'].VectorClock(clock).tick(process).entries",
            "own work",
            "line 5: tick({}, 'A') runs utils/clocks/vector_clock.py",
        ),
    ],
)
def test_faulty_code_is_reported_with_its_line(body: str, breaks: str, message: str, tmp_path: Path) -> None:
    verdict = marked("vector_clocks", Mistake("vector_clocks", TICK, body, breaks).write(tmp_path), tmp_path)
    assert verdict.property == breaks
    assert verdict.message.startswith(f"mine.py, {message}")


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        (
            Mistake("raft_rules", "return voted_for in", "voted_for in", "valid code"),
            "line 6: grants_vote(None, [], 'node_1', 0, 0) returns None",
        ),
        (
            Mistake("raft_rules", "return index if", "return 9 if", "valid code"),
            "line 11: new_commit_index(1, [1], [1, 1, 1], 0) returns 9",
        ),
        (
            Mistake("raft_rules", "log[index - 1]", "log[index]", "no exception"),
            "line 11: new_commit_index(1, [1], [1, 1, 1], 0) raises IndexError",
        ),
        (
            Mistake("participant", "return attempt ==", "return 'yes' or attempt ==", "valid code"),
            "line 15: prepare((9, 1)) returns 'yes'",
        ),
        (
            Mistake("participant", "self.resource.commit()", "self.resource.sell()", "no exception"),
            "line 19: commit((9, 1)) raises AttributeError",
        ),
    ],
)
def test_faulty_code_in_a_protocol_comes_with_the_run_that_reaches_it(
    mistake: Mistake, message: str, tmp_path: Path
) -> None:
    verdict = marked(mistake.assignment, mistake.write(tmp_path), tmp_path)
    assert verdict.property == mistake.breaks
    assert verdict.message.startswith(f"mine.py, {message}")
    assert verdict.steps


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("sum(iter(int, 1))", "still running after 0.5 s"),
        ("__import__('threading').Event().wait()", "still running after 0.5 s"),
        ("__import__('os')._exit(0)", "the process ends here"),
    ],
)
def test_code_that_escapes_the_line_counter_is_reported_too(body: str, message: str, tmp_path: Path) -> None:
    path = Mistake("vector_clocks", TICK, body, "").write(tmp_path)
    assert mark_in_child("vector_clocks", path, tmp_path / "run.html", 0.5).message == f"mine.py, line 5: {message}"


def test_a_right_file_passes_although_it_gets_no_cpu_for_longer_than_the_limit(tmp_path: Path) -> None:
    path = tmp_path / "mine.py"
    pid_file = tmp_path / "pid"
    pid_file.touch()
    path.write_text(f"""{(SOLUTIONS / "vector_clocks.py").read_text()}
import os, pathlib, signal
pathlib.Path({str(pid_file)!r}).write_text(str(os.getpid()))
signal.raise_signal(signal.SIGSTOP)
""")
    with ThreadPoolExecutor() as pool:
        marking = pool.submit(mark_in_child, "vector_clocks", path, tmp_path / "run.html", 1)
        eventually(pid_file.read_text, "the file is loaded")
        child = psutil.Process(int(pid_file.read_text()))
        eventually(lambda: child.status() == psutil.STATUS_STOPPED, "the child is stopped")
        # This pause is what a busy machine does to the child.
        time.sleep(1.5)
        assert not marking.done()
        child.resume()
    assert marking.result().message is None


def test_the_command_prints_only_json_and_writes_the_same_recording_as_any_other_run(tmp_path: Path) -> None:
    path = Mistake("raft_rules", "return voted_for in (None, candidate) and", "print('hello')\n    return", "").write(
        tmp_path
    )
    result = command("raft_rules", path, "--json", "--save", tmp_path / "first.html")
    verdict = marked("raft_rules", path, tmp_path)
    assert result.returncode == 1
    assert json.loads(result.stdout) == {
        "assignment": "raft_rules",
        "file": str(path),
        "passed": False,
        "states": verdict.states,
        "property": "election safety",
        "message": "node_1 and node_3 both lead term 1",
        "hint": verdict.hint,
        "steps": list(verdict.steps),
        "recording": str((tmp_path / "first.html").resolve()),
        "stages": [],
        "wrong_step": 5,
    }
    assert "hello" in result.stderr
    assert (tmp_path / "first.html").read_bytes() == (tmp_path / "run.html").read_bytes()


@pytest.mark.slow
def test_the_exit_status_tells_a_pass_from_a_file_that_was_not_marked(tmp_path: Path) -> None:
    passed = command("vector_clocks", SOLUTIONS / "vector_clocks.py")
    assert (passed.returncode, passed.stdout) == (0, "PASSED: every property holds in all 3,080 states.\n")
    missing = command("vector_clocks", tmp_path / "missing.py")
    assert missing.returncode == 2
    assert "missing.py is not a readable file" in missing.stderr
    (tmp_path / "file").touch()
    unsaved = command("vector_clocks", "--save", tmp_path / "file/run.html")
    assert unsaved.returncode == 2
    assert "Cannot write" in unsaved.stderr
