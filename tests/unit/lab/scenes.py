"""Sample data for the lab's page: a bookstore in the middle of an election."""

import time
from typing import Any, Final

from tests.unit.lab.conftest import CLUSTERS

NOW_MS: Final = time.time_ns() // 1_000_000
ORDER_ID: Final = "4f1d2c3b-4a59-4877-8695-a4b3c2d1e0f1"


def node(role: str, term: int, leader: str, last_index: int, **more: Any) -> dict[str, Any]:
    terms = (term - 1, *[term] * 9)
    return {
        "role": role,
        "term": term,
        "leader": leader,
        "voted_for": leader,
        "commit_index": last_index - 1,
        "last_index": last_index,
        "latest_terms": terms,
        "match_index": {},
        "silent_since_ms": 0,
        **more,
    }


def purchase(key: int, state: str, reason: str = "") -> dict[str, Any]:
    return {
        "key": key, "title": "Lab Edition", "copies": key % 3 + 1, "began_ms": NOW_MS, "state": state, "reason": reason,
        "order_id": ORDER_ID, "ended_ms": NOW_MS + 90 if state in {"approved", "rejected"} else 0,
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
            {"id": "a", "books": 3, "position": 8, "claimed": True},
            {"id": "b", "books": 1, "position": 7, "claimed": False},
        ]},
        "experiment": {
            "name": "majority", "state": "running", "started_ms": NOW_MS, "steps": ["Two nodes stop."],
            "order_id": ORDER_ID,
        },
        "promise lost": {"figures": "1,223 accepted = 1,221 completed + 2 waiting", "broken": "", "unknown": ""},
        "promise stock": {"figures": "", "broken": "", "unknown": "the database is unavailable"},
        "promise charges": {"figures": "1,204 approved", "broken": ORDER_ID, "unknown": ""},
    }  # fmt: skip
    for cluster, nodes in CLUSTERS.items():
        leader = nodes[1]
        parts |= {f"node {name}": node("follower", 5, leader, 1_200) for name in nodes}
        parts[f"node {leader}"] = node("leader", 5, leader, 1_203, match_index=dict.fromkeys(nodes, 1_203))
        parts[f"news {cluster}"] = [
            {"at_ms": NOW_MS + n, "node": name, "text": "becomes a candidate", "term": 5}
            for n, name in enumerate(nodes)
        ]
        parts[f"elections {cluster}"] = [
            {"term": 4, "votes": {nodes[0]: nodes[0], nodes[2]: nodes[2]}, "leader": ""},
            {"term": 5, "votes": {nodes[0]: leader, leader: leader}, "leader": leader},
        ]
    parts["node order_queue_1"] = node("leader", 4, "order_queue_1", 1_190, silent_since_ms=NOW_MS)
    parts["node order_queue_3"] = node("candidate", 6, "", 1_200, voted_for="order_queue_3")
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
