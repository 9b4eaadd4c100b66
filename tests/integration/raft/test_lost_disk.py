"""With the default settings, a node that has lost its disk cannot help to overwrite a confirmed command."""

import asyncio
import shutil
from contextlib import suppress
from pathlib import Path

from tests.support.journal import Journal
from tests.support.raft_cluster import raft_cluster
from tests.support.waiting import eventually_async

# Several election timeouts.
ELECTION_S = 2


async def test_one_emptied_disk_of_three_loses_no_confirmed_command(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        leader = await cluster.leader()
        await eventually_async(lambda: not any(it.node.status.doubt for it in cluster.members.values()), "all vote")
        emptied, lagging = (node_id for node_id in cluster.members if node_id != leader.config.node_id)
        await cluster.stop(cluster.members[lagging])
        await (await cluster.leader()).node.propose(b"confirmed", timeout_s=20)
        await cluster.stop(cluster.members[emptied])
        await cluster.stop(leader)
        shutil.rmtree(cluster.configs[emptied].data_dir)

        await cluster.start(emptied)
        await cluster.start(lagging)
        # Neither of these two has the command. This gives them the chance to elect a leader without it.
        with suppress(TimeoutError):
            await asyncio.wait_for(cluster.leader(), ELECTION_S)
        await cluster.start(leader.config.node_id)

        new_leader = await cluster.leader()
        await new_leader.node.propose(b"later", timeout_s=20)
        assert new_leader.machine.commands == [b"confirmed", b"later"]
