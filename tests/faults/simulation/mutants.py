"""All mutants of the Raft implementation."""

from tests.faults.simulation import (
    mutants_elections,
    mutants_founding,
    mutants_lasting_faults,
    mutants_membership,
    mutants_operations,
    mutants_recovery,
    mutants_replication,
    mutants_runtime,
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
)
