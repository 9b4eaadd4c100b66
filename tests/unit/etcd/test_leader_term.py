"""What a leader does when etcd fails or refuses its requests."""

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock, Mock

import pytest

from tests.support.journal import Journal
from tests.support.wording import Containing
from utils.etcd.errors import EtcdError, EtcdFullError, EtcdRefusedError, EtcdUnavailableError
from utils.etcd.layout import Layout
from utils.etcd.leader_term import LeaderTerm
from utils.etcd.problems import LASTING_S, Problems
from utils.etcd.replica import EtcdReplica
from utils.observe.bugs import RECENT_MINUTES
from utils.pb import etcd_pb2 as pb
from utils.raft.errors import NotLeaderError, OutcomeUnknownError, ProposalRefusedError
from utils.raft.io.snapshots import SnapshotSchedule

REQUEST_BYTES_MAX = 10_000
TOO_LARGE = bytes(REQUEST_BYTES_MAX)


class EtcdDouble:
    """Raises `errors` one by one. After that, it refuses large requests and accepts all others."""

    def __init__(self) -> None:
        self.errors: list[EtcdError] = []

    async def txn(self, request: pb.TxnRequest, *, timeout_s: float) -> pb.TxnResponse:
        await asyncio.sleep(1)
        if self.errors:
            raise self.errors.pop(0)
        if request.ByteSize() > REQUEST_BYTES_MAX:
            raise EtcdRefusedError("request is too large")
        return pb.TxnResponse(succeeded=True)


class Leader:
    def __init__(self) -> None:
        self.etcd, self.journal, self.problems = EtcdDouble(), Journal(), Problems()
        layout = Layout("test")
        schedule = SnapshotSchedule(entries=10, log_bytes=1_000_000)
        replica = EtcdReplica(self.etcd, layout, self.journal, schedule)
        lease = Mock(keep_alive=AsyncMock(side_effect=asyncio.Event().wait))
        self.term = LeaderTerm(self.etcd, layout, replica, lease, 1, problems=self.problems)
        self.running = asyncio.create_task(self.term.run())

    async def write(self, command: bytes) -> None:
        await asyncio.wait_for(self.term.propose(command), 600)

    async def resign(self) -> None:
        self.term.resigned.set()
        await self.running
        self.term.close(NotLeaderError(None, None))


@pytest.fixture
async def leader() -> AsyncIterator[Leader]:
    leader = Leader()
    yield leader
    await leader.resign()


async def test_only_the_command_that_etcd_refuses_fails(leader: Leader) -> None:
    before, refused, after = map(leader.term.propose, (b"before", TOO_LARGE, b"after"))
    await asyncio.wait_for(asyncio.gather(before, after), 600)
    with pytest.raises(ProposalRefusedError, match="request is too large"):
        await refused
    assert leader.journal.commands == [b"before", b"after"]


async def test_a_batch_that_is_too_large_is_split_without_a_problem(leader: Leader) -> None:
    commands = [bytes([number]) * (REQUEST_BYTES_MAX // 2) for number in range(4)]
    await asyncio.gather(*map(leader.write, commands))
    assert leader.journal.commands == commands
    assert not leader.problems.problem()


async def test_a_refusal_remains_a_problem_for_some_minutes(leader: Leader) -> None:
    with pytest.raises(ProposalRefusedError):
        await leader.write(TOO_LARGE)
    await leader.write(b"small")
    assert "request is too large" in leader.problems.problem()
    await asyncio.sleep(RECENT_MINUTES * 60)
    assert not leader.problems.problem()


@pytest.mark.parametrize("first_error", [EtcdUnavailableError("timeout"), EtcdFullError("full")])
async def test_a_refused_retry_has_an_unknown_outcome_and_ends_the_term(leader: Leader, first_error: EtcdError) -> None:
    leader.etcd.errors = [first_error]
    with pytest.raises(OutcomeUnknownError, match="request is too large"):
        await leader.write(TOO_LARGE)
    await asyncio.wait_for(leader.running, 600)


async def test_an_append_in_flight_has_an_unknown_outcome_when_the_term_ends(leader: Leader) -> None:
    proposal = leader.term.propose(b"perhaps")
    await asyncio.sleep(0.5)
    await leader.resign()
    assert isinstance(proposal.exception(), OutcomeUnknownError)


async def test_an_append_that_keeps_failing_is_a_problem_until_it_succeeds(leader: Leader) -> None:
    leader.etcd.errors = [EtcdUnavailableError("timeout")] * 100
    proposal = leader.term.propose(b"late")
    await asyncio.sleep(LASTING_S / 2)
    assert not leader.problems.problem()
    await asyncio.sleep(LASTING_S)
    assert leader.problems.problem() == Containing("cannot append", "timeout")
    await proposal
    assert not leader.problems.problem()


async def test_a_refused_read_fails_with_the_cause(leader: Leader) -> None:
    leader.etcd.errors = [EtcdRefusedError("permission denied")]
    with pytest.raises(OutcomeUnknownError, match="permission denied"):
        await leader.term.confirm_read()
    await leader.write(b"the term continues")


async def test_a_refused_snapshot_remains_a_problem_and_writes_continue(
    leader: Leader, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Virtual time does not wait for a thread.
    monkeypatch.setattr(asyncio, "to_thread", AsyncMock(side_effect=lambda encode: encode()))
    for _ in range(11):
        await leader.write(bytes(REQUEST_BYTES_MAX // 5))
    await asyncio.sleep(3_600)
    assert leader.problems.problem() == Containing("snapshot", "request is too large")
