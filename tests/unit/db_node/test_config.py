"""Tests how a database node reads its settings from the environment."""

from pathlib import Path
from unittest import mock

import pytest
from platformdirs import user_data_path

from db_node.config import DatabaseConfig
from db_node.node import DatabaseNode
from utils.config import ConfigError, from_environment

ENVIRONMENT = {
    "DB_NODE_ID": "db-node2",
    "DB_PORT": "15052",
    "DB_PEERS": "db-node1=a:1,db-node2=b:2,db-node3=c:3",
    "DB_NODE_COUNT": "3",
    "DATA_DIR": "/data",
    "ORDER_EXECUTOR": "x:1,y:2",
}


def test_it_reads_the_documented_variables() -> None:
    config = from_environment(DatabaseConfig, ENVIRONMENT)
    assert (config.node_id, config.port, config.role, config.cluster_id) == ("db-node2", 15052, "replica", "db_node")
    assert config.order_executor == ("x:1", "y:2")
    assert config.consensus is config


def test_peers_may_omit_node_ids_and_the_node_itself() -> None:
    described = {"DB_PEERS": "db-node1:50052,db-node3:50052", "DB_PORT": "50052", "DB_ROLE": "REPLICA"}
    config = from_environment(DatabaseConfig, ENVIRONMENT | described)
    assert config.peers == {f"db-node{number}": f"db-node{number}:50052" for number in (1, 2, 3)}
    assert config.role == "replica"


def test_the_five_db_variables_are_enough_and_each_node_gets_its_own_directory() -> None:
    five = {
        "DB_NODE_ID": "db-node1",
        "DB_PORT": "50052",
        "DB_ROLE": "REPLICA",
        "DB_PEERS": "db-node2:50052,db-node3:50052",
        "DB_NODE_COUNT": "3",
    }
    for changed, name in (
        ({}, "db-node1-50052"),
        ({"DB_PORT": "50053"}, "db-node1-50053"),
        ({"DB_NODE_ID": "db-node4"}, "db-node4-50052"),
        ({"DB_ROLE": "PRIMARY"}, "db-node1-50052"),
    ):
        config = from_environment(DatabaseConfig, five | changed)
        assert Path(config.consensus.data_dir) == user_data_path() / "bookstore-db" / name
    assert from_environment(DatabaseConfig, five | {"DATA_DIR": "/data"}).data_dir == "/data"


def test_the_hinted_primary_has_a_shorter_election_timeout() -> None:
    replica = from_environment(DatabaseConfig, ENVIRONMENT)
    primary = from_environment(DatabaseConfig, ENVIRONMENT | {"DB_ROLE": "primary"})
    assert primary.consensus.election_timeout_ms < replica.consensus.election_timeout_ms
    times = {"ELECTION_TIMEOUT_MS": "700", "HEARTBEAT_INTERVAL_MS": "200"}
    slow = from_environment(DatabaseConfig, ENVIRONMENT | {"DB_ROLE": "primary"} | times)
    assert slow.consensus.election_timeout_ms == 600
    patient = from_environment(DatabaseConfig, ENVIRONMENT | {"DB_ROLE": "primary", "ELECTION_TIMEOUT_MS": "3500"})
    assert patient.consensus.election_timeout_ms == 3_000


async def test_the_node_gives_the_shorter_timeout_to_raft(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # A gRPC server that is never run keeps its port, and prints an error when Python exits.
    for part in ("RpcServer", "Links", "ParticipantReplica"):
        monkeypatch.setattr(f"db_node.node.{part}", mock.Mock())
    settings = {"DB_ROLE": "primary", "ELECTION_TIMEOUT_MS": "3500", "DATA_DIR": str(tmp_path)}
    node = DatabaseNode(from_environment(DatabaseConfig, ENVIRONMENT | settings), books=())
    assert node.consensus._config.election_timeout_ms == 3_000


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("DB_NODE_COUNT", "5", "DB_NODE_COUNT is 5, but DB_PEERS names 3 nodes"),
        ("DB_ROLE", "leader", "DB_ROLE must be one of primary, replica"),
        ("DB_NODE_ID", "db-node4", "db-node4 is not among its own peers"),
    ],
)
def test_an_inconsistent_setting_is_reported(variable: str, value: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        from_environment(DatabaseConfig, ENVIRONMENT | {variable: value})
