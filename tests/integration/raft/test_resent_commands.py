"""`bookstore cluster` reports success, and acts once, although the response to its request was lost."""

import contextlib
from pathlib import Path

import pytest

from tests.integration.raft.commands import command
from tests.support.journal import Journal
from tests.support.raft_cluster import raft_cluster
from utils.pb import raft_pb2 as pb
from utils.pb.raft_pb2_grpc import RaftAdminServiceStub
from utils.raft.io.admin_servicer import RaftAdminServicer
from utils.rpc.cluster import ClusterChannel
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, Unavailable


async def test_a_voter_can_be_added_again_but_cannot_join_again(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        leader = await cluster.leader()
        voter = {"node_id": "node_2", "address": leader.config.peers["node_2"]}
        async with contextlib.aclosing(ClusterChannel(cluster.addresses)) as channel:
            admin = RaftAdminServiceStub(channel)
            await admin.AddNode(pb.AddNodeRequest(**voter), timeout=20)
            with pytest.raises(FailedPrecondition, match="remove it first"):
                await admin.Join(pb.JoinRequest(cluster_id=leader.node.cluster_id, **voter), timeout=20)


async def test_a_transfer_to_the_leader_succeeds(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        request = pb.TransferLeadershipRequest(node_id=(await cluster.leader()).config.node_id)
        async with contextlib.aclosing(ClusterChannel(cluster.addresses)) as channel:
            await RaftAdminServiceStub(channel).TransferLeadership(request, timeout=20)


async def test_a_transfer_to_any_node_is_not_repeated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    transfer, requests = RaftAdminServicer.TransferLeadership, []

    async def lose_response(
        self: RaftAdminServicer, request: pb.TransferLeadershipRequest, context: CallContext
    ) -> None:
        await transfer(self, request, context)
        requests.append(request)
        raise Unavailable("the connection was reset")

    monkeypatch.setattr(RaftAdminServicer, "TransferLeadership", lose_response)
    async with raft_cluster(tmp_path, Journal) as cluster:
        assert "leads now" in await command(await cluster.leader(), "transfer")
    assert len(requests) == 1
