"""The one backoff formula, the one loop that retries, and the one loop that repeats.

Only `ClusterChannel` retries an RPC until its timeout. `ReplicaChannel` tries each replica once, and `Channel` never
retries (docs/develop/architecture.md). Use `retry` for a step that needs more tries than its channel makes, that has no
channel, or that a protocol may never give up. Use `repeat` for background work, and `keep_running` around a permanent
task whose failure should not stop its service.
"""

import asyncio
import itertools
import math
import random
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final, NoReturn, ParamSpec, TypeVar

from utils.observe import bugs, metrics, startup
from utils.observe.logging import get_logger
from utils.runtime.delays import process_delay

log = get_logger()

_P = ParamSpec("_P")
_T = TypeVar("_T")
_Error = TypeVar("_Error", bound=Exception)
_DOUBLINGS_MAX: Final = 20


@dataclass(frozen=True, kw_only=True)
class Backoff:
    """A delay that doubles with each failure. `jitter` is the largest share by which chance shortens it."""

    first_s: float = 0.02
    longest_s: float = 0.32
    jitter: float = 0.5

    def delay_s(self, failures: int) -> float:
        """Returns the delay after this many consecutive failures (1, 2, ...)."""
        doubled_s = self.first_s * 2.0 ** min(failures - 1, _DOUBLINGS_MAX)
        return min(doubled_s, self.longest_s) * (1 - self.jitter * random.random())


QUICK: Final = Backoff()
_RESTART: Final = Backoff(first_s=0.5, longest_s=10.0)


async def retry(
    step: Callable[[], Awaitable[_T]],
    *,
    on: type[_Error] | tuple[type[_Error], ...],
    backoff: Backoff = QUICK,
    within_s: float = math.inf,
    on_failure: Callable[[_Error, int], object] | None = None,
) -> _T:
    """Returns the result of the first try that does not raise one of `on`.

    No try begins after `within_s`: the last error is raised instead. `on_failure` gets each error, and their count.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + within_s
    for failures in itertools.count(1):
        try:
            return await step()
        except on as error:
            _raise_if_cancelled()
            if on_failure is not None:
                on_failure(error, failures)
            delay_s = backoff.delay_s(failures)
            remaining_s = deadline - loop.time()
            await asyncio.sleep(min(delay_s, remaining_s))
            if delay_s >= remaining_s:
                raise
            metrics.record("bookstore.retries")
    raise AssertionError("the count never ends")


async def repeat(
    work: str,
    step: Callable[[], Awaitable[float | None]],
    *,
    every_s: float,
    survives: type[Exception] | tuple[type[Exception], ...] = (),
    backoff: Backoff | None = None,
) -> NoReturn:
    """Runs `step` now and after each pause, until it is cancelled. `work` names it in the log.

    The pause is `every_s`, unless the step returns another. An error in `survives` is logged, and its pause follows
    `backoff` if there is one. Any other error is raised, so that the task's owner learns of it.
    """
    failures = failures_at_startup = 0
    while True:
        try:
            pause_s = await step()
        except survives as error:
            failures += 1
            if startup.is_waiting(work, error):
                failures_at_startup = failures
            elif is_worth_logging(failures - failures_at_startup):
                log.warning("background work failed", work=work, failures=failures, error=str(error) or repr(error))
            pause_s = backoff.delay_s(failures) if backoff else None
        else:
            startup.succeeded(work)
            if failures > failures_at_startup:
                log.info("background work recovered", work=work, failures=failures)
            failures = failures_at_startup = 0
        _raise_if_cancelled()
        await _pause(every_s if pause_s is None else pause_s)


async def keep_running(task: Callable[_P, Awaitable[object]], *arguments: _P.args, **options: _P.kwargs) -> None:
    """Runs `task` until it returns, and restarts it after any exception, which becomes a problem of the process."""
    failures: Counter[type[Exception]] = Counter()

    def report(error: Exception, _total: int) -> None:
        bugs.record(error)
        failures[type(error)] += 1
        if is_worth_logging(failures[type(error)]):
            log.error("a task failed", exc_info=error, will_restart=True, failures=failures[type(error)])

    await retry(lambda: task(*arguments, **options), on=Exception, backoff=_RESTART, on_failure=report)


def is_worth_logging(failures: int) -> bool:
    """Selects the failures 1, 2, 4, 8, ..., because a service may be unavailable for hours."""
    return failures.bit_count() == 1


async def _pause(usual_s: float) -> None:
    """Background work pauses longer while the process is starved, so that it leaves time for orders."""
    delay = process_delay()
    pause_s = delay.slowed_s(usual_s)
    due_at = asyncio.get_running_loop().time() + pause_s
    await asyncio.sleep(pause_s)
    delay.woke(due_at)


def _raise_if_cancelled() -> None:
    """A library may raise its own error in place of a cancellation that coincides with it, as psycopg does."""
    task = asyncio.current_task()
    if task is not None and task.cancelling():
        raise asyncio.CancelledError
