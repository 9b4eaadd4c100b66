"""The cells of the table that are the only test of a rule above Raft."""

import pytest

from tests.faults.system.run import simulate
from tests.faults.system.table import CELLS

NAMES = {
    "bully-link": "bully/link/order_executor.leader-order_executor.follower/cut",
    "dns": "raft/dns/db_node.leader-hung/dead",
    "deleted-journal": "raft/disk/payment.leader/deleted",
    "slow-journal": "raft/disk/payment.leader/slow",
    "postgres-link": "raft/link/order_queue.leader-postgres/dead",
}


@pytest.mark.slow
@pytest.mark.parametrize("case", NAMES)
def test_the_shop_sells_and_names_the_fault(case: str) -> None:
    cell = CELLS[NAMES[case]]
    simulate(cell.play, cell.setup)
