"""All mutants of the order-processing code."""

from tests.orders import mutants_commit, mutants_queue, mutants_refunds
from tests.simulation.mutation import mutants_in

MUTANTS = mutants_in(mutants_queue, mutants_commit, mutants_refunds)
