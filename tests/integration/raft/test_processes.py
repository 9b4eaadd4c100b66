"""When a leader process is paused or killed, the next leader has every acknowledged write."""

import asyncio
import os
import re
import signal
import sys
from pathlib import Path

from bookstore.launcher.ports import reserve_ports
from tests.integration.order_queue.queue_cluster import TIMEOUT_S, QueueProcesses, queue_processes
from tests.integration.raft.target import heartbeat_from, running_target
from tests.support.waiting import eventually_async
from utils.raft.core.ready import RaftRole

_ROOT = Path(__file__).parents[3]


async def follows(queue: QueueProcesses, node_id: str, term: int) -> None:
    """Waits until the node follows another node, in `term` or later."""

    async def is_following() -> bool:
        status = await queue.status(node_id)
        return status is not None and status.term >= term and status.leader_id not in ("", node_id)

    await eventually_async(is_following, f"{node_id} follows a leader", TIMEOUT_S)


async def test_a_paused_leader_is_replaced_and_a_node_with_a_damaged_log_does_not_start(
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
        assert await queue.processes.pop(damaged.node_id).wait() == 1
        assert f"{path} is damaged" in queue.log(damaged.node_id)
        assert "move its data directory away" in queue.log(damaged.node_id)


async def test_a_leader_whose_port_is_closed_is_suspected_before_the_election_timeout(tmp_path: Path) -> None:
    async with running_target(tmp_path) as follower:
        follower.second.close()
        await follower.deliver(heartbeat_from("node_2", recipient="node_1", term=1))
        await follower.until(lambda status: status.role is not RaftRole.FOLLOWER)


async def test_the_service_in_the_readme_runs_as_it_is_written(tmp_path: Path) -> None:
    readme = (_ROOT / "utils/raft/README.md").read_text()
    found = re.search(r"```python\n(import.*?)```", readme, flags=re.DOTALL)
    assert found is not None
    [port] = reserve_ports(1)
    settings = {
        "PYTHONPATH": str(_ROOT),
        "NODE_ID": "locks_1",
        "BIND_HOST": "127.0.0.1",
        "PORT": str(port),
        "RAFT_PEERS": f"locks_1=127.0.0.1:{port}",
        "DATA_DIR": str(tmp_path),
    }
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", found[1], env={**os.environ, **settings}, stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    async with asyncio.timeout(TIMEOUT_S):
        while (line := await process.stdout.readline()) and b"the lock" not in line:
            pass
        assert line == b"locks_1 leads, and locks_1 holds the lock\n"
        process.terminate()
        # Drain the pipe, because a full pipe would block the process.
        await process.stdout.read()
        assert await process.wait() == 0
