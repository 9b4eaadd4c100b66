"""The statistics of a run, and the check that it had enough activity to be meaningful."""

from collections.abc import Sequence
from dataclasses import dataclass

from tests.faults.linearizability.history import History


@dataclass(frozen=True)
class Report:
    """The statistics of one run. `terms` is the number of Raft terms that began during the run."""

    histories: Sequence[History]
    # For each fault, the number of responses that arrived before the next fault. If there are several histories, the
    # one with the fewest responses counts.
    answered: Sequence[int]
    terms: int

    def require(self, *, answered_min: int) -> None:
        """Fails if the run had too little traffic or too few elections. Such a run is trivially linearizable."""
        for number, answered in enumerate(self.answered, start=1):
            assert answered >= answered_min, f"{answered} operations were answered at fault {number}: too few"
        assert self.terms * 2 >= len(self.answered), (
            f"{len(self.answered)} faults led to {self.terms} new terms: too few"
        )

    def __str__(self) -> str:
        operations = sum(len(history.operations) for history in self.histories)
        answered = sum(history.answered_count for history in self.histories)
        return (
            f"{operations} operations on {len(self.histories)} objects are linearizable, {operations - answered} of "
            f"them without a response, under {len(self.answered)} faults, with {min(self.answered)} responses or more "
            f"at each, and {self.terms} new terms"
        )
