"""Prints the state of the cluster's node at each address in the arguments, as a JSON list.

An upgrade pipes this file into Python in the pod `operator`. That pod still has the old version, so this file may
import only names that the previous release also has.
"""

import asyncio
import contextlib
import json
import sys
from typing import Any

from utils.cluster.node_status import ask_status
from utils.config import from_environment
from utils.identity.config import TlsConfig
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError, Unimplemented
from utils.rpc.transport import credentials_from, use_credentials

_TIMEOUT_S = 3.0
# Under load, a follower is always a little behind. It has caught up if it is behind by less than this.
_LAG_S_MAX = 1.0


async def probe(address: str) -> dict[str, Any]:
    async with contextlib.aclosing(Channel(address)) as channel:
        try:
            earlier = await _describe(channel)
            await asyncio.sleep(_LAG_S_MAX)
            return await _describe(channel) | {"committed_earlier": earlier["committed"]}
        except ServiceError as error:
            return {"error": error.message}


async def _describe(channel: Channel) -> dict[str, Any]:
    admin = raft_pb2_grpc.RaftAdminServiceStub(channel)
    try:
        cluster = await admin.DescribeCluster(raft_pb2.DescribeClusterRequest(), timeout=_TIMEOUT_S)
    except Unimplemented:
        # With Bully or etcd, a node has no log of its own.
        node = await ask_status(channel, timeout_s=_TIMEOUT_S)
        return {"leads": node.ready, "term": node.term, "votes": True, "committed": 0, "applied": 0}
    status = cluster.status
    return {
        "in_doubt": status.doubt != raft_pb2.DOUBT_NONE,
        "leads": status.ready,
        "term": status.term,
        "votes": any(member.voter for member in cluster.members if member.node_id == status.node_id),
        "committed": status.commit_index,
        "applied": status.last_applied,
    }


async def main() -> None:
    use_credentials(credentials_from(from_environment(TlsConfig)))
    print(json.dumps(await asyncio.gather(*map(probe, sys.argv[1:]))))


if __name__ == "__main__":
    asyncio.run(main())
