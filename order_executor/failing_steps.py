"""The steps that the executors' leader keeps retrying. `status` and the Today page show them."""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from typing import Final, NamedTuple

from utils.rpc.errors import Internal, ServiceError

# A step that has failed for a shorter time probably waits for a failover.
REPORTED_AFTER_S: Final = 3.0


class _Failure(NamedTuple):
    since: float
    order_id: str
    step: str
    # Failures with the same cause share a sentence. It is the exception of a bug, or else the step and its error code.
    cause: str
    message: str


class FailingSteps:
    def __init__(self) -> None:
        self._by_order: dict[str, dict[str, _Failure]] = {}
        # A warning from the background work that concerns no single order, or "".
        self.background_warning = ""

    def __contains__(self, order_id: str) -> bool:
        return order_id in self._by_order

    def failed(self, order_id: str, step: str, error: ServiceError) -> None:
        """Keeps the first message of each cause, so that the report does not change with every retry."""
        steps = self._by_order.setdefault(order_id, {})
        earlier = steps.get(step)
        cause = error.message if isinstance(error, Internal) else f"{step}: {error.code}"
        if earlier is None or earlier.cause != cause:
            since = earlier.since if earlier else asyncio.get_running_loop().time()
            steps[step] = _Failure(since=since, order_id=order_id, step=step, cause=cause, message=error.message)

    def succeeded(self, order_id: str, step: str) -> None:
        if steps := self._by_order.get(order_id):
            steps.pop(step, None)
            if not steps:
                self.forget(order_id)

    def forget(self, order_id: str) -> None:
        self._by_order.pop(order_id, None)

    def clear(self) -> None:
        self._by_order.clear()

    def of_order(self, order_id: str) -> list[str]:
        """Returns a sentence about each cause for which a step of this order has failed at its latest try."""
        by_cause = {failure.cause: failure for failure in self._by_order.get(order_id, {}).values()}
        return [f'The step "{failure.step}" fails: {failure.message}.' for failure in by_cause.values()]

    def report(self, remedy: Callable[[str], str] = lambda _: "") -> list[str]:
        """Returns a text for each cause, with the order that has waited longest, and `background_warning`.

        `remedy` returns a sentence that says how the owner can end the wait of the order with this id, or "".
        """
        latest = asyncio.get_running_loop().time() - REPORTED_AFTER_S
        by_cause: dict[str, list[_Failure]] = defaultdict(list)
        for steps in self._by_order.values():
            for failure in steps.values():
                if failure.since <= latest:
                    by_cause[failure.cause].append(failure)
        texts = [_text(failures, remedy) for failures in by_cause.values()]
        return [*texts, self.background_warning] if self.background_warning else texts


def _text(failures: list[_Failure], remedy: Callable[[str], str]) -> str:
    first = min(failures)
    has_others = any(failure.order_id != first.order_id for failure in failures)
    waiting = f"Order {first.order_id} and others wait" if has_others else f"Order {first.order_id} waits"
    cause = f'because the step "{first.step}" keeps failing: {first.message}'
    return f"{waiting}, {cause}. It is retried until it succeeds. {remedy(first.order_id)}".rstrip()
