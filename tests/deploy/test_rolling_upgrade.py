"""docker/rolling-upgrade.sh repairs broken nodes, and never stops one that a majority needs.

tests/deploy/compose/test_operations.py runs it on real containers.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from deploy.compose_file import ROOT
from deploy.kubernetes.health import NotReadyError
from deploy.kubernetes.kubectl import Object
from deploy.next_node import next_node

FOLLOWER = {"leads": False, "term": 1, "votes": True, "applied": 9, "committed_earlier": 9}
LEADER = FOLLOWER | {"leads": True}
LAGGING = FOLLOWER | {"applied": 1}
IN_DOUBT = FOLLOWER | {"in_doubt": True}
SILENT = {"error": "it is silent"}
# The real command, with a probe that reads the fake containers. The first node leads.
_NEXT_NODE = f"""
from pathlib import Path
from deploy import next_node
async def probe(address):
    if Path(address.partition(":")[0]).read_text().strip() != "healthy":
        return {SILENT}
    return {LEADER} if "_1:" in address else {FOLLOWER}
next_node.probe = probe
next_node.main()
"""


@pytest.mark.parametrize(
    ("states", "old", "unhealthy", "expected"),
    [
        ((LEADER, FOLLOWER, FOLLOWER), "abc", "", "b"),
        ((LEADER, FOLLOWER, FOLLOWER), "a", "", "a"),
        ((LEADER, FOLLOWER, FOLLOWER), "", "", ""),
        ((LEADER, FOLLOWER, LAGGING), "abc", "", "c"),
        ((LEADER, FOLLOWER, SILENT), "abc", "", "c"),
        ((FOLLOWER, SILENT, SILENT), "abc", "abc", "b"),
        ((FOLLOWER, SILENT, SILENT), "ac", "abc", "c"),
        ((FOLLOWER, FOLLOWER, FOLLOWER), "bc", "abc", "b"),
    ],
)
def test_a_faulty_node_goes_first_and_the_leader_last(
    states: tuple[Object, ...], old: str, unhealthy: str, expected: str
) -> None:
    assert next_node(dict(zip("abc", states, strict=True)), list(old), set(unhealthy)) == expected


@pytest.mark.parametrize(
    ("states", "old", "unhealthy", "cause"),
    [
        ((LEADER, FOLLOWER, SILENT), "ab", "c", "c does not respond"),
        ((LEADER, FOLLOWER, LAGGING), "ab", "", "c has not caught up"),
        ((LEADER, FOLLOWER, IN_DOUBT), "ab", "", "c may have lost data"),
        ((LEADER, FOLLOWER, SILENT), "", "c", "c does not respond"),
        ((SILENT, SILENT, SILENT), "abc", "", "a does not respond"),
        ((FOLLOWER, SILENT, SILENT), "a", "abc", "b does not respond"),
        ((LEADER, FOLLOWER, FOLLOWER), "abc", "abc", "a leads"),
    ],
)
def test_no_working_node_stops_while_a_peer_is_faulty(
    states: tuple[Object, ...], old: str, unhealthy: str, cause: str
) -> None:
    with pytest.raises(NotReadyError, match=cause):
        next_node(dict(zip("abc", states, strict=True)), list(old), set(unhealthy))


def upgrade(directory: Path, cluster: str, states: str, new_state: str) -> subprocess.CompletedProcess[str]:
    """The fake never changes by itself, so the script runs without its waits."""
    containers = directory / "containers"
    containers.mkdir()
    (containers / "orchestrator").write_text("restarting\n")
    for number, state in enumerate(states.split(), 1):
        (containers / f"{cluster}_{number}").write_text(f"{state}\n")
    (directory / "docker").symlink_to(Path(__file__).with_name("fake_docker.sh"))
    script = (ROOT / "docker/rolling-upgrade.sh").read_text().replace("timeout_s=300", "timeout_s=-1")
    variables = {
        "PATH": f"{directory}:{os.environ['PATH']}",
        "CONTAINERS": str(containers),
        "NEW_STATE": new_state,
        "PYTHON": sys.executable,
        "PYTHONPATH": str(ROOT),
        "NEXT_NODE": _NEXT_NODE,
        "ORDER_QUEUE": "order_queue_1:1,order_queue_2:1,order_queue_3:1",
    }
    return subprocess.run(["bash", "-c", script], env=variables, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("cluster", "states", "order"),
    [
        # The fourth container is left over, and belongs to no cluster.
        ("order_queue", "healthy restarting exited exited", "231"),
        ("etcd", "healthy restarting exited", "231"),
        ("etcd", "healthy healthy partitioned", "312"),
    ],
)
def test_the_script_repairs_a_broken_shop_and_names_the_last_step(
    tmp_path: Path, cluster: str, states: str, order: str
) -> None:
    done = upgrade(tmp_path, cluster, states, "healthy")
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines()[:4] == [*(f"{cluster}_{number}" for number in order), "orchestrator"]
    assert "`bookstore upgrade finish`" in done.stdout


@pytest.mark.parametrize(
    ("cluster", "replaced", "cause"),
    [("order_queue", "order_queue_2", "order_queue_2 does not respond"), ("etcd", "etcd_1", "quorum: etcd_1")],
)
def test_an_image_that_keeps_exiting_reaches_only_one_node(
    tmp_path: Path, cluster: str, replaced: str, cause: str
) -> None:
    done = upgrade(tmp_path, cluster, "healthy healthy healthy", "restarting")
    assert (done.returncode, done.stdout) == (1, f"{replaced}\n")
    assert cause in done.stderr
