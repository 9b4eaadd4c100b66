"""Joins a cluster: a node with an empty disk calls Join until the leader has added it as a learner.

The node may have been a member before, and have forgotten its votes and entries. While it copies the log, it also
passes through old configurations in which it was a voter, and by which it could help to elect a second leader. So it
starts in doubt (core/recovery.py), whatever RAFT_RECOVERY says, and counts in no majority until it has the log.

A node that is still a member recovers as that member, and stops calling. With RAFT_RECOVERY=off, it instead ignores
all messages until it has joined, which the leader refuses until the operator has removed the former member.
"""

import contextlib
from functools import partial
from pathlib import Path

from utils.observe.logging import get_logger
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.config import RaftConfig
from utils.raft.io.storage import StoredState
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.rpc.transport import Credentials
from utils.runtime.retries import Backoff, retry
from utils.storage.durable_files import sync_directory

log = get_logger()

_TIMEOUT_S = 5.0
_BACKOFF = Backoff(first_s=0.5, longest_s=0.5, jitter=0)


def is_initial_voter(config: RaftConfig, directory: Path, stored: StoredState) -> bool:
    """Returns whether RAFT_PEERS is the node's configuration until its log has one. `directory` holds the log.

    A log has no configuration before the first membership change, so the log alone does not tell an initial voter from
    a joined node that is still catching up. An initial voter therefore leaves a file beside its log, and stays a voter
    if RAFT_JOIN is set later.
    """
    marker = directory / "initial-voter"
    if config.join:
        if stored.is_empty:
            marker.unlink(missing_ok=True)
            sync_directory(directory)
        return marker.exists()
    if not marker.exists():
        try:
            marker.touch()
            sync_directory(directory)
        except OSError as error:
            # A node must be able to start on a full disk.
            log.warning("this node must restart without RAFT_JOIN once it can write", error=str(error))
    return True


async def join_cluster(config: RaftConfig, credentials: Credentials | None) -> None:
    """Returns once the node is a learner."""
    request = raft_pb2.JoinRequest(
        cluster_id=config.cluster_id, node_id=config.node_id, address=config.peers[config.node_id]
    )
    logged = ""

    def log_new_cause(error: ServiceError, _failures: int) -> None:
        nonlocal logged
        if error.message != logged:
            logged = error.message
            log.warning("this node cannot join its cluster yet", asked=list(config.join), why=logged)

    async with contextlib.aclosing(ClusterChannel(config.join, credentials)) as channel:
        join = partial(raft_pb2_grpc.RaftAdminServiceStub(channel).Join, request, timeout=_TIMEOUT_S)
        # A refusal is retried too, because it ends when the operator removes the voter with this id.
        await retry(join, on=ServiceError, backoff=_BACKOFF, on_failure=log_new_cause)
    log.info("this node has joined its cluster as a learner")
