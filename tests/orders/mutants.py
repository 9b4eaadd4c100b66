"""All mutants of the order-processing code."""

from tests.orders import mutants_commit, mutants_queue, mutants_refunds
from tests.simulation.mutation import bugs_in

MUTANTS = bugs_in(mutants_queue, mutants_commit, mutants_refunds)
