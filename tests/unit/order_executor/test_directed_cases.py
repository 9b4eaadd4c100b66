"""Cases that chance meets rarely, each told step by step.

More of them: a participant that is down for longer than three tries (test_leadership), rotation with one slow order
(test_rotation), a stale primary that is asked for a vote (tests/integration/db_node/test_replication), Bully's raise
and split (tests/integration/order_executor/test_bully_election).
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence

import pytest

from order_executor.servicer import ExecutorServicer
from tests.support.waiting import eventually_async
from tests.unit.order_executor.setup import Setup
from tests.unit.order_executor.world import Message, World, order_id, queued_order
from utils.pb import two_phase_commit_pb2 as pb
from utils.rpc.errors import NotLeader
from utils.two_phase_commit.convert import attempt_to_proto, resolution_from_proto
from utils.two_phase_commit.messages import Attempt, Decision, ResolutionKind, Transaction

ORDER = order_id(1)


@contextlib.asynccontextmanager
async def two_executors(world: World) -> AsyncIterator[tuple[Setup, Setup]]:
    """Of one log; the first leads term 1."""
    first = Setup(world)
    second = Setup(world, decisions=first.decisions)
    second.node.become(term=1, ready=False)
    async with first.running(), second.running():
        yield first, second


async def ask(setup: Setup, attempt: Attempt) -> ResolutionKind:
    """As a participant in doubt does, of one node and no other. Raises NotLeader."""
    servicer = ExecutorServicer(setup.executor._election, setup.executor)
    response = await servicer.Resolve(pb.ResolveRequest(attempts=[attempt_to_proto(attempt)]), None)
    return resolution_from_proto(response.resolutions[0]).kind


@pytest.mark.parametrize("declined", [[], [1]], ids=["COMMIT", "REJECT"])
async def test_a_decision_whose_answer_is_withheld_beyond_the_time_out_and_then_commits(declined: list[int]) -> None:
    world = World(declined=declined)
    setup = Setup(world)
    setup.node.fates.extend(["late"] * 3)
    # Nothing else is proposed while the three are open.
    world.queue.put(queued_order(1))
    async with setup.running():
        await eventually_async(lambda: len(setup.node.proposals) == 3, "the proposal is repeated")
        assert len(set(setup.node.proposals)) == 1
        # Nobody has heard of a decision, and whoever asks is told to wait.
        assert not [message for message in world.database.heard if isinstance(message, Decision)]
        assert await ask(setup, Attempt(ORDER, 1, 1)) is ResolutionKind.UNDECIDED
        setup.node.commit_late()
        await setup.all_end()
    assert world.queue.results[ORDER].approved is not bool(declined)
    decision = setup.decisions.decision(ORDER)
    assert decision is not None
    assert decision.attempt == Attempt(ORDER, 1, 1)
    # Nothing but the proposal was repeated.
    assert sum(isinstance(message, Transaction) for message in world.database.heard) == 1


async def test_a_participant_in_doubt_is_answered_by_the_leader_alone_and_never_too_early() -> None:
    world = World()
    world.queue.put(queued_order(1))
    votes = asyncio.Event()

    async def hold(method: str, _messages: Sequence[Message]) -> None:
        if method == "prepare":
            await votes.wait()

    world.payment.on_arrival = hold
    async with two_executors(world) as (a, b):
        first, second = Attempt(ORDER, 1, 1), Attempt(ORDER, 2, 1)
        await eventually_async(lambda: world.database.memory.in_doubt == (first,), "it has voted, and hears nothing")
        # Between its vote and COMMIT; then a follower.
        assert await ask(a, first) is ResolutionKind.UNDECIDED
        with pytest.raises(NotLeader):
            await ask(b, first)
        # B leads, and A has not heard of it: what it still does for its attempt ends nothing, nor does what it says.
        b.node.become(term=2, ready=True)
        await eventually_async(lambda: world.database.memory.in_doubt == (second,), "it has voted for the new leader")
        for own_and_later in (first, second):
            assert await ask(a, own_and_later) is ResolutionKind.UNDECIDED
        # Now it knows. Then the new one, about the old epoch, its own, and one that it has not heard of.
        a.node.become(term=2, ready=False)
        with pytest.raises(NotLeader):
            await ask(a, first)
        assert await ask(b, first) is ResolutionKind.ABORTED
        assert await ask(b, second) is ResolutionKind.UNDECIDED
        assert await ask(b, Attempt(ORDER, 3, 1)) is ResolutionKind.UNDECIDED
        votes.set()
        await b.all_end()
        assert await ask(b, second) is ResolutionKind.COMMITTED
        assert await ask(b, first) is ResolutionKind.ABORTED
