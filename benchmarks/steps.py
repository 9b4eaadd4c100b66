"""Computes from a bookstore's logs how long orders took to reach each step."""

import json
import statistics
from collections import defaultdict
from datetime import datetime
from pathlib import Path
from typing import Final

from utils.cluster.topology import ORCHESTRATOR

_BEGINNING: Final = "request received"
# Maps log events to step names. If several services log an event, the latest timestamp counts.
_STEPS: Final = {
    "verification ended": "verified",
    "order registered": "accepted by the queue",
    "answered a prepare": "prepared",
    "decided": "decided",
    "carried out a decision": "carried out",
    "order completed": "ended in the queue",
    "response sent": "answered",
}


def step_times_ms(logs: Path, since: datetime, until: datetime) -> dict[str, float]:
    """For each step, returns the median time that orders took to reach it after they arrived.

    Only orders received between `since` and `until` are included.
    """
    began_at: dict[str, datetime] = {}
    ended_at: defaultdict[str, dict[str, datetime]] = defaultdict(dict)
    for log in logs.iterdir():
        for line in log.read_bytes().splitlines():
            # Ignore lines that are not JSON, such as those in PostgreSQL's log.
            fields = json.loads(line) if line.startswith(b"{") else {}
            event, order_id = fields.get("event"), fields.get("order_id")
            if not order_id or (event != _BEGINNING and event not in _STEPS):
                continue
            at = datetime.fromisoformat(fields["timestamp"])
            if event != _BEGINNING:
                ended_at[order_id][event] = max(at, ended_at[order_id].get(event, at))
            elif fields["service"] == ORCHESTRATOR and since <= at < until:
                began_at[order_id] = at
    took_ms: defaultdict[str, list[float]] = defaultdict(list)
    for order_id, at in began_at.items():
        for event, end in ended_at[order_id].items():
            took_ms[event].append((end - at).total_seconds() * 1_000)
    return {step: round(statistics.median(took_ms[event]), 1) for event, step in _STEPS.items() if event in took_ms}
