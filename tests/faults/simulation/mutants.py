"""All mutants of the Raft implementation."""

from tests.faults.simulation import (
    mutants_elections,
    mutants_failovers,
    mutants_founding,
    mutants_lasting_faults,
    mutants_membership,
    mutants_operations,
    mutants_recovery,
    mutants_replication,
    mutants_runtime,
    mutants_slowness,
    mutants_storage,
)
from tests.faults.simulation.mutation import mutants_in

MUTANTS = mutants_in(
    mutants_elections,
    mutants_replication,
    mutants_membership,
    mutants_storage,
    mutants_runtime,
    mutants_recovery,
    mutants_founding,
    mutants_lasting_faults,
    mutants_operations,
    mutants_slowness,
    mutants_failovers,
)

# The random runs must find these mutants too, which shows that they create the conditions for them.
FOUND_BY_RANDOM_RUNS = (
    mutants_operations.leads_before_its_term_is_durable,
    mutants_operations.joins_without_doubt,
    mutants_operations.counts_on_peers_that_have_not_responded,
    mutants_operations.checks_a_removal_before_it_waits,
    *mutants_in(mutants_slowness, mutants_failovers),
)
