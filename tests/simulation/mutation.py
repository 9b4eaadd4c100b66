"""Plants one bug at a time, and runs the test that must kill it by an assertion. Without the bug, the test passes."""

import contextlib
import dataclasses
import io
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

_ROOT = Path(__file__).parents[2]
# The known accidents, and one test for each important sentence of the paper.
SCENARIOS = ("tests/scenarios", "tests/unit/raft/core")
_TIMEOUT_S = 60


@dataclasses.dataclass(frozen=True)
class Mutant:
    """`plant` makes one small wrong change until the test ends. Its docstring says what the change would break.

    `killer` is the test that must fail then, as pytest names it from the project's root.
    """

    plant: Callable[[pytest.MonkeyPatch], None]
    killer: str

    @property
    def name(self) -> str:
        return self.plant.__name__

    @property
    def breaks(self) -> str:
        assert self.plant.__doc__, f"{self.name} does not say what it breaks"
        return self.plant.__doc__.strip()


def mutant(*, killer: str) -> Callable[[Callable[[pytest.MonkeyPatch], None]], Mutant]:
    return lambda plant: Mutant(plant, killer)


def bugs_in(*modules: ModuleType) -> tuple[Mutant, ...]:
    """Returns the planted bugs of these modules, in the order of the source."""
    return tuple(value for module in modules for value in vars(module).values() if isinstance(value, Mutant))


@dataclasses.dataclass(frozen=True)
class Kill:
    bug: Mutant
    is_killed: bool
    how: str


@dataclasses.dataclass(eq=False)
class Tally:
    """A plugin of pytest that counts the tests and keeps the last failure."""

    passed: int = 0
    failed: int = 0
    error: BaseException | None = None
    # Both forms that planted bugs may use: with parameters and without.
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


class _Planting:
    """A plugin that runs all killers without a bug, and then the killer of each bug with it."""

    def __init__(self, bugs: Sequence[Mutant]) -> None:
        self._bugs = bugs
        self._tally = self.clean = Tally()
        self.kills: list[Kill] = []
        self._output = sys.stdout

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        self._play(session.items, lambda _: None)
        for bug in self._bugs if not self.clean.failed else ():
            self._tally = Tally()
            # A killer without parameters stands for all of them.
            killers = [item for item in session.items if f"{item.nodeid}[".startswith(f"{bug.killer}[")]
            self._play(killers, bug.plant)
            kill = _kill(bug, self._tally)
            self.kills.append(kill)
            verdict = "killed  " if kill.is_killed else "SURVIVES"
            what = f"{verdict} {bug.name}: {bug.breaks}\n           {bug.killer}\n           {kill.how[:200]}"
            print(what, file=self._output, flush=True)
        return True

    def _play(self, killers: Sequence[pytest.Item], plant: Callable[[pytest.MonkeyPatch], None]) -> None:
        """The bug is there from the first fixture of a test to the last one."""
        for killer in killers:
            with pytest.MonkeyPatch.context() as patch:
                plant(patch)
                killer.ihook.pytest_runtest_protocol(item=killer, nextitem=None)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._tally.pytest_runtest_logreport(report)

    def pytest_exception_interact(self, call: pytest.CallInfo[Any]) -> None:
        self._tally.pytest_exception_interact(call)


def run_scenarios() -> Tally:
    """All directed scenarios."""
    tally = _run(SCENARIOS)
    print(f"{tally.passed} scenarios passed, {tally.failed} failed", flush=True)
    return tally


def _kill(bug: Mutant, tally: Tally) -> Kill:
    error = tally.error
    # pytest.raises fails with these words. A timeout has the same type, but does not count.
    did_not_raise = isinstance(error, pytest.fail.Exception) and str(error).startswith("DID NOT RAISE")
    how = " ".join(f"{type(error).__name__}: {error}".split())
    return Kill(
        bug, isinstance(error, AssertionError) or did_not_raise, how if error else f"it survives {tally.passed} tests"
    )


def plant_all(planted: Sequence[Mutant], names: Sequence[str] = ()) -> list[Kill]:
    """Plants all bugs, or those with these names. Prints and returns what became of each."""
    unknown = set(names) - {bug.name for bug in planted}
    assert not unknown, f"there is no planted bug called {', '.join(sorted(unknown))}"
    bugs = [bug for bug in planted if not names or bug.name in names]
    missing = missing_killers(bugs)
    assert not missing, f"these tests are missing, renamed perhaps: {', '.join(missing)}"
    planting = _Planting(bugs)
    # This hides only what the tests print.
    _run(sorted({bug.killer for bug in bugs}), planting, options=("--capture=sys",))
    assert not planting.clean.failed, f"without any bug: {planting.clean.error}"
    assert len(planting.kills) == len(bugs), "pytest broke off"
    killed = sum(kill.is_killed for kill in planting.kills)
    print(f"{killed} of {len(planting.kills)} planted bugs are killed", flush=True)
    return planting.kills


def missing_killers(planted: Sequence[Mutant]) -> list[str]:
    """Returns the killers that do not exist."""
    killers = {bug.killer for bug in planted}
    files = sorted(file for file in {killer.partition("::")[0] for killer in killers} if (_ROOT / file).exists())
    return sorted(killers - (_run(files, options=("--collect-only",)).collected if files else set()))


def _run(what: Sequence[str], *plugins: object, options: Sequence[str] = ()) -> Tally:
    tally = Tally()
    paths = [str(_ROOT / path) for path in what]
    arguments = [
        "-q",
        "-p",
        "no:cacheprovider",
        f"--timeout={_TIMEOUT_S}",
        "--rootdir",
        str(_ROOT),
        "-c",
        str(_ROOT / "pyproject.toml"),
    ]
    with contextlib.redirect_stdout(io.StringIO()):
        pytest.main([*arguments, *options, *paths], plugins=[tally, *plugins])
    return tally
