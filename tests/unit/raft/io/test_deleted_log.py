"""A running node notices that its directory is gone."""

import asyncio
import shutil
from pathlib import Path
from unittest import mock

import pytest

from tests.support.waiting import eventually_async
from utils.raft.config import RaftConfig
from utils.raft.io.failure import DISK_FAILED
from utils.raft.io.node import RaftNode


async def test_a_leader_whose_directory_is_deleted_exits(tmp_path: Path, exits: asyncio.Queue) -> None:
    config = RaftConfig(node_id="a", port=1, peers={"a": "127.0.0.1:1"}, data_dir=str(tmp_path))
    node = RaftNode(config, mock.Mock())
    await node.start()
    try:
        await eventually_async(lambda: node.status.ready, "the node leads")
        assert exits.empty()
        shutil.rmtree(tmp_path / "raft")
        with pytest.raises(FileNotFoundError, match="was deleted or moved"):
            node._storage.check_log_exists()
        await eventually_async(exits.qsize, "the node exits")
        assert exits.get_nowait() == (DISK_FAILED, "the log cannot be written")
    finally:
        await node.stop()
