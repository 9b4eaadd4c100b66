"""The executor's settings and retry backoff."""

from pathlib import Path
from unittest import mock

import pytest

from order_executor.config import ExecutorConfig
from order_executor.node import ExecutorNode
from order_executor.retry_policy import BACKOFF
from order_executor.rotation import rotate_after
from tests.unit.order_executor.environment import ENVIRONMENT
from utils.config import ConfigError, from_environment
from utils.rpc.cluster import ClusterChannel
from utils.two_phase_commit.watermark import Watermark


def test_a_complete_environment_is_enough() -> None:
    config = from_environment(ExecutorConfig, ENVIRONMENT)
    assert config.order_queue == ("127.0.0.1:15071", "127.0.0.1:15072")
    assert (config.in_flight_max, config.leadership_rotation, config.cluster_id) == (64, "never", "order_executor")


def test_rotation_is_never_or_after_so_many_orders() -> None:
    assert rotate_after("never") is None
    assert rotate_after("every:1") == 1
    assert rotate_after("every:250") == 250
    assert from_environment(ExecutorConfig, {**ENVIRONMENT, "LEADERSHIP_ROTATION": "every:2"}).leadership_rotation


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("LEADERSHIP_ROTATION", "always"),
        ("LEADERSHIP_ROTATION", "every"),
        ("LEADERSHIP_ROTATION", "every:0"),
        ("LEADERSHIP_ROTATION", "every:-1"),
        ("LEADERSHIP_ROTATION", "never:1"),
        ("EXECUTOR_ELECTION", "oldest"),
        ("EXECUTOR_IN_FLIGHT_MAX", "0"),
        ("EXECUTOR_IN_FLIGHT_MAX", "1000"),
        ("ORDER_QUEUE", ","),
        ("DB_NODES", ","),
        ("PAYMENT_SERVICE", ""),
    ],
)
def test_a_wrong_variable_is_named(name: str, value: str) -> None:
    with pytest.raises(ConfigError, match=name):
        from_environment(ExecutorConfig, {**ENVIRONMENT, name: value})


def test_election_is_an_alias_of_executor_election() -> None:
    other = {**ENVIRONMENT, "ELECTION": "etcd", "ETCD_ENDPOINTS": "127.0.0.1:2379"}
    assert from_environment(ExecutorConfig, other).election == "etcd"
    assert from_environment(ExecutorConfig, {**other, "EXECUTOR_ELECTION": "bully"}).election == "bully"
    with pytest.raises(ConfigError, match=r"^ELECTION must be one of raft, etcd, bully, not 'oldest'"):
        from_environment(ExecutorConfig, {**other, "ELECTION": "oldest"})


def test_bully_cannot_be_combined_with_rotation() -> None:
    both = {**ENVIRONMENT, "EXECUTOR_ELECTION": "bully", "LEADERSHIP_ROTATION": "every:1"}
    with pytest.raises(ConfigError, match="LEADERSHIP_ROTATION needs EXECUTOR_ELECTION=raft or etcd"):
        from_environment(ExecutorConfig, both)


def test_participants_can_be_added_beside_database_and_payment() -> None:
    joined = {**ENVIRONMENT, "PARTICIPANTS": "points=127.0.0.1:15081"}
    assert from_environment(ExecutorConfig, joined).participants == {"points": "127.0.0.1:15081"}
    with pytest.raises(ConfigError, match="PARTICIPANTS"):
        from_environment(ExecutorConfig, {**ENVIRONMENT, "PARTICIPANTS": "payment=127.0.0.1:15081"})


def test_the_backoff_lets_an_order_complete_within_three_seconds() -> None:
    for tries in (1, 2, 10, 1_000_000):
        pauses = {BACKOFF.delay_s(tries) for _ in range(50)}
        assert len(pauses) > 1
        assert all(0 < pause <= 1 for pause in pauses)
    assert min(pauses) >= 0.5


async def test_each_call_to_a_participant_has_five_seconds(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ClusterChannel, "call", call := mock.AsyncMock(return_value=b""))
    # A gRPC server that is never run keeps its port, and prints an error when Python exits.
    monkeypatch.setattr("order_executor.node.RpcServer", mock.Mock())
    monkeypatch.setattr("order_executor.node.Links", mock.Mock())
    node = ExecutorNode(from_environment(ExecutorConfig, ENVIRONMENT | {"DATA_DIR": str(tmp_path)}))
    for participant in node.executor._new_epoch(1).participants.values():
        await participant.prepare([], Watermark())
        await participant.decide([])
    assert [each.kwargs["timeout_s"] for each in call.await_args_list] == [5, 5, 5, 5]
