"""Executors under outages: paused leaders, unavailable participants, a full restart, and calls to followers."""

import asyncio
import signal
from pathlib import Path

import pytest

from tests.integration.order_executor.crash_points import CrashPoint
from tests.integration.order_executor.neighbours import addresses, executor_environments, neighbours, resolve_in_doubt
from tests.integration.order_executor.nodes import channel_to, status_of, statuses_when_a_leader_is_known
from tests.integration.order_executor.processes import executor_processes
from tests.support.waiting import eventually_async
from tests.unit.order_executor.world import World, order_id, queued_order
from utils.clocks.history import DATABASE
from utils.pb import two_phase_commit_pb2
from utils.pb.two_phase_commit_pb2_grpc import CoordinatorServiceStub
from utils.rpc.errors import InvalidArgument, NotLeader

# An outage lasts long enough for several retries to fail, and for their backoff to grow.
OUTAGE_S = 1.0


@pytest.mark.slow
@pytest.mark.parametrize(
    "point",
    [
        CrashPoint.BEFORE_PREPARE,
        CrashPoint.ONE_PREPARED,
        CrashPoint.ALL_VOTES_IN,
        CrashPoint.DECISION_COMMITTED,
        CrashPoint.ONE_TOLD,
        CrashPoint.ALL_TOLD,
    ],
)
async def test_a_paused_leader_that_resumes_after_its_successor_has_no_effect(
    point: CrashPoint, tmp_path: Path
) -> None:
    """The leader is paused at a crash point, and resumes after its successor has completed all its orders."""
    world = World({"Book A": 100}, declined=[2])
    world.queue.put(*(queued_order(number) for number in range(6)))
    marker = tmp_path / "caught"
    async with neighbours(world) as served:
        environments = executor_environments(served, str(tmp_path))
        command = ("tests.integration.order_executor.crashing_executor", point, DATABASE, "SIGSTOP", str(marker))
        async with executor_processes(environments, tmp_path, command) as processes:
            await eventually_async(
                lambda: world.queue.is_done and marker.exists(), "another leader completes the orders"
            )
            epoch = world.queue.highest_epoch
            assert epoch > 1
            processes[marker.read_text()].send_signal(signal.SIGCONT)
            await statuses_when_a_leader_is_known(environments)
            world.queue.put(*(queued_order(number) for number in range(6, 12)))
            await eventually_async(lambda: world.queue.is_done, "later orders complete too")
            await resolve_in_doubt(world, addresses(environments))
    world.assert_consistent()
    approved = {order_id for order_id, result in world.queue.results.items() if result.approved}
    assert approved == {order_id(number) for number in range(12) if number != 2}


@pytest.mark.slow
async def test_decisions_survive_a_crash_of_all_executors(tmp_path: Path) -> None:
    world = World(declined=[1])
    world.queue.put(queued_order(0), queued_order(1))

    async with neighbours(world) as served:
        environments = executor_environments(served, str(tmp_path))
        async with executor_processes(environments, tmp_path) as processes:
            world.payment.is_down = True
            await eventually_async(lambda: len(world.database.received) > 0, "an attempt is under way")
            # The payment service recovers in time to vote, but fails again before the decision.
            await served.stop("queue")
            decided = asyncio.Event()

            async def no_decision(method: str, _messages: object) -> None:
                world.payment.is_down = method == "decide"
                if method == "decide":
                    decided.set()

            world.payment.on_arrival = no_decision
            world.payment.is_down = False
            await asyncio.wait_for(decided.wait(), 20)
            for process in processes.values():
                process.kill()
            for process in processes.values():
                await process.wait()
        assert world.queue.results == {}
        world.payment.on_arrival = None
        world.payment.is_down = False
        await served.start("queue")
        async with executor_processes(environments, tmp_path):
            await eventually_async(lambda: world.queue.is_done, "the decided orders complete")
            await resolve_in_doubt(world, addresses(environments))
    world.assert_consistent()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["queue", "database", "payment"])
async def test_orders_resume_when_a_dependency_recovers_at_the_same_address(name: str, tmp_path: Path) -> None:
    world = World()
    async with neighbours(world) as served:
        environments = executor_environments(served, str(tmp_path))
        async with executor_processes(environments, tmp_path):
            world.queue.put(queued_order(0))
            await eventually_async(lambda: world.queue.is_done, "the first order completes")
            await served.stop(name)
            world.queue.put(*(queued_order(number) for number in range(1, 20)))
            await asyncio.sleep(OUTAGE_S)
            assert len(world.queue.results) == 1
            recovered_at = asyncio.get_running_loop().time()
            await served.start(name)
            await eventually_async(lambda: world.queue.is_done, "the others complete")
            # An order must complete within 3 s of the recovery, whichever service was down.
            assert asyncio.get_running_loop().time() - recovered_at < 3
            await resolve_in_doubt(world, addresses(environments))
    world.assert_consistent()


@pytest.mark.slow
async def test_only_the_leader_resolves_inquiries_and_every_node_reports_its_status(tmp_path: Path) -> None:
    world = World()
    world.queue.put(*(queued_order(number) for number in range(3)))
    async with neighbours(world) as served:
        environments = executor_environments(served, str(tmp_path))
        async with executor_processes(environments, tmp_path):
            await eventually_async(lambda: world.queue.is_done, "all orders complete")
            statuses = await statuses_when_a_leader_is_known(environments)
            leader = next(address for address, status in statuses.items() if status.is_leader)
            assert statuses[leader].epoch == world.queue.highest_epoch

            attempt = two_phase_commit_pb2.Attempt(order_id=order_id(0), epoch=statuses[leader].epoch, number=9)
            for address in statuses:
                async with channel_to(address) as channel:
                    stub = CoordinatorServiceStub(channel)
                    request = two_phase_commit_pb2.ResolveRequest(attempts=[attempt])
                    if address == leader:
                        (resolution,) = (await stub.Resolve(request, timeout=5)).resolutions
                        assert resolution.attempt == attempt
                        assert resolution.kind == two_phase_commit_pb2.Resolution.KIND_ABORTED
                        with pytest.raises(InvalidArgument):
                            await stub.Resolve(
                                two_phase_commit_pb2.ResolveRequest(attempts=[attempt] * 2_000), timeout=5
                            )
                    else:
                        with pytest.raises(NotLeader) as redirect:
                            await stub.Resolve(request, timeout=5)
                        assert redirect.value.leader_address == leader

            async def has_finished() -> bool:
                return (await status_of(leader)).orders_finished >= 3

            await eventually_async(has_finished, "the leader has finished all orders")
            assert (await status_of(leader)).orders_in_flight == 0
