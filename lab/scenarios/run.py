"""One run of an experiment: it injects faults, waits for recorded events, and tells only what those events show."""

import asyncio
import bisect
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from lab.customers import CUSTOMERS, Customers, Purchase
from lab.faults.fault import DURATION_S_MAX, Fault, FaultKind
from lab.faults.injector import Faults
from lab.scenarios.events import Condition, Event, either, happened, state
from lab.timeline import Timeline, TimelineStep

# A restart on a busy machine is the slowest thing that a run waits for.
WAIT_S_MAX: Final = 50.0
_FAULT_IS_OVER: Final = either(happened("fault ended"), happened("fault failed"))


class NotObserved(Exception):
    """The run did not go as the experiment expects. The message says what it expected."""


class Disturbed(NotObserved):
    """The run took another course, for example because of an election on a busy machine. A new run may succeed."""


@dataclass
class Run:
    """One run of an experiment, through which its scenario injects faults, waits for events and narrates them.

    Calls `on_change` when `steps` or `order_id` changes. A `what` argument completes the sentence "Expected …".
    """

    timeline: Timeline
    faults: Faults
    customers: Customers
    clusters: Mapping[str, Collection[str]]
    on_change: Callable[["Run"], None]

    def __post_init__(self) -> None:
        self.steps: list[TimelineStep] = []
        # The order whose event history illustrates the experiment.
        self.order_id = ""
        self.began_after = self.timeline.number
        # For each process whose fault must last: the number of the last event before the fault.
        self._faulty: dict[str, int] = {}

    def tell(self, text: str, first: Event, *others: Event) -> None:
        """Adds a step once. Steps are in the order of their last events, so the recording only moves forward."""
        step = TimelineStep(text, tuple(sorted({event["number"] for event in (first, *others)})))
        if step not in self.steps:
            bisect.insort(self.steps, step, key=lambda each: each.events[-1])
            self.on_change(self)

    async def expect(self, what: str, condition: Condition, *, after: Event | None = None) -> Event:
        """Waits for the first matching event of this run, or the first one past `after`. Raises NotObserved."""

        def ends_a_fault(event: Event) -> bool:
            return _FAULT_IS_OVER(event) and event["number"] > self._faulty.get(event["node"], event["number"])

        try:
            async with asyncio.timeout(WAIT_S_MAX):
                event = await self.timeline.first(either(condition, ends_a_fault), after=self._number(after))
        except TimeoutError:
            raise NotObserved(f"Expected {what}, but it did not happen within {WAIT_S_MAX:.0f} s.") from None
        if not condition(event):
            why = event["fields"].get("why")
            explanation = f": {why}" if why else ""
            raise Disturbed(f"Expected {what}, but the fault of {event['node']} ended first{explanation}.")
        return event

    def seen(self, condition: Condition, *, after: Event | None = None, before: Event | None = None) -> list[Event]:
        """Returns the matching events that this run has recorded so far."""
        low = self._number(after)
        high = before["number"] if before else self.timeline.number + 1
        # An empty result must mean that nothing happened, and not that the timeline has dropped the events.
        self.require("the recording to hold the whole run", self.timeline.events[0]["number"] <= low + 1)
        return [event for event in self.timeline.events if low < event["number"] < high and condition(event)]

    def last(
        self, what: str, condition: Condition, *, after: Event | None = None, before: Event | None = None
    ) -> Event:
        """Returns the last of the events that `seen` returns. Raises Disturbed if there is none."""
        events = self.seen(condition, after=after, before=before)
        self.require(what, events)
        return events[-1]

    def require(self, what: str, is_so: object) -> None:
        if not is_so:
            raise Disturbed(f"Expected {what}, but the recording shows otherwise.")

    async def engine(self, cluster: str) -> str:
        """Returns "raft", "etcd" or "bully"."""
        is_node = state(self.clusters[cluster])
        known = next(filter(is_node, self.timeline.states.values()), None)
        return str((known or await self.expect(f"a node of {cluster} to run", is_node)).get("engine", "raft"))

    async def leader(self, cluster: str) -> Event:
        """Returns the state of the cluster's leader. If two nodes claim to lead, the one with the higher term does."""
        leads = state(self.clusters[cluster], role="leader")
        if leaders := [event for event in self.timeline.states.values() if leads(event)]:
            return max(leaders, key=lambda event: event["term"])
        return await self.expect(f"a leader of {cluster}", leads, after={"number": self.timeline.number})

    async def inject(self, kind: FaultKind, process: str, duration_s: float = DURATION_S_MAX) -> Event:
        """Returns when the fault has taken effect. It must last until `heal` or `let_expire` is called."""
        began = await self._begin(Fault(kind, process, duration_s), f"the fault of {process} to begin", "fault began")
        if kind is FaultKind.DOWN:
            await self.until_exit(began)
        return began

    async def until_exit(self, fault: Event) -> Event:
        """The supervisor may notice an exit later than the peers do, so a step shows the fault's event instead."""
        return await self.expect(f"{fault['node']} to exit", happened("exited", fault["node"]), after=fault)

    async def arm(self, kind: FaultKind, process: str, point: str) -> Event:
        """Returns when the process has been restarted with the crash point, and leads its cluster if it has one."""
        fault = Fault(kind, process, DURATION_S_MAX, point=point)
        return await self._begin(fault, f"{process} to restart with a crash point", "fault armed")

    async def heal(self, process: str) -> Event:
        self.faults.heal(process)
        return await self.let_expire(process)

    async def heal_all(self) -> None:
        for process in list(self._faulty):
            await self.heal(process)

    async def let_expire(self, process: str) -> Event:
        after = {"number": self._faulty.pop(process)}
        return await self.expect(f"the fault of {process} to end", happened("fault ended", process), after=after)

    async def accepted(self, purchase: Purchase) -> Event:
        """Returns the response that told the customer the order's id."""
        accepts = happened("response", CUSTOMERS, purchase=purchase.key, status=200)
        return await self.expect("the shop to accept the order", either(accepts, _outcome(purchase)))

    async def outcome(self, purchase: Purchase) -> Event:
        return await self.expect("the order to complete", _outcome(purchase))

    def name(self, order_id: str) -> str:
        return self.timeline.orders.name(order_id)

    async def order_until_fault(self, process: str) -> tuple[Purchase, Event]:
        """Places an order, and returns it with the event at which it has triggered the armed fault."""
        purchase = await self.customers.order()
        await self.accepted(purchase)
        self.order_id = purchase.order_id
        what = f"the order to reach the crash point of {process}"
        begins = happened("fault began", process)
        event = await self.expect(what, either(begins, _outcome(purchase)))
        self.require(what, begins(event))
        return purchase, event

    async def _begin(self, fault: Fault, what: str, event: str) -> Event:
        after = self._faulty[fault.process] = self.timeline.number
        self.faults.begin(fault)
        return await self.expect(what, happened(event, fault.process), after={"number": after})

    def _number(self, after: Event | None) -> int:
        return self.began_after if after is None else int(after["number"])


def listed(names: Iterable[str]) -> str:
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last


def short(order_id: str) -> str:
    """Returns the start of an order's id, by which the page calls an order that has no number yet."""
    return order_id[:8]


def _outcome(purchase: Purchase) -> Condition:
    return happened("outcome", CUSTOMERS, purchase=purchase.key)
