"""The sample of `make sim` that runs with every test suite."""

import pytest

from tests.faults.system import seeds, states
from tests.faults.system.run import simulate
from tests.faults.system.table import CELLS


@pytest.mark.parametrize(
    "name",
    [
        "raft/node/order_queue.leader/silent",
        "raft/node/db_node.leader/slow",
        "raft/node/payment.leader/silent",
        "raft/disk/order_queue.leader/hung",
        "raft/disk/order_executor.leader/deleted",
        "raft/disk/db_node.leader/truncated",
        "raft/disk/db_node.all/slow",
        "raft/disk/payment.leader/full",
        "raft/link/order_executor.leader-db_node.leader/cut",
        "raft/link/order_executor.leader-payment.leader/cut",
        "raft/link/db_node.leader-order_queue.leader/erroring",
        "raft/link/orchestrator-order_queue.leader/silent",
    ],
)
def test_a_lasting_fault_does_not_stop_the_shop_and_status_names_it(name: str) -> None:
    simulate(CELLS[name].play, CELLS[name].setup)


@pytest.mark.parametrize("seed", [*range(5), 46, pytest.param(49, marks=pytest.mark.slow)])
def test_the_guarantees_hold_in_each_plot(seed: int) -> None:
    simulate(*seeds.plan(seed), seed=seed)


# Not in CI: it simulates a whole shop for seconds, for a rare condition.
@pytest.mark.slow
def test_a_new_leader_of_the_queue_hands_out_no_refund_that_is_already_complete() -> None:
    seed = 844_563_163_105
    simulate(*seeds.plan(seed), seed=seed)


# Not in CI, for the same reason.
@pytest.mark.slow
@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(390_605_014_675, id="a stuck order in a small queue"),
        pytest.param(390_605_014_791, id="the same with one executor"),
        pytest.param(1_075_610_904_542, id="an added participant while payment hangs"),
        pytest.param(956_270_613_073, id="the same with one order in flight"),
        pytest.param(766_379_124_575, id="a removed participant has left commits unacknowledged"),
        pytest.param(390_605_014_788, id="new orders wait for those of a recovered queue"),
    ],
)
def test_the_guarantees_hold_with_a_seed_that_once_failed(seed: int) -> None:
    simulate(*seeds.plan(seed), seed=seed)


def test_the_guarantees_hold_under_aimed_faults_with_small_thresholds() -> None:
    reached: set[str] = set()
    for seed in (8, 21):
        reached |= states.reached(simulate(*seeds.plan(seed), seed=seed).events)
    assert reached >= {
        "decisions are garbage-collected",
        "the queue restores a paged snapshot",
        "the queue evicts orders",
        "the queue refuses an order",
        "the queue records a rejection",
        "the power fails after an acknowledgement",
        "a reset loses a response",
        "a deposed leader runs beside its successor",
    }


# Not in CI: its seeds take seconds each. In CI, tests/integration/raft adds and removes nodes.
@pytest.mark.slow
def test_the_guarantees_hold_while_clusters_grow_and_shrink() -> None:
    reached: set[str] = set()
    for seed in (23, 25):
        reached |= states.reached(simulate(*seeds.plan(seed), seed=seed).events)
    assert reached >= states.OF_MEMBERSHIP.keys()
