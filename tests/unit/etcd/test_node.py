"""Tests of EtcdNode that need no running etcd."""

import asyncio
from pathlib import Path
from unittest.mock import Mock

from utils.etcd.config import EtcdConfig
from utils.etcd.node import EtcdNode


async def test_another_thread_can_read_the_status_for_metrics(tmp_path: Path) -> None:
    peers = {"a": "127.0.0.1:1"}
    config = EtcdConfig(node_id="a", port=1, peers=peers, data_dir=str(tmp_path), etcd_endpoints=(peers["a"],))
    node = EtcdNode(config, Mock())
    status = await asyncio.to_thread(lambda: node.status)
    assert (status.node_id, status.leader_id) == ("a", None)
    await node.stop()
