"""The checks after a silent death or an outage notice each function of the shop that stays broken."""

import itertools
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import pytest

from tests.support.chaos import healing, memory
from tests.support.chaos.checker import Violation
from tests.support.chaos.healing import Healing
from tests.support.chaos.history import APPROVED, REJECTED, Exchange, PaymentMethod, Purchase, Recorder, Route
from tests.support.chaos.live.providers import EmailFlows
from tests.support.waiting import eventually

MIB = 2**20


def readiness(detail: str, *, ready: bool = True) -> tuple[int, dict[str, Any]]:
    return 200 if ready else 503, {"components": {"db_node": {"ready": ready, "detail": detail}}}


@dataclass
class ScriptedShop:
    """A healthy shop by default. An order completes during each round of checks."""

    readyz: tuple[int, dict[str, Any]] = readiness("db-node1 leads 3 of 3 nodes in term 2")
    search: tuple[int, dict[str, Any]] = (200, {"books": [{"title": "The Great Gatsby"}]})
    unhealthy: tuple[str, ...] = ()
    source: str = "vectors"
    outcome: str = APPROVED
    has_suggestions: bool = True
    takes_new_orders: bool = True
    # Whether PostgreSQL has such rows. None means that it is unavailable.
    has_records: bool | None = True
    has_vectors: bool | None = True
    recorder: Recorder = field(default_factory=lambda: Recorder({}, clock=itertools.count().__next__))

    def get(self, path: str, _timeout_s: float) -> tuple[int, dict[str, Any]]:
        if path == "/readyz":
            return self.readyz
        return self.search if path.startswith("/books/search") else (200, {"source": self.source})

    def begin(self) -> str:
        key = str(self.recorder.counts()[0])
        self.recorder.began(Purchase(key, {}, PaymentMethod.CARD, 0, 0))
        return key

    def wait_until_healed(self) -> dict[str, float]:
        old = self.begin()

        def complete_an_order(_approvals: list[Exchange]) -> str:
            key = self.begin() if self.takes_new_orders else old
            fields = {"order_id": key, "order_status": self.outcome, "has_suggestions": self.has_suggestions}
            self.recorder.saw(Exchange(key, Route.ORDER, 0, 0, 200, **fields))
            return ""

        checker = Healing(self, self.recorder, str, lambda: self.unhealthy)
        checker._exists = lambda query, *_: self.has_records if "order_records" in query else self.has_vectors
        checker.checks["load"] = complete_an_order
        return checker.wait("a fault", timeout_s=3)


@pytest.fixture(autouse=True)
def _without_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(healing, "POLL_S", 0)


@pytest.mark.parametrize(
    "shop", [ScriptedShop(), ScriptedShop(source="static", has_vectors=False)], ids=["whole", "without a model"]
)
def test_a_working_shop_has_healed(shop: ScriptedShop) -> None:
    assert shop.wait_until_healed().keys() >= {"orders", "records", "/readyz", "search", "recommendations"}


@pytest.mark.parametrize(
    ("shop", "complaint"),
    [
        (ScriptedShop(outcome=REJECTED), "orders: no new order"),
        (ScriptedShop(takes_new_orders=False), "orders: no new order"),
        (ScriptedShop(has_suggestions=False), "suggestions at checkout: "),
        (ScriptedShop(has_records=False), "records: "),
        (ScriptedShop(unhealthy=("orchestrator",)), "/readyz: the supervisor's probes of orchestrator fail"),
        (ScriptedShop(readyz=(0, {})), "/readyz: no response"),
        (ScriptedShop(readyz=readiness("no leader is ready", ready=False)), "/readyz: db_node .no leader"),
        (ScriptedShop(readyz=readiness("db-node1 leads 2 of 3 nodes in term 2")), "/readyz: db_node .* 2 of 3"),
        (ScriptedShop(search=(503, {"error": {"code": "unavailable"}})), "search: 503 unavailable"),
        (ScriptedShop(search=(200, {"books": []})), "search: 200 without results"),
        (ScriptedShop(source="static"), "recommendations: "),
        (ScriptedShop(source="static", has_vectors=None), "recommendations: "),
    ],
)
def test_what_stays_broken_is_named(shop: ScriptedShop, complaint: str) -> None:
    with pytest.raises(TimeoutError, match=f"after a fault: {complaint}"):
        shop.wait_until_healed()


def test_each_recovery_needs_an_email_of_its_own() -> None:
    mail = SimpleNamespace(messages=[])
    check = EmailFlows(mail)
    for _ in range(2):
        mail.messages.append("before the fault")
        assert check([]) == check([]) == "none has arrived"
        mail.messages.append("after the recovery")
        assert check([]) == ""


def test_memory_may_grow_with_the_orders_but_not_without_them() -> None:
    growth = {"order_queue_1": 40 * MIB, "orchestrator": MIB}
    assert not memory.excessive(growth, new_orders=1_000)
    assert [found.subject for found in memory.excessive(growth, new_orders=0)] == ["order_queue_1"]


def test_growth_in_the_second_half_of_an_outage_is_a_violation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory, "OUTAGE_S_MIN", 0)
    samples = [{"leaks": 100 * MIB, "steady": 500 * MIB}, {"leaks": 200 * MIB, "steady": 500 * MIB, "new": 90 * MIB}]
    violations: list[Violation] = []
    with memory.bounded_growth(lambda: samples.pop(0), lambda: 0, 0, violations, print):
        eventually(lambda: len(samples) == 1, "half of the outage is over")
    assert [(found.rule, found.subject) for found in violations] == [(memory.Rule.GROWING, "leaks")]
