"""Sample data for the lab's page: a bookstore whose queue leader is partitioned and replaced."""

import time
from typing import Any, Final

from tests.support.lab.fake_lab import CLUSTERS
from utils.observe.recording import Event, Happened, MessageReceived, MessageSent, StateChanged

NOW_MS: Final = time.time_ns() // 1_000_000
ORDER_ID: Final = "4f1d2c3b-4a59-4877-8695-a4b3c2d1e0f1"
SHOP_ORDER_ID: Final = "77aa0c1e-4a59-4877-8695-a4b3c2d1e0f1"
OLD, NEW, VOTER = CLUSTERS["order_queue"]
TERMS: Final = ((1, 4), (1_201, 5))


def state(at_ms: float, node: str, role: str, term: int = 4, **more: Any) -> StateChanged:
    fields: dict[str, Any] = {"last_index": 1_200, "commit_index": 1_200, "terms": TERMS[:1]}
    if role != "leader":
        fields |= {"timeout_ms": 400, "timer_ms": 400}
    return StateChanged(role, term, node=node, at_ms=NOW_MS + at_ms, **fields | more)


def happened(at_ms: float, node: str, what: str, **fields: Any) -> Happened:
    return Happened(what, fields, node=node, at_ms=NOW_MS + at_ms)


def message(at_ms: float, sender: str, recipient: str, name: str, **fields: Any) -> tuple[MessageSent, MessageReceived]:
    return (
        MessageSent(name, fields, recipient, node=sender, at_ms=NOW_MS + at_ms),
        MessageReceived(name, fields, sender, node=recipient, at_ms=NOW_MS + at_ms + 1.5),
    )


def beginning() -> list[Event]:
    """The first node of each cluster leads."""
    return [
        state(0, name, "follower" if place else "leader")
        for names in CLUSTERS.values()
        for place, name in enumerate(names)
    ]


def election() -> list[Event]:
    """The queue's leader is partitioned, and appends three entries. Its successor commits sixty."""
    ballot = {"term": 5, "last_log_index": 1_200, "last_log_term": 4}
    grown: dict[str, Any] = {"last_index": 1_260, "commit_index": 1_260, "terms": TERMS}
    return [
        happened(100, OLD, "fault began", fault="cut"),
        state(110, OLD, "leader", last_index=1_203, match_index={OLD: 1_200, NEW: 1_200, VOTER: 1_200}),
        message(110, OLD, NEW, "AppendEntries", term=4, entries=[[1_201, 4], [1_202, 4], [1_203, 4]])[0],
        *message(200, "db-node1", "db-node2", "AppendEntries", term=4, entries=[]),
        state(201.5, "db-node2", "follower"),
        *message(202, "db-node2", "db-node1", "AppendEntriesResponse", term=4, success=True, match_index=1_200),
        happened(300, "db-node3", "fault began", fault="down"),
        happened(300, "order_executor_3", "fault began", fault="pause"),
        state(400, NEW, "candidate", 5, voted_for=NEW),
        message(401, NEW, OLD, "RequestVote", **ballot)[0],
        *message(401, NEW, VOTER, "RequestVote", **ballot),
        state(403, VOTER, "follower", 5, voted_for=NEW),
        *message(404, VOTER, NEW, "RequestVoteResponse", term=5, granted=True),
        state(406, NEW, "leader", 5, voted_for=NEW),
        happened(2_000, NEW, "accepted", order_id=SHOP_ORDER_ID, order_number="000-037", books=2),
        *message(2_010, "order_executor_1", "payment-service", "Prepare", order_id=SHOP_ORDER_ID, epoch=4, attempt=1),
        state(3_200, VOTER, "follower", 5, voted_for=NEW, **grown),
        state(3_201, NEW, "leader", 5, match_index={OLD: 1_200, NEW: 1_260, VOTER: 1_260}, **grown),
    ]


def repair() -> list[Event]:
    """The partition ends. The old leader gets the RequestVote at last, and replaces its entries."""
    grown: dict[str, Any] = {"last_index": 1_260, "commit_index": 1_260, "terms": TERMS}
    return [
        happened(4_000, OLD, "fault ended", fault="cut"),
        message(4_001, NEW, OLD, "RequestVote", term=5, last_log_index=1_200, last_log_term=4)[1],
        *message(4_003, OLD, NEW, "RequestVoteResponse", term=5, granted=True),
        happened(4_010, OLD, "log truncated", first_index=1_201, last_index=1_203),
        state(4_010, OLD, "follower", 5, voted_for=NEW, **grown),
        happened(4_020, NEW, "completed", order_id=SHOP_ORDER_ID, order_number="000-037", approved=True),
    ]


def split_vote() -> list[Event]:
    """The database's leader dies. Its followers split the vote of term 5, and db-node2 wins term 6."""
    dead, winner, rival = CLUSTERS["db_node"]
    return [
        happened(4_900, rival, "fault ended", fault="down"),
        state(5_000, winner, "follower"),
        state(5_000, rival, "follower", voted_for=dead, is_vote_restored=True),
        happened(5_016, dead, "fault began", fault="down"),
        message(5_020, winner, dead, "Probe", timer_before_ms=375, timer_ms=100)[0],
        *(state(5_120, node, "candidate", 5, voted_for=node) for node in (winner, rival)),
        state(5_520, winner, "pre-candidate", 5, voted_for=winner),
        *message(5_520, winner, rival, "PreVote", term=6),
        state(5_525, winner, "candidate", 6, voted_for=winner),
        *message(5_526, winner, rival, "RequestVote", term=6),
        state(5_528, rival, "follower", 6, voted_for=winner),
        *message(5_529, rival, winner, "RequestVoteResponse", term=6, granted=True),
        state(5_531, winner, "leader", 6, voted_for=winner),
        happened(5_900, dead, "fault ended", fault="down"),
        state(6_000, dead, "follower"),
        state(6_050, dead, "follower", 6),
    ]


def bully_election() -> list[Event]:
    """The executors use Bully. The highest one dies, and the next one takes over."""
    low, middle, high = CLUSTERS["order_executor"]

    def bully(at_ms: float, node: str, role: str, epoch: int, leader: str = "") -> StateChanged:
        return StateChanged(role, epoch, leader, engine="bully", node=node, at_ms=NOW_MS + at_ms)

    return [
        happened(4_000, high, "fault began", fault="down"),
        bully(4_000, middle, "follower", 4, high),
        bully(4_300, low, "candidate", 4),
        *message(4_300, low, middle, "Election", epoch=4),
        bully(4_302, middle, "candidate", 4),
        *message(4_302, middle, low, "Answer", epoch=4),
        bully(4_304, low, "waiting", 4),
        bully(4_450, middle, "leader", 4, middle),
        *message(4_450, middle, low, "Coordinator", epoch=4),
        bully(4_452, low, "follower", 4, middle),
        happened(4_460, middle, "epoch raised", epoch=5),
        bully(4_460, middle, "leader", 5, middle),
        *message(4_800, middle, low, "Coordinator", epoch=5),
    ]


def purchase(key: int, state: str, reason: str = "") -> dict[str, Any]:
    return {
        "key": key, "title": "Lab Edition", "copies": key % 3 + 1, "began_ms": NOW_MS, "state": state, "reason": reason,
        "order_id": f"{key}{ORDER_ID[1:]}",
        "ended_ms": NOW_MS + 90 if state in {"approved", "rejected"} else 0,
    }  # fmt: skip


def scene() -> dict[str, Any]:
    names = [name for nodes in CLUSTERS.values() for name in nodes]
    processes = [
        {"name": name, "port": 1, "pid": None if name == "db-node3" else 4711, "healthy": True, "restarts": 2}
        for name in (*names, "payment-service", "suggestions", "fraud_detection")
    ]
    parts: dict[str, Any] = {
        "clusters": CLUSTERS,
        "processes": processes,
        "faults": [
            {"kind": "cut", "process": "order_queue_1", "effect": "no packets", "ends_at_ms": NOW_MS + 60_000}
        ],
        "customers": {
            "approved": 1204, "rejected": 17, "waiting": 2, "longestGapMs": 431, "isStreaming": True,
            "latest": [
                purchase(5, "asking"), purchase(4, "waiting"), purchase(3, "approved"),
                purchase(2, "rejected", "The payment was declined."), purchase(1, "lost"),
            ],
        },
        "queue": {"pending": 2, "ended": 1221, "orders": [
            {"id": "a", "books": 3, "orderNumber": "000-084", "claimed": True},
            {"id": "b", "books": 1, "orderNumber": "000-079", "claimed": False},
        ]},
        "promise lost": {"figures": "1,223 accepted = 1,221 completed + 2 waiting", "broken": "", "unknown": ""},
        "promise stock": {"figures": "", "broken": "", "unknown": "the database is unavailable"},
        "promise charges": {"figures": "1,204 approved", "broken": ORDER_ID, "unknown": ""},
    }  # fmt: skip
    return parts


def trace() -> dict[str, Any]:
    steps = [
        ("orchestrator", "received", {}),
        ("transaction_verification", "A", {"orchestrator": 1}),
        ("transaction_verification", "B", {}),
        ("fraud_detection", "D", {"orchestrator": 1, "transaction_verification": 2}),
        ("transaction_verification", "C", {"fraud_detection": 1}),
        ("fraud_detection", "E", {"transaction_verification": 3}),
        ("suggestions", "F", {"orchestrator": 1, "transaction_verification": 3, "fraud_detection": 2}),
        ("order_queue", "enqueued", {"suggestions": 1, "transaction_verification": 3, "fraud_detection": 2}),
    ]  # fmt: skip
    events: list[dict[str, Any]] = []
    clocks: dict[str, dict[str, int]] = {}
    for host, event, received in steps:
        own = clocks.get(host, {})
        clock = {name: max(own.get(name, 0), received.get(name, 0)) for name in own | received}
        clock[host] = own.get(host, 0) + 1
        clocks[host] = clock
        events.append({"host": host, "event": event, "clock": clock})
    return {
        "orderId": ORDER_ID,
        "status": "Order Approved",
        "confirmationCode": "PAY-7K2Q9XMD",
        "reasons": [],
        "pending": [],
        "missing": [],
        "unrecorded": [],
        "queue": {"ended": True},
        "attempts": [
            {"epoch": 4, "number": 1, "state": "given up", "votes": {"database": "commit"}},
            {"epoch": 5, "number": 1, "state": "committed", "votes": {"database": "commit", "payment": "commit"}},
        ],
        "events": events,
    }
