"""The steps that the executors' leader keeps retrying. `status` and the Today page show them."""

import asyncio
from collections import defaultdict
from typing import Final, NamedTuple

from utils.rpc.errors import ServiceError

# A step that has failed for a shorter time probably waits for a failover.
REPORTED_AFTER_S: Final = 3.0


class _Failure(NamedTuple):
    since: float
    order_id: str
    code: str
    message: str


class FailingSteps:
    def __init__(self) -> None:
        self._by_order: dict[str, dict[str, _Failure]] = {}
        # The warning about the payment provider's events, which belong to no single order, or "".
        self.unread_events = ""

    def __contains__(self, order_id: str) -> bool:
        return order_id in self._by_order

    def failed(self, order_id: str, step: str, error: ServiceError) -> None:
        """Keeps the first message of each kind of error, so that the report does not change with every retry."""
        steps = self._by_order.setdefault(order_id, {})
        earlier = steps.get(step)
        if earlier is None or earlier.code != error.code:
            since = earlier.since if earlier else asyncio.get_running_loop().time()
            steps[step] = _Failure(since=since, order_id=order_id, code=error.code, message=error.message)

    def succeeded(self, order_id: str, step: str) -> None:
        if steps := self._by_order.get(order_id):
            steps.pop(step, None)
            if not steps:
                self.forget(order_id)

    def forget(self, order_id: str) -> None:
        self._by_order.pop(order_id, None)

    def clear(self) -> None:
        self._by_order.clear()

    def report(self) -> list[str]:
        """Returns one sentence for each step, with the order that has waited longest, and `unread_events`."""
        latest = asyncio.get_running_loop().time() - REPORTED_AFTER_S
        by_step: dict[str, list[_Failure]] = defaultdict(list)
        for steps in self._by_order.values():
            for step, failure in steps.items():
                if failure.since <= latest:
                    by_step[step].append(failure)
        sentences = [_sentence(step, failures) for step, failures in by_step.items()]
        return [*sentences, self.unread_events] if self.unread_events else sentences


def _sentence(step: str, failures: list[_Failure]) -> str:
    first = min(failures)
    waiting = f"Order {first.order_id} and others wait" if len(failures) > 1 else f"Order {first.order_id} waits"
    return f'{waiting}, because the step "{step}" keeps failing: {first.message}. It is retried until it succeeds.'
