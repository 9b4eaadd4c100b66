"""Each seed shrinks some thresholds and sizes, as FoundationDB does, so that twenty orders reach rarely used code."""

import random
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from tests.faults.system.world.releases import NAMES_IN_2_0
from tests.faults.system.world.system import Setup

_SHRUNK_SHARE: Final = 0.6
# The queue refuses orders at these limits.
CAPACITIES: Final = {
    "QUEUE_WAITING_MAX": (1, 2, 3),
    "QUEUE_UNRECORDED_MAX": (4, 10),
}
VARIABLES: Final = {
    "SNAPSHOT_ENTRIES": (10, 20),
    "QUEUE_REMEMBERED_MAX": (1, 5),
    "QUEUE_RECORD_INTERVAL_MS": (5, 100),
    "QUEUE_AGEING": (2,),
    "IN_DOUBT_S": (0.05, 0.2),
    "EXECUTOR_IN_FLIGHT_MAX": (1, 2),
}
# These have no variable. Each is named by the module that reads it.
CONSTANTS: Final = {
    "db_node.database_machine._PART_KEYS": (1, 2),
    "db_node.decision_servicer.PAGE": (2, 5),
    "order_executor.leader_epoch.HELD_FACTOR": (1, 2),
    "order_executor.leader_epoch.PUBLISH_POSITIONS": (1, 4, 12),
    "order_executor.leader_epoch.STUCK_POSITIONS": (0, 3, 10),
    "order_executor.steps._COMMANDS_PER_ENTRY": (1, 3),
    "order_queue.completed.record_pages.CACHED_PAGES_MAX": (1, 2),
    "order_queue.completed.record_pages.PAGE_BYTES": (1, 2_000),
    "order_queue.machine._FLAT_PAGES_MAX": (0, 0, 2),
    "order_queue.records.recorder.BATCH_MAX": (1, 3),
    "order_queue.records.recorder.EVICT_BATCH_MAX": (1, 3),
    "order_queue.snapshot_format._PENDING_PER_PART": (1, 2),
    "order_queue.snapshot_format._UNRECORDED_PER_PART": (1, 2),
    "payment.replicated_payments.PAYMENTS_MAX": (2, 6),
    "payment.servicer.CAPTURES_MAX": (5,),
    "utils.raft.io.snapshots.LOG_MEMORY_BYTES_MAX": (4_000,),
    "utils.two_phase_commit.io.inquiry.ATTEMPTS_MAX": (1, 2),
}
RAFT_LIMITS: Final = {
    "entries_per_message": (2, 8),
    "messages_in_flight": (2, 4),
    "committed_per_ready": (1, 4),
    "bytes_per_chunk": (1_000, 4_000),
}
# The usual batch is larger than any crowd of simulated customers.
BATCHING: Final = {
    "items_max": (1, 2),
    "calls_max": (1, 2),
    "hold_s": (0.0, 0.2),
}
# These differ between nodes during a rollout, and so does each variable that the seed has shrunk.
UNEVEN_VARIABLES: Final = {
    "ELECTION_TIMEOUT_MS": (300, 350, 600, 1_000),
    "PAYMENT_SEED": ("bookstore", "another"),
    "QUEUE_AGEING": (0, 2),
    "SNAPSHOT_ENTRIES": (10, 10_000),
}


def shrink(setup: Setup, seed: int, *, may_refuse: bool) -> Setup:
    variables = _choose(VARIABLES, seed) | (_choose(CAPACITIES, seed) if may_refuse else {})
    return replace(
        setup,
        environment={name: str(value) for name, value in variables.items()} | dict(setup.environment),
        constants=_choose(CONSTANTS, seed),
        raft_limits=_choose(RAFT_LIMITS, seed),
        batching=_choose(BATCHING, seed),
    )


def allow_large_data(setup: Setup) -> Setup:
    """Restores the two limits with which megabytes would need thousands of round trips, or of snapshots."""
    constants = {name: value for name, value in setup.constants.items() if not name.endswith("LOG_MEMORY_BYTES_MAX")}
    raft_limits = {name: value for name, value in setup.raft_limits.items() if name != "bytes_per_chunk"}
    return replace(setup, constants=constants, raft_limits=raft_limits)


def leave_room_beside_a_stuck_order(setup: Setup) -> Setup:
    """A queue that holds only one order is rightly full for as long as that order is stuck."""
    name = "QUEUE_WAITING_MAX"
    environment, uneven = dict(setup.environment), dict(setup.uneven_environment)
    if environment.get(name) == "1":
        environment[name] = "2"
    if name in uneven:
        uneven[name] = tuple(value for value in uneven[name] if value != "1")
    return replace(setup, environment=environment, uneven_environment=uneven)


def leave_room_while_payment_hangs(setup: Setup) -> Setup:
    """Restores the limits at which the orders that wait for payment would keep a new one from the participants."""
    limits = {*CAPACITIES, "EXECUTOR_IN_FLIGHT_MAX"}
    return replace(
        setup,
        environment={name: value for name, value in setup.environment.items() if name not in limits},
        uneven_environment={name: values for name, values in setup.uneven_environment.items() if name not in limits},
    )


def make_uneven(setup: Setup) -> Setup:
    shrunk = {name: values for name, values in (VARIABLES | CAPACITIES).items() if name in setup.environment}
    uneven = {name: tuple(map(str, values)) for name, values in {**shrunk, **UNEVEN_VARIABLES}.items()}
    return replace(setup, uneven_environment=uneven)


def _choose(thresholds: Mapping[str, Sequence[float]], seed: int) -> dict[str, float]:
    chosen = {}
    for name, values in thresholds.items():
        # Neither a new threshold nor a moved one changes what a kept seed chooses.
        module, dot, constant = name.rpartition(".")
        rng = random.Random(f"{NAMES_IN_2_0.get(module, module)}{dot}{constant} {seed}")
        if rng.random() < _SHRUNK_SHARE:
            chosen[name] = rng.choice(values)
    return chosen
