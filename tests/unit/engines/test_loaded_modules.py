"""A service loads the code for etcd only if it keeps its log there."""

import subprocess
import sys
from pathlib import Path

from utils.source import ROOT

# The process imports every service that has a log, and then creates a node as they do.
CREATE_A_NODE = """
import asyncio, sys
import db_node.__main__, order_executor.__main__, order_queue.__main__, payment.__main__
from utils.cluster.engines import consensus_node
from utils.etcd.config import EtcdConfig
from utils.two_phase_commit.decision_log import DecisionLog

def print_etcd_modules():
    print(*sorted(name for name in sys.modules if name.startswith(("utils.etcd.", "utils.pb.etcd"))))

async def main():
    peers = {"node": "127.0.0.1:1"}
    config = EtcdConfig(node_id="node", port=1, peers=peers, data_dir=sys.argv[1])
    for engine in ("raft", "etcd"):
        consensus_node(engine, config, DecisionLog())
        print_etcd_modules()

asyncio.run(main())
"""


def test_only_the_settings_of_etcd_are_loaded_until_a_node_uses_it(tmp_path: Path) -> None:
    output = subprocess.check_output([sys.executable, "-c", CREATE_A_NODE, tmp_path], cwd=ROOT, text=True)
    with_raft, with_etcd = (line.split() for line in output.splitlines())
    assert with_raft == ["utils.etcd.config"]
    assert "utils.etcd.node" in with_etcd
