"""A test case is one bug in one function, in one story. Its name is STORY/MODULE:FUNCTION/KIND."""

import contextlib
import signal
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple, NoReturn, Self

import pytest

from tests.faults.sweep.bugs import Bug, Function, Kind, Program
from tests.faults.sweep.life import Failure, Life, Observer
from tests.faults.sweep.stories import STORIES
from tests.faults.sweep.trace import Trace
from tests.faults.sweep.world import TolerantWorld
from tests.faults.system.run import run
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.events import Event

PROGRAM: Final = "python -m tests.faults.sweep"
# A bug can make a service spin, and virtual time then hardly advances.
_CPU_S_MAX: Final = 20.0


class Case(NamedTuple):
    story: str
    function: Function
    kind: Kind

    @classmethod
    def parse(cls, name: str) -> Self:
        story, function, kind = name.split("/")
        return cls(story, Function(*function.split(":")), Kind(kind))

    @property
    def name(self) -> str:
        return f"{self.story}/{self.function.module}:{self.function.name}/{self.kind}"


class Result(NamedTuple):
    # Each failure, with its evidence.
    failures: dict[Failure, str]
    events: list[Event]
    cpu_s: float


class _Spinning(KeyboardInterrupt):
    """asyncio passes this exception on, instead of storing it in a task."""


def find_cases(stories: Iterable[str] = STORIES) -> list[Case]:
    """Traces each story without a bug. Raises AssertionError if a story fails even so."""
    cases: dict[tuple[Function, Kind], Case] = {}
    for story in stories:
        # A cached result would hide its function.
        program = Program()
        trace = Trace()
        sys.setprofile(trace.on_event)
        try:
            result = _play(story, trace, program.clear_caches)
            assert sys.getprofile() is not None, "the trace raised an exception"
        finally:
            sys.setprofile(None)
        assert not result.failures, f"the story {story} fails without a bug: {result.failures}"
        for function, kinds in sorted(trace.kinds.items()):
            for kind in sorted(kinds):
                cases.setdefault((function, kind), Case(story, function, kind))
    return list(cases.values())


def load_program() -> Program:
    """For cases that were not found by a trace in this process."""
    _play("sale", Trace(), lambda: None)
    return Program()


def run_case(case: Case, program: Program) -> Result:
    bug = Bug(case.kind)
    with program.planted(case.function, bug):
        try:
            with _limited_cpu():
                result = _play(case.story, bug, program.clear_caches)
        except _Spinning:
            return Result({Failure.OTHERS_BLOCKED: "a process spins"}, [], _CPU_S_MAX)
        finally:
            program.clear_caches()
    if not bug.has_struck:
        result.failures[Failure.NOT_REACHED] = "the function did not run for the order"
    return result


def _play(story: str, observer: Observer, clear_caches: Callable[[], None]) -> Result:
    failures: dict[Failure, str] = {}
    has_ended = False

    async def scenario(shop: SimulatedShop) -> None:
        nonlocal failures, has_ended
        clear_caches()
        with pytest.MonkeyPatch.context() as patch:
            life = Life(shop, TolerantWorld(shop, patch), STORIES[story], clear_caches)
            failures = life.failures
            try:
                await life.play(observer)
            finally:
                observer.subject = None
        has_ended = True

    began_s = time.process_time()
    report = run(scenario, STORIES[story].setup, seed=0)
    # After its end, a run complains only of tasks that failed unnoticed. The checks have judged their effects.
    if not has_ended:
        failures[Failure.RUN_BROKEN] = repr(report.error)
    return Result(failures, report.events, time.process_time() - began_s)


@contextlib.contextmanager
def _limited_cpu() -> Iterator[None]:
    def interrupt(*_: object) -> NoReturn:
        raise _Spinning

    previous = signal.signal(signal.SIGPROF, interrupt)
    signal.setitimer(signal.ITIMER_PROF, _CPU_S_MAX, _CPU_S_MAX)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, previous)
