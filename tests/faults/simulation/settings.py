"""The settings of one simulated node. An operator may change them for each restart."""

import dataclasses
import random

from utils.raft.core.replication import CoreLimits

ELECTION_TIMEOUT_MS = 400
HEARTBEAT_INTERVAL_MS = 120
# The limits are small, so that simulated runs reach every limit.
LIMITS = CoreLimits(
    entries_per_message=8,
    bytes_per_message=600,
    messages_in_flight=3,
    committed_per_ready=10,
    bytes_per_chunk=700,
    busy_entries=1,
    busy_intervals=2,
)
# Sizes and bandwidths are 256 times smaller than real ones. These stand for 16 KiB, and for 2, 10 and 100 Mbit/s.
FRAGMENT_BYTES = 64
BANDWIDTHS_BYTES_PER_S = (1_000, 5_000, 50_000)
# The most log that a leader keeps for a slow follower. A few seconds of commands exceed it.
BYTES_KEPT = 12_000


@dataclasses.dataclass(frozen=True)
class Settings:
    recovery: str
    election_timeout_ms: int = ELECTION_TIMEOUT_MS
    heartbeat_interval_ms: int = HEARTBEAT_INTERVAL_MS
    limits: CoreLimits = LIMITS
    port: int = 1
    # Without this, a node with RAFT_JOIN lists only itself in RAFT_PEERS.
    lists_initial_voters: bool = True


def random_settings(rng: random.Random, recovery: str) -> Settings:
    """No heartbeat interval is too long for another node's election timeout."""
    limits = dataclasses.replace(
        LIMITS,
        entries_per_message=rng.choice((1, 8, 8, 64)),
        # The real limit is rare, because a network that reorders messages makes a leader repeat its whole window often.
        messages_in_flight=16 if rng.random() < 0.1 else rng.choice((1, 3, 3)),
        committed_per_ready=rng.choice((1, 10, 10)),
        bytes_per_chunk=rng.choice((300, 700, 100_000)),
        bytes_kept=BYTES_KEPT,
    )
    return Settings(
        recovery=recovery,
        election_timeout_ms=ELECTION_TIMEOUT_MS * rng.choice((1, 1, 1, 2)),
        heartbeat_interval_ms=HEARTBEAT_INTERVAL_MS // rng.choice((1, 1, 1, 2)),
        limits=limits,
        port=rng.choice((1, 1, 1, 2)),
        lists_initial_voters=rng.random() < 0.5,
    )
