"""Mutation testing: applies one mutant at a time, and checks that its designated test then fails an assertion."""

import contextlib
import dataclasses
import io
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

_ROOT = Path(__file__).parents[3]
# Regression scenarios for known Raft bugs, and one unit test for each important rule of the paper.
SCENARIOS = ("tests/unit/raft/scenarios", "tests/unit/raft/core")
_TIMEOUT_S = 60


@dataclasses.dataclass(frozen=True)
class Mutant:
    """A mutant, and the test that must detect it.

    `apply` patches one small bug into the code for the duration of a test. The docstring of `apply` describes the bug's
    effect. `killer` is the pytest node id of the test that must then fail, relative to the project root.
    """

    apply: Callable[[pytest.MonkeyPatch], None]
    killer: str

    @property
    def name(self) -> str:
        return self.apply.__name__

    @property
    def breaks(self) -> str:
        assert self.apply.__doc__, f"{self.name} does not say what it breaks"
        return self.apply.__doc__.strip()


def mutant(*, killer: str) -> Callable[[Callable[[pytest.MonkeyPatch], None]], Mutant]:
    return lambda apply: Mutant(apply, killer)


def mutants_in(*modules: ModuleType) -> tuple[Mutant, ...]:
    """Returns the mutants defined in these modules, in source order."""
    return tuple(value for module in modules for value in vars(module).values() if isinstance(value, Mutant))


@dataclasses.dataclass(frozen=True)
class Kill:
    mutant: Mutant
    is_killed: bool
    how: str


@dataclasses.dataclass(eq=False)
class Tally:
    """A pytest plugin that counts test results and keeps the last failure."""

    passed: int = 0
    failed: int = 0
    error: BaseException | None = None
    # The collected test ids, both with and without parameters, because a mutant may name its test in either form.
    collected: frozenset[str] = frozenset()

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        names = [item.nodeid for item in session.items]
        self.collected = frozenset(names) | {name.partition("[")[0] for name in names}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self.failed += 1
        elif report.when == "call":
            self.passed += report.passed

    def pytest_exception_interact(self, call: pytest.CallInfo[Any]) -> None:
        if call.excinfo is not None:
            self.error = call.excinfo.value


class _MutantRunner:
    """A pytest plugin that runs each mutant's test twice: first on unmodified code, and later with the mutant."""

    def __init__(self, mutants: Sequence[Mutant]) -> None:
        self._mutants = mutants
        self._tally = self.clean = Tally()
        self.kills: list[Kill] = []
        self._output = sys.stdout

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        self._run_killers(session.items, lambda _: None)
        for mutant in self._mutants if not self.clean.failed else ():
            self._tally = Tally()
            # A test id without parameters selects every parametrization of the test.
            killers = [item for item in session.items if f"{item.nodeid}[".startswith(f"{mutant.killer}[")]
            self._run_killers(killers, mutant.apply)
            kill = _kill(mutant, self._tally)
            self.kills.append(kill)
            verdict = "killed  " if kill.is_killed else "SURVIVES"
            what = f"{verdict} {mutant.name}: {mutant.breaks}\n           {mutant.killer}\n           {kill.how[:200]}"
            print(what, file=self._output, flush=True)
        return True

    def _run_killers(self, killers: Sequence[pytest.Item], apply: Callable[[pytest.MonkeyPatch], None]) -> None:
        """Runs each test with the mutant applied, including during fixture setup and teardown."""
        for killer in killers:
            with pytest.MonkeyPatch.context() as patch:
                apply(patch)
                killer.ihook.pytest_runtest_protocol(item=killer, nextitem=None)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._tally.pytest_runtest_logreport(report)

    def pytest_exception_interact(self, call: pytest.CallInfo[Any]) -> None:
        self._tally.pytest_exception_interact(call)


def run_scenarios() -> Tally:
    """Runs all hand-written scenarios and core unit tests."""
    tally = _run(SCENARIOS)
    print(f"{tally.passed} scenarios passed, {tally.failed} failed", flush=True)
    return tally


def _kill(mutant: Mutant, tally: Tally) -> Kill:
    error = tally.error
    # A failed pytest.raises kills the mutant. A timeout raises the same exception type, but does not count as a kill.
    did_not_raise = isinstance(error, pytest.fail.Exception) and str(error).startswith("DID NOT RAISE")
    how = " ".join(f"{type(error).__name__}: {error}".split())
    is_killed = isinstance(error, AssertionError) or did_not_raise
    return Kill(mutant, is_killed, how if error else f"it survives {tally.passed} tests")


def run_mutants(mutants: Sequence[Mutant], names: Sequence[str] = ()) -> list[Kill]:
    """Tests all mutants, or only the named ones. Prints and returns a verdict for each mutant."""
    unknown = set(names) - {mutant.name for mutant in mutants}
    assert not unknown, f"there is no mutant called {', '.join(sorted(unknown))}"
    selected = [mutant for mutant in mutants if not names or mutant.name in names]
    missing = missing_killers(selected)
    assert not missing, f"these tests are missing, renamed perhaps: {', '.join(missing)}"
    runner = _MutantRunner(selected)
    # Capture only the tests' own output, so that the verdicts are still printed.
    _run(sorted({mutant.killer for mutant in selected}), runner, options=("--capture=sys",))
    assert not runner.clean.failed, f"a killer test fails without any mutant: {runner.clean.error}"
    assert len(runner.kills) == len(selected), "pytest stopped early"
    killed = sum(kill.is_killed for kill in runner.kills)
    print(f"{killed} of {len(runner.kills)} mutants are killed", flush=True)
    return runner.kills


def missing_killers(mutants: Sequence[Mutant]) -> list[str]:
    """Returns the test ids that mutants name as their `killer`, but that do not exist."""
    killers = {mutant.killer for mutant in mutants}
    files = sorted(file for file in {killer.partition("::")[0] for killer in killers} if (_ROOT / file).exists())
    return sorted(killers - (_run(files, options=("--collect-only",)).collected if files else set()))


def _run(what: Sequence[str], *plugins: object, options: Sequence[str] = ()) -> Tally:
    tally = Tally()
    paths = [str(_ROOT / path) for path in what]
    arguments = [
        "-q",
        "-p",
        "no:cacheprovider",
        # pytest runs several times in this process, so its plugins are already imported.
        "-Wignore::pytest.PytestAssertRewriteWarning",
        f"--timeout={_TIMEOUT_S}",
        "--rootdir",
        str(_ROOT),
        "-c",
        str(_ROOT / "pyproject.toml"),
    ]
    with contextlib.redirect_stdout(io.StringIO()):
        pytest.main([*arguments, *options, *paths], plugins=[tally, *plugins])
    return tally
