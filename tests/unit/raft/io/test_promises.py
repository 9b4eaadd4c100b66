"""A node sends a vote only after storing it (paper, figure 2: "updated on stable storage before responding")."""

import asyncio

from tests.support.journal import Journal
from tests.unit.raft.io.disks import HeldStorage
from tests.unit.raft.io.memory import MemoryNetwork
from utils.raft.config import RaftConfig
from utils.raft.core.messages import Doubt, RaftMessage, RequestVoteRequest, RequestVoteResponse
from utils.raft.core.ready import HardState
from utils.raft.io.node import RaftNode

# The election timeout is so long that the node never starts an election during the test.
_NEVER_MS = 60_000
_WAIT_S = 60.0


async def test_a_vote_is_sent_only_when_it_is_durable(held: HeldStorage) -> None:
    disk, network = held, MemoryNetwork()
    sent: asyncio.Queue[list[RaftMessage]] = asyncio.Queue()
    network.connect("node_2", sent.put_nowait)
    peers = {f"node_{number}": f"host_{number}:1" for number in (1, 2, 3)}
    config = RaftConfig(node_id="node_1", port=1, peers=peers, data_dir="", election_timeout_ms=_NEVER_MS)
    node = RaftNode(config, Journal(), storage=disk, transport=network.transport("node_1"))
    await node.start()

    async def request_vote() -> None:
        """Requests a vote, and lets the node run until only the disk write is outstanding."""
        node.receive([RaftMessage("node_2", "node_1", RequestVoteRequest(5, 0, 0))])
        for _ in range(20):
            await asyncio.sleep(0)

    async with asyncio.timeout(_WAIT_S):
        await request_vote()
        await asyncio.to_thread(disk.begun.acquire)
        # A repeated vote request needs no new disk write. The response must still wait until the first request's write
        # is durable.
        await request_vote()
        assert sent.empty()
        disk.let.release()
        for _ in range(2):
            [response] = await sent.get()
            assert response.body == RequestVoteResponse(5, granted=True, doubt=Doubt.EMPTY)
            assert disk.hard_state == HardState(5, "node_2", Doubt.EMPTY)
        await node.stop()
