"""Two mutants of Raft's simulation, which the random runs of the whole system must find too."""

from dataclasses import replace

from tests.faults.simulation import mutants_failovers as in_raft

_FAILOVERS = "tests/faults/system/test_failovers.py::test_"

doubles_timeouts_with_each_pause = replace(
    in_raft.doubles_timeouts_with_each_pause,
    killer=f"{_FAILOVERS}a_failover_stays_quick_while_the_machine_keeps_pausing",
)
takes_any_message_for_a_response = replace(
    in_raft.takes_any_message_for_a_response,
    killer=f"{_FAILOVERS}a_connection_that_swallows_its_messages_is_replaced",
)
