"""What the search of one assignment has found."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from assignments.marking.verdict import StageVerdict
from tests.faults.model.invariants import Fault
from tests.support.handout import Handout


class Misstep(NamedTuple):
    """The step of a counterexample at which the student's code went wrong. The first step has the number 1."""

    number: int
    what: str


@dataclass(frozen=True)
class Finding:
    """With a fault, `handout` has the run that leads to it, and `clusters` names the nodes to draw."""

    states: int
    fault: Fault | None = None
    handout: Handout | None = None
    clusters: Mapping[str, Sequence[str]] = field(default_factory=dict)
    stages: tuple[StageVerdict, ...] = ()
    hint: str | None = None
    misstep: Misstep | None = None
