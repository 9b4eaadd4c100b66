"""The four stages: their faults, their properties, and the effort that the marker spends on each."""

from typing import NamedTuple


class Stage(NamedTuple):
    name: str
    # The budget, in calls of the student's nodes. Unlike a time limit, it gives the same verdict on every machine.
    calls: int
    proposes: bool = False
    restarts: bool = False
    reorders: bool = False

    @property
    def properties(self) -> tuple[str, ...]:
        return (
            "election safety",
            *(_OF_THE_LOG if self.proposes else ()),
            *(["persistence"] if self.restarts else []),
            "leader election",
            "stable leader",
            *(["progress"] if self.proposes else []),
            "economy",
            *(["election timer"] if self.reorders else []),
        )


_OF_THE_LOG = (
    "leader append-only",
    "log matching",
    "leader completeness",
    "state machine safety",
    "durable commit",
    "validity",
)
STAGES = {
    stage.name: stage
    for stage in (
        Stage("elections", 25_000),
        Stage("replication", 70_000, proposes=True),
        Stage("persistence", 35_000, proposes=True, restarts=True),
        Stage("unreliable", 63_000, proposes=True, restarts=True, reorders=True),
    )
}
