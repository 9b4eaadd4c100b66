"""Scripted tests for interleavings that random testing rarely reaches.

More such tests are in test_leadership (a participant is down for more than three tries), test_rotation (a slow order),
tests/integration/db_node/test_replication (a stale primary gets a Prepare), and
tests/integration/order_executor/test_bully_election (epoch raises and partitions).
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from unittest import mock

import pytest

from order_executor.servicer import ExecutorServicer
from tests.support.order_executor.setup import Setup
from tests.support.order_executor.world import Message, World, order_id, queued_order
from tests.support.waiting import eventually_async
from utils.domain.order import Reason
from utils.pb import two_phase_commit_pb2 as pb
from utils.rpc.errors import NotLeader
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.convert import attempt_to_proto, resolution_from_proto
from utils.two_phase_commit.decision_log import RecordDecision
from utils.two_phase_commit.messages import Attempt, Decision, ResolutionKind, Transaction

ORDER = order_id(1)


@contextlib.asynccontextmanager
async def two_executors(world: World) -> AsyncIterator[tuple[Setup, Setup]]:
    """Yields two executors that share one log. The first is the leader of term 1."""
    first = Setup(world)
    second = Setup(world, decisions=first.decisions)
    second.node.become(term=1, ready=False)
    async with first.running(), second.running():
        yield first, second


async def ask(setup: Setup, attempt: Attempt) -> ResolutionKind:
    """Asks the executor in `setup` for the outcome of an in-doubt attempt.

    Raises NotLeader if that executor is a follower.
    """
    servicer = ExecutorServicer(setup.executor._election, setup.executor, archive=mock.Mock())
    response = await servicer.Resolve(pb.ResolveRequest(attempts=[attempt_to_proto(attempt)]), None)
    return resolution_from_proto(response.resolutions[0]).kind


@pytest.mark.parametrize("declined", [[], [1]], ids=["COMMIT", "REJECT"])
async def test_a_proposal_that_times_out_and_commits_later_is_delivered(declined: list[int]) -> None:
    world = World(declined=declined)
    setup = Setup(world)
    setup.node.fates.extend(["late"] * 3)
    # Use only one order, so that all three pending proposals are for the same order.
    world.queue.put(queued_order(1))
    async with setup.running():
        await eventually_async(lambda: len(setup.node.commands) == 3, "the proposal is repeated")
        assert len(set(setup.node.commands)) == 1
        # No participant has received a decision, and an inquiry gets "undecided".
        assert not [message for message in world.database.received if isinstance(message, Decision)]
        assert await ask(setup, Attempt(ORDER, 1, 1)) is ResolutionKind.UNDECIDED
        setup.node.commit_late()
        await setup.all_complete()
    assert world.queue.results[ORDER].approved is not bool(declined)
    decision = setup.decisions.decision(ORDER)
    assert decision is not None
    assert decision.attempt == Attempt(ORDER, 1, 1)
    # Only the proposal was retried, not the Prepare.
    assert sum(isinstance(message, Transaction) for message in world.database.received) == 1


async def test_only_the_leader_resolves_an_inquiry_and_never_too_early() -> None:
    world = World()
    world.queue.put(queued_order(1))
    votes = asyncio.Event()

    async def hold(method: str, _messages: Sequence[Message]) -> None:
        if method == "prepare":
            await votes.wait()

    world.payment.on_arrival = hold
    async with two_executors(world) as (a, b):
        first, second = Attempt(ORDER, 1, 1), Attempt(ORDER, 2, 1)
        await eventually_async(lambda: world.database.memory.in_doubt == (first,), "the database is in doubt")
        # After the database has voted but before the COMMIT, ask both the leader and a follower for the outcome.
        assert await ask(a, first) is ResolutionKind.UNDECIDED
        with pytest.raises(NotLeader):
            await ask(b, first)
        # Executor b is now the leader, but executor a has not noticed. Executor a must not be able to decide an order.
        b.node.become(term=2, ready=True)
        await eventually_async(lambda: world.database.memory.in_doubt == (second,), "it has voted for the new leader")
        for own_and_later in (first, second):
            assert await ask(a, own_and_later) is ResolutionKind.UNDECIDED
        # Executor a learns that it is deposed. The test then asks executor b about three epochs: an old one, the
        # current one and a future one.
        a.node.become(term=2, ready=False)
        with pytest.raises(NotLeader):
            await ask(a, first)
        assert await ask(b, first) is ResolutionKind.ABORTED
        assert await ask(b, second) is ResolutionKind.UNDECIDED
        assert await ask(b, Attempt(ORDER, 3, 1)) is ResolutionKind.UNDECIDED
        votes.set()
        await b.all_complete()
        assert await ask(b, second) is ResolutionKind.COMMITTED
        assert await ask(b, first) is ResolutionKind.ABORTED


@pytest.mark.parametrize(
    ("decided", "stored"),
    [
        (Reason("out_of_stock", "“A\0B” is sold out."), Reason("out_of_stock", "“AB” is sold out.")),
        (Reason("x" * 101, "y" * 501, "z" * 501), Reason("x" * 100, "y" * 500, "z" * 500)),
        (Reason(" ", "No."), Reason("rejected", "No.")),
    ],
    ids=["a NUL", "too long", "no code"],
)
async def test_a_recorded_rejection_completes_whatever_its_reason_holds(decided: Reason, stored: Reason) -> None:
    world = World()
    world.queue.put(queued_order(1))
    setup = Setup(world, term=2)
    setup.decisions.record(RecordDecision(OrderDecision(Attempt(ORDER, 1, 1), 1, commit=False, reasons=(decided,))))
    async with setup.running():
        await setup.all_complete()
    assert world.queue.records[ORDER].reasons == (stored,)
