"""Fixed orders for the space-time diagram: what the services store, and what the lab records."""

from typing import Any, Final

import msgspec

from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.api.history_responses import trace_response
from orchestrator.model.history import CollectedHistory
from order_executor.order_clock import COUNTS_PER_EPOCH
from utils.clocks.history import DATABASE, ORCHESTRATOR, ORDER_EXECUTOR, ORDER_QUEUE, PAYMENT, HistoryEvent
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import Reason
from utils.domain.order_result import OrderState
from utils.verification.events import CAUSAL_ORDER, OWNER, Event

ORDER_ID: Final = "4f1d2c3b-4a59-4877-8695-a4b3c2d1e0f1"
NODES: Final = {DATABASE: "db-node1", PAYMENT: "payment-service"}
OLD_LEADER: Final = "order_executor_1"
NEW_LEADER: Final = "order_executor_2"

Json = dict[str, Any]


class Scene:
    """Plays an order step by step. Each step stores and records what the real services do."""

    def __init__(self) -> None:
        self.recorded: list[Json] = []
        self.reason = ""
        self._stored: list[HistoryEvent] = []
        self._clocks: dict[str, VectorClock] = {}
        self._now_ms = 0
        self._leader, self._term, self._attempt_term = OLD_LEADER, 4, 4

    @property
    def trace(self) -> Json:
        state, reasons = OrderState.PENDING, (Reason("invalid", self.reason),) if self.reason else ()
        if self._stored[-1].name in {"completed", "rejection recorded"}:
            state = OrderState.REJECTED if reasons else OrderState.APPROVED
        history = CollectedHistory(ShopRecord(ORDER_ID, state, 41, b"", reasons=reasons), tuple(self._stored))
        body: Json = msgspec.to_builtins(trace_response(history))
        return body

    def wait(self, duration_ms: int) -> None:
        self._now_ms += duration_ms

    def happen(self, node: str, what: str, **fields: object) -> None:
        self._record("happened", node, what=what, fields=fields)

    def verify(self, steps: str) -> None:
        if not self._stored:
            self._tick(ORCHESTRATOR, "received")
            self.happen(ORCHESTRATOR, "received")
        for step in (step for step in CAUSAL_ORDER if step in steps):
            self.verify_after(step, self._stored[-1].host)

    def verify_after(self, step: Event, *heard: str) -> None:
        """Plays one step that merges only the clocks of the hosts in `heard`."""
        self._tick(OWNER[step], step.value, *heard)
        self.happen(OWNER[step], "verified", event=step.value)

    def abandon_verification(self) -> None:
        self._stored.clear()
        self._clocks.clear()

    def enqueue(self) -> None:
        self._tick(ORDER_QUEUE, "enqueued", "suggestions")
        self.happen("order_queue_1", "accepted")

    def reject(self, reason: str) -> None:
        self.reason = reason
        self._tick(ORDER_QUEUE, "rejection recorded", self._stored[-1].host)

    def prepare(self, *, is_stored: bool = True) -> None:
        """The event of a leader that dies before it decides is not stored."""
        self._attempt_term = self._term
        self._clocks[ORDER_EXECUTOR] = VectorClock({ORDER_EXECUTOR: self._term * COUNTS_PER_EPOCH})
        clock = self._tick(ORDER_EXECUTOR, "prepare", ORDER_QUEUE, in_attempt=True)
        if not is_stored:
            self._stored.pop()
        for participant, node in NODES.items():
            self._send("Prepare", participant, self._leader, node, clock=clock.entries)
        for participant, node in NODES.items():
            self._tick(participant, "prepared", ORDER_EXECUTOR, in_attempt=True)
            self._send("Vote", participant, node, self._leader, vote="commit")

    def decide(self) -> None:
        self._tick(ORDER_EXECUTOR, "commit decided", *NODES, in_attempt=True)
        self.happen(self._leader, "decided", epoch=self._term, attempt=1, commit=True)

    def deliver(self, participant: str, *, arrives: bool = True, is_acknowledged: bool = True) -> None:
        node = NODES[participant]
        self._send("Decide", participant, self._leader, node if arrives else "", commit=True)
        if arrives:
            if not any((event.host, event.name) == (participant, "committed") for event in self._stored):
                self._tick(participant, "committed", ORDER_EXECUTOR, in_attempt=True)
            self._send("Acknowledgement", participant, node, self._leader if is_acknowledged else "", done=True)

    def redeliver(self, participant: str) -> None:
        """The channel repeats a broken call by itself, so the request arrives again without a new sent event."""
        sent = next(
            event for event in reversed(self.recorded) if event.get("message") == "Decide" and "sent" not in event
        )
        self._record("received", NODES[participant], message="Decide", fields=sent["fields"], sent=sent["number"])
        self._send("Acknowledgement", participant, NODES[participant], self._leader, done=True)

    def complete(self) -> None:
        self._tick(ORDER_QUEUE, "completed", *NODES)
        self.happen("order_queue_1", "completed", approved=True)

    def crash(self, node: str, point: str) -> None:
        self.happen(node, "fault began", fault="die-at", point=point)
        self.happen(node, "exited")

    def elect(self) -> None:
        self._leader, self._term = NEW_LEADER, 5
        self.wait(700)
        self._record("state", NEW_LEADER, role="leader", term=5)

    def _tick(self, host: str, name: str, *heard: str, in_attempt: bool = False) -> VectorClock:
        clock = self._clocks.get(host, VectorClock())
        for other in heard:
            clock = clock.merge(self._clocks[other])
        self._clocks[host] = clock = clock.tick(host)
        self._stored.append(HistoryEvent(host, name, clock, *((self._attempt_term, 1) if in_attempt else (0, 0))))
        return clock

    def _send(self, message: str, participant: str, sender: str, receiver: str, **more: object) -> None:
        """Without a receiver, the message is lost."""
        fields = {"participant": participant, "epoch": self._attempt_term, "attempt": 1, **more}
        self._record("sent", sender, message=message, fields=fields)
        if receiver:
            self._record("received", receiver, message=message, fields=fields, sent=len(self.recorded))

    def _record(self, kind: str, node: str, **more: object) -> None:
        self._now_ms += 1
        self.recorded.append(
            {"number": len(self.recorded) + 1, "kind": kind, "node": node, "at_ms": self._now_ms, **more}
        )


def enqueued() -> Scene:
    scene = Scene()
    scene.verify("".join(CAUSAL_ORDER))
    scene.enqueue()
    return scene


def finish(scene: Scene) -> Scene:
    scene.prepare()
    scene.decide()
    for participant in NODES:
        scene.deliver(participant)
    scene.complete()
    return scene


def leader_dies_before_deciding() -> Scene:
    scene = enqueued()
    scene.prepare(is_stored=False)
    scene.crash(OLD_LEADER, "log-record-before-executor")
    scene.elect()
    return finish(scene)


def leader_dies_after_deciding() -> Scene:
    scene = enqueued()
    scene.prepare()
    scene.decide()
    scene.crash(OLD_LEADER, "log-record-after-executor")
    scene.elect()
    scene.happen(NEW_LEADER, "decision found", epoch=4, attempt=1, commit=True)
    for participant in NODES:
        scene.deliver(participant)
    scene.complete()
    return scene


def payment_dies_after_charging(*, retries: int) -> Scene:
    """Without `retries`, payment recovers before the executor's first call times out."""
    scene = enqueued()
    scene.prepare()
    scene.decide()
    scene.deliver(DATABASE)
    scene.deliver(PAYMENT, is_acknowledged=False)
    scene.crash(NODES[PAYMENT], "payment-decide-after-service")
    for _ in range(retries):
        scene.deliver(PAYMENT, arrives=False)
    scene.happen(NODES[PAYMENT], "fault ended", fault="die-at")
    scene.happen(NODES[PAYMENT], "started")
    if retries:
        scene.deliver(PAYMENT)
    else:
        scene.redeliver(PAYMENT)
    scene.complete()
    return scene


def fraud_detection_is_paused() -> Scene:
    scene = Scene()
    scene.happen("fraud_detection", "fault began", fault="pause")
    scene.verify("AB")
    scene.wait(2_300)
    scene.abandon_verification()
    scene.verify("AB")
    scene.wait(600)
    scene.happen("fraud_detection", "fault ended", fault="pause")
    scene.verify("DCEF")
    scene.enqueue()
    return finish(scene)


def two_checks_are_concurrent() -> Scene:
    """C and D both follow B, and C is slow."""
    scene = Scene()
    scene.verify("ABD")
    scene.wait(600)
    scene.verify_after(Event.C)
    scene.verify("EF")
    scene.enqueue()
    return finish(scene)
