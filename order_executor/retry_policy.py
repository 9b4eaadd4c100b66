"""The executors' timeouts and retry policy.

The executors do not rely on these timeouts to detect a failed node. A refused connection, a redirect or a missed
heartbeat reveals the failure sooner, and the call then fails over to another node before its deadline.
"""

from collections.abc import Awaitable, Callable
from typing import TypeVar

from order_executor.failing_steps import FailingSteps
from utils.observe import startup
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.errors import PEER_ERRORS, ServiceError
from utils.runtime.delays import grown_s
from utils.runtime.retries import Backoff, is_worth_logging, retry

log = get_logger()

OPERATION_TIMEOUT_S = 5.0
# How long a long poll waits at the queue when there is no work.
POLL_WAIT_S = 1.0
# How long a leader waits for its orders in flight before a handover. A healthy order takes less time. The wait delays
# both new orders and shutdown.
DRAIN_TIMEOUT_S = 2.0
# How often a leader elected by Bully checks that it still holds the epoch.
EPOCH_CHECK_S = 0.5
# The maximum backoff between retries is short, because an order must complete within 3 s of a recovery.
BACKOFF = Backoff(longest_s=1.0)

_Response = TypeVar("_Response")


def step_timeout_s() -> float:
    """Returns the timeout of one try of a step. Call it again for each try."""
    return grown_s(OPERATION_TIMEOUT_S)


async def until_answered(
    step: str, call: Callable[[], Awaitable[_Response]], *, order_id: str = "", failing: FailingSteps | None = None
) -> _Response:
    """Retries `call` with backoff until it succeeds. If `order_id` is given, a non-transient error raises an alarm."""
    tries_at_startup = lasting_failures = 0

    def report(error: ServiceError, tries: int) -> None:
        nonlocal tries_at_startup, lasting_failures
        if failing is not None:
            failing.failed(order_id, step, error)
        fields = {"step": step, "order_id": order_id, "tries": tries, "error": str(error)}
        if order_id and not isinstance(error, PEER_ERRORS):
            count("executor.alarms")
            lasting_failures += 1
            if is_worth_logging(lasting_failures):
                log.error("alarm: a step failed with a non-transient error", **fields)
        elif not order_id and startup.is_waiting(step, error):
            tries_at_startup = tries
        elif is_worth_logging(tries - tries_at_startup):
            log.warning("a step failed", **fields)

    response = await retry(call, on=ServiceError, backoff=BACKOFF, on_failure=report)
    startup.succeeded(step)
    if failing is not None:
        failing.succeeded(order_id, step)
    return response
