"""Waiting for peers at startup takes one line. A start that is stuck warns, and so does a peer that has worked."""

import asyncio
import contextlib
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest
from structlog.testing import capture_logs

from order_executor import retry_policy
from tests.support.identities import Identities
from tests.support.startup import WAITING, Startup, messages
from utils.observe import startup
from utils.raft.core.ready import RaftRole, RoleChanged
from utils.raft.io.role_log import RoleLog
from utils.rpc.channel import Channel
from utils.rpc.errors import Internal, PermissionDenied, ServiceError, Unavailable
from utils.rpc.server import RpcServer
from utils.rpc.transport import CLEAR_TEXT
from utils.runtime.retries import Backoff, repeat

DOWN = Unavailable("no leader")
PRE_VOTE = RoleChanged(RaftRole.PRE_CANDIDATE, 1, None, "the election timeout elapsed")
ROLE = ("info", "the role of this node changed")
NO_MAJORITY = ("warning", "this node's pre-votes get no majority")


@pytest.fixture(autouse=True)
def start(monkeypatch: pytest.MonkeyPatch) -> Startup:
    monkeypatch.setattr(retry_policy, "BACKOFF", Backoff(longest_s=0))
    return Startup(monkeypatch)


async def run_in_background(step: mock.AsyncMock) -> None:
    with pytest.raises(StopAsyncIteration):
        await repeat("read the inventory", step, every_s=0, survives=ServiceError)


async def poll(step: mock.AsyncMock) -> None:
    with pytest.raises(StopAsyncIteration):  # noqa: PT012 the loop ends with the step's outcomes
        while True:
            await retry_policy.until_answered("poll the queue", step)


LOOPS = {"background work failed": run_in_background, "a step failed": poll}


async def test_all_the_steps_that_wait_share_one_line() -> None:
    with capture_logs() as logs:
        await asyncio.gather(*(loop(mock.AsyncMock(side_effect=[DOWN, DOWN, None])) for loop in LOOPS.values()))
    assert messages(logs) == [WAITING]


@pytest.mark.parametrize("warning", LOOPS)
async def test_a_step_that_has_worked_warns_immediately(warning: str) -> None:
    with capture_logs() as logs:
        await LOOPS[warning](mock.AsyncMock(side_effect=[None, DOWN]))
    assert messages(logs) == [("warning", warning)]


@pytest.mark.parametrize("warning", LOOPS)
async def test_the_first_failure_after_the_grace_period_warns(start: Startup, warning: str) -> None:
    def outcomes() -> Iterator[Exception]:
        yield from [DOWN] * 4
        start.end_grace()
        yield DOWN

    with capture_logs() as logs:
        await LOOPS[warning](mock.AsyncMock(side_effect=outcomes()))
    assert messages(logs) == [WAITING, ("warning", warning)]


@pytest.mark.parametrize("error", [Internal("a bug"), PermissionDenied("a wrong certificate")])
@pytest.mark.parametrize("warning", LOOPS)
async def test_an_error_from_a_peer_that_is_up_warns_immediately(warning: str, error: ServiceError) -> None:
    with capture_logs() as logs:
        await LOOPS[warning](mock.AsyncMock(side_effect=[DOWN, DOWN, error]))
    assert messages(logs) == [WAITING, ("warning", warning)]


@pytest.mark.parametrize("fault", ["another authority", "another name", "no TLS"])
async def test_a_failed_tls_handshake_is_not_a_peer_that_has_yet_to_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    monkeypatch.setattr("utils.rpc.stream.CONNECT_WAIT_S", 30)
    monkeypatch.setattr("utils.rpc.stream.SILENCE_S_MAX", 30)
    ours, theirs = Identities(tmp_path / "ours"), Identities(tmp_path / "theirs")
    served = {"another authority": theirs.of("db_node/peer"), "another name": ours.of("db_node/peer")}
    server = RpcServer("127.0.0.1:0", node_id="peer", credentials=served.get(fault, CLEAR_TEXT))
    await server.start()
    name = "other" if fault == "another name" else "peer"
    async with contextlib.aclosing(Channel(f"{name}@127.0.0.1:{server.port}", credentials=ours.of("lab/lab"))) as peer:
        with pytest.raises(Unavailable) as raised:
            await peer.call("/any/Method", b"", timeout_s=30)
    await server.stop(grace_s=0)
    assert not startup.is_waiting("call the peer", raised.value)


async def test_the_step_of_an_order_always_warns() -> None:
    with capture_logs() as logs:
        await retry_policy.until_answered("refund", mock.AsyncMock(side_effect=[DOWN, None]), order_id="1")
    assert messages(logs) == [("warning", "a step failed")]


def test_a_node_that_stays_alone_logs_one_pre_vote_and_later_one_warning(start: Startup) -> None:
    roles = RoleLog()
    with capture_logs() as logs:
        for _ in range(5):
            roles.add(PRE_VOTE)
        assert messages(logs) == [ROLE, WAITING]
        start.end_grace()
        for _ in range(5):
            roles.add(PRE_VOTE)
    assert messages(logs) == [ROLE, WAITING, NO_MAJORITY]


def test_a_new_node_says_that_a_majority_is_not_enough(start: Startup) -> None:
    roles = RoleLog(is_new=True)
    with capture_logs() as logs:
        for _ in range(2):
            roles.add(PRE_VOTE)
    assert logs[-1]["why"] == "a first start needs every voter"


def test_a_new_node_logs_only_the_result_of_its_first_election() -> None:
    roles = RoleLog(is_new=True)
    following = RoleChanged(RaftRole.FOLLOWER, 1, "node_2", "heard from the leader")
    with capture_logs() as logs:
        for change in (PRE_VOTE, following, PRE_VOTE):
            roles.add(change)
    assert [line["log_level"] for line in logs] == ["debug", "info", "info"]


def test_a_node_warns_each_time_that_it_loses_its_majority() -> None:
    roles = RoleLog()
    following = RoleChanged(RaftRole.FOLLOWER, 1, "node_2", "heard from the leader")
    with capture_logs() as logs:
        for change in [following, PRE_VOTE, PRE_VOTE, PRE_VOTE] * 2:
            roles.add(change)
    assert messages(logs) == [ROLE, ROLE, NO_MAJORITY] * 2
