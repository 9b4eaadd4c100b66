"""All bugs that are planted on the way of an order."""

from tests.orders import mutants_commit, mutants_queue, mutants_refunds
from tests.simulation.mutation import bugs_in

MUTANTS = bugs_in(mutants_queue, mutants_commit, mutants_refunds)
