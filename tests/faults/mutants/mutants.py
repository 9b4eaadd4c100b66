"""All mutants of the order-processing code."""

from tests.faults.mutants import (
    mutants_clocks,
    mutants_commit,
    mutants_failovers,
    mutants_lasting,
    mutants_queue,
    mutants_refunds,
    mutants_slow,
    mutants_system,
    mutants_values,
)
from tests.faults.simulation.mutation import mutants_in

MUTANTS = mutants_in(
    mutants_clocks,
    mutants_queue,
    mutants_commit,
    mutants_refunds,
    mutants_lasting,
    mutants_system,
    mutants_slow,
    mutants_failovers,
    mutants_values,
)
