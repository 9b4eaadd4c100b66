"""A participant in doubt asks for the decision on each prepared attempt, and applies the decisions that it gets."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any, cast

import pytest

from tests.support.two_phase_commit.builders import abort, attempt, commit
from tests.unit.two_phase_commit_participant.in_doubt import InDoubtParticipant
from utils.pb import two_phase_commit_pb2 as pb, two_phase_commit_pb2_grpc
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import Internal, NotLeader, Unavailable
from utils.rpc.server import RpcServer
from utils.two_phase_commit.convert import attempt_from_proto, resolution_to_proto
from utils.two_phase_commit.io.inquiry import InDoubtInquiry
from utils.two_phase_commit.io.participant_service import LocalParticipant
from utils.two_phase_commit.messages import Attempt, Resolution, ResolutionKind

IN_DOUBT_S = 0.1


class Coordinator(two_phase_commit_pb2_grpc.CoordinatorServiceServicer):
    """Returns scripted resolutions, and "undecided" for all other attempts."""

    def __init__(self) -> None:
        self.known: dict[Attempt, ResolutionKind] = {}
        self.asked: asyncio.Queue[list[Attempt]] = asyncio.Queue()
        self.error: Exception | None = None

    async def Resolve(self, request: pb.ResolveRequest, context: Any) -> pb.ResolveResponse:
        attempts = [attempt_from_proto(message) for message in request.attempts]
        self.asked.put_nowait(attempts)
        if self.error is not None:
            raise self.error
        kinds = [self.known.get(of, ResolutionKind.UNDECIDED) for of in attempts]
        resolutions = [Resolution(of, kind) for of, kind in zip(attempts, kinds, strict=True)]
        return pb.ResolveResponse(resolutions=[resolution_to_proto(resolution) for resolution in resolutions])


@pytest.fixture
async def coordinator() -> AsyncIterator[tuple[Coordinator, ClusterChannel]]:
    servicer = Coordinator()
    server = RpcServer("127.0.0.1:0", node_id="order_executor_1")
    two_phase_commit_pb2_grpc.add_CoordinatorServiceServicer_to_server(servicer, server)
    await server.start()
    channel = ClusterChannel([f"127.0.0.1:{server.port}"])
    yield servicer, channel
    await channel.close()
    await server.stop(grace_s=0)


@contextlib.asynccontextmanager
async def asking(participant: InDoubtParticipant, channel: ClusterChannel) -> AsyncIterator[None]:
    inquiry = InDoubtInquiry(channel, cast("LocalParticipant", participant), in_doubt_s=IN_DOUBT_S)
    task = asyncio.create_task(inquiry.run())
    try:
        async with asyncio.timeout(20):
            yield
        assert not task.done()
    finally:
        task.cancel()
        await asyncio.wait((task,))


async def test_it_applies_resolved_decisions_and_asks_again_about_the_rest(
    coordinator: tuple[Coordinator, ClusterChannel],
) -> None:
    servicer, channel = coordinator
    servicer.known = {attempt(order=1): ResolutionKind.COMMITTED}
    participant = InDoubtParticipant(attempt(order=1), attempt(order=2))
    started_at = asyncio.get_running_loop().time()
    async with asking(participant, channel):
        assert await servicer.asked.get() == [attempt(order=1), attempt(order=2)]
        assert asyncio.get_running_loop().time() - started_at >= IN_DOUBT_S
        await participant.progress.wait()
        assert participant.decided == [commit(attempt(order=1))]
        servicer.known = {attempt(order=2): ResolutionKind.ABORTED}
        participant.progress.clear()
        await participant.progress.wait()
    assert participant.decided[1:] == [abort(attempt(order=2))]


@pytest.mark.parametrize("error", [Unavailable("the database is down"), NotLeader("a follower")])
async def test_it_keeps_asking_while_the_coordinator_is_unavailable(
    coordinator: tuple[Coordinator, ClusterChannel], error: Exception
) -> None:
    servicer, channel = coordinator
    servicer.error = error
    servicer.known = {attempt(): ResolutionKind.COMMITTED}
    participant = InDoubtParticipant(attempt())
    async with asking(participant, channel):
        await servicer.asked.get()
        assert participant.decided == []
        servicer.error = None
        await participant.progress.wait()
    assert participant.decided == [commit(attempt())]


async def test_a_decision_that_cannot_be_carried_out_is_asked_for_again(
    coordinator: tuple[Coordinator, ClusterChannel],
) -> None:
    servicer, channel = coordinator
    servicer.known = {attempt(): ResolutionKind.COMMITTED}
    participant = InDoubtParticipant(attempt())
    participant.errors = [Unavailable("no majority")]
    async with asking(participant, channel):
        await participant.progress.wait()
    assert participant.decided == [commit(attempt())]
    assert servicer.asked.qsize() >= 2


async def test_a_presumed_abort_is_ignored_if_the_commit_has_overtaken_it(
    coordinator: tuple[Coordinator, ClusterChannel],
) -> None:
    servicer, channel = coordinator
    overtaken, other = attempt(order=1), attempt(order=2)
    servicer.known = dict.fromkeys((overtaken, other), ResolutionKind.ABORTED)
    servicer.error = NotLeader("an election is going on")
    participant = InDoubtParticipant(overtaken, other)
    async with asking(participant, channel):
        await servicer.asked.get()
        await participant.decide([commit(overtaken)])
        participant.progress.clear()
        servicer.error = None
        await participant.progress.wait()
    assert participant.decided == [commit(overtaken), abort(other)]


async def test_a_decision_that_meets_a_bug_keeps_no_other_order_in_doubt(
    coordinator: tuple[Coordinator, ClusterChannel],
) -> None:
    servicer, channel = coordinator
    servicer.known = dict.fromkeys((attempt(order=1), attempt(order=2)), ResolutionKind.ABORTED)
    participant = InDoubtParticipant(*servicer.known)
    # The batch fails, and so does the first order alone.
    participant.errors = [Internal("a bug"), Internal("a bug")]
    async with asking(participant, channel):
        await participant.progress.wait()
        assert participant.decided == [abort(attempt(order=2))]
