"""Tells the owner that the queue is full or nearly full, why, and what to do."""

from typing import Final

from order_queue.machine import QueueMachine
from order_queue.queue_commands import Bounds

_NEARLY_FULL: Final = 0.8


def capacity_problem(machine: QueueMachine, bounds: Bounds) -> str:
    """Returns full sentences about the limit that is closest, or "" if there is ample room."""
    memory = machine.memory
    shares = {
        "QUEUE_WAITING_MAX": machine.queue.pending_count / bounds.pending_max,
        "QUEUE_UNRECORDED_MAX": machine.unrecorded_count / bounds.unrecorded_max,
        "QUEUE_MEMORY_MIB": memory.peak_bytes / memory.budget_bytes,
    }
    limit, share = max(shares.items(), key=lambda entry: entry[1])
    if share < _NEARLY_FULL:
        return ""
    state = "is full, and refuses" if share >= 1 else "is nearly full, and may soon refuse"
    remedy = "Repair what they wait for, or raise the limit and the queue's memory."
    return f"The order queue {state} new orders ({limit}). Its orders: {_contents(machine)}. {remedy}"


def _contents(machine: QueueMachine) -> str:
    counts = {
        "waiting for the executors": machine.queue.pending_count,
        **machine.backlogs(),
        "in total": machine.queue.pending_count + machine.completed_count,
    }
    return ", ".join(f"{count:,} {what}" for what, count in counts.items() if count)
