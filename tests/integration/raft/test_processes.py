"""When a leader process is paused or killed, the next leader has every acknowledged write."""

import asyncio
import signal
from pathlib import Path

from tests.integration.raft.target import heartbeat_from, running_target
from tests.support.order_queue.queue_cluster import TIMEOUT_S, QueueProcesses, queue_processes
from tests.support.waiting import eventually_async
from utils.raft.core.ready import RaftRole


async def follows(queue: QueueProcesses, node_id: str, term: int) -> None:
    """Waits until the node follows another node, in `term` or later."""

    async def is_following() -> bool:
        status = await queue.status(node_id)
        return status is not None and status.term >= term and status.leader_id not in ("", node_id)

    await eventually_async(is_following, f"{node_id} follows a leader", TIMEOUT_S)


async def test_a_paused_leader_is_replaced_and_a_node_with_a_damaged_log_recovers(
    tmp_path: Path,
) -> None:
    async with queue_processes(tmp_path) as queue:
        await asyncio.gather(*(queue.client.enqueue(number) for number in range(1, 20)))
        stopped = await queue.leader_status()
        queue.signal(stopped.node_id, signal.SIGSTOP)
        await queue.client.enqueue(20)
        damaged = await queue.leader_status()
        assert damaged.term > stopped.term
        queue.signal(stopped.node_id, signal.SIGCONT)
        await follows(queue, stopped.node_id, damaged.term)
        assert sorted(await queue.client.poll()) == list(range(1, 21))

        await queue.kill(damaged.node_id)
        [path] = (tmp_path / damaged.node_id / "raft").glob("log-*.raft")
        data = bytearray(path.read_bytes())
        data[len(data.rstrip(b"\0")) // 2] ^= 1
        path.write_bytes(data)
        await queue.start(damaged.node_id)
        await eventually_async(lambda: "data is confirmed" in queue.log(damaged.node_id), "it recovers", TIMEOUT_S)
        assert f"{path} is damaged" in queue.log(damaged.node_id)


async def test_a_leader_whose_port_is_closed_is_suspected_before_the_election_timeout(tmp_path: Path) -> None:
    async with running_target(tmp_path) as follower:
        follower.second.close()
        await follower.deliver(heartbeat_from("node_2", recipient="node_1", term=1))
        await follower.until(lambda status: status.role is not RaftRole.FOLLOWER)
