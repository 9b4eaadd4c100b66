"""Executors as real processes. tests/faults/system/test_executors.py covers their crashes and outages."""

from pathlib import Path

import pytest

from tests.integration.order_executor.neighbours import executor_environments, neighbours
from tests.integration.order_executor.nodes import channel_to, status_of, statuses_when_a_leader_is_known
from tests.integration.order_executor.processes import executor_processes
from tests.support.order_executor.world import World, order_id, queued_order
from tests.support.waiting import eventually_async
from utils.pb import two_phase_commit_pb2
from utils.pb.two_phase_commit_pb2_grpc import CoordinatorServiceStub
from utils.rpc.errors import InvalidArgument, NotLeader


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
