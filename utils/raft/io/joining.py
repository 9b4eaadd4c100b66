"""Joins a cluster: a node with an empty disk calls Join until the leader has added it as a learner.

Until then the node ignores all messages, because it may be a former voter that has lost its persistent state. Before
the leader adds a former member again, it commits that member's removal, so that no majority depends on the lost state
any more.

The node may also have voted in an election that is still in progress. Two rules prevent it from voting twice: it grants
no vote while it has no configuration (core/election.py), and once it knows the leader of a term, it votes for no other
node in that term (core/follower.py).
"""

import asyncio
import contextlib

from utils.observe.logging import get_logger
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.config import RaftConfig
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.rpc.transport import Credentials

log = get_logger()

_TIMEOUT_S = 5.0
_PAUSE_S = 0.5


async def join_cluster(config: RaftConfig, credentials: Credentials | None) -> None:
    """Returns once the node is a learner."""
    request = raft_pb2.JoinRequest(
        cluster_id=config.cluster_id, node_id=config.node_id, address=config.peers[config.node_id]
    )
    async with contextlib.aclosing(ClusterChannel(config.join, credentials)) as channel:
        stub = raft_pb2_grpc.RaftAdminServiceStub(channel)  # type: ignore[arg-type]
        logged = ""
        while True:
            try:
                await stub.Join(request, timeout=_TIMEOUT_S)
            except ServiceError as error:
                if error.message != logged:
                    logged = error.message
                    log.warning("this node cannot join its cluster yet", asked=list(config.join), why=logged)
                await asyncio.sleep(_PAUSE_S)
            else:
                log.info("this node has joined its cluster as a learner")
                return
