"""The result of marking one file."""

from dataclasses import dataclass


@dataclass(frozen=True)
class StageVerdict:
    name: str
    passed: bool
    # Each property "holds" or is "broken". A run ends at its first fault, so the others are then "undecided".
    properties: dict[str, str]


@dataclass(frozen=True)
class Verdict:
    """The fields are those of the JSON output."""

    # The number of states that were visited.
    states: int = 0
    # The broken property and what breaks it. Both are None if the file passes.
    property: str | None = None
    message: str | None = None
    # The counterexample in words, and the path of its recording. A file that cannot be run has neither.
    steps: tuple[str, ...] = ()
    recording: str | None = None
    # The stages that were marked, if the assignment has any. The counterexample is of the first one that fails.
    stages: tuple[StageVerdict, ...] = ()
    # Where to look for the cause, if the marker can tell.
    hint: str | None = None
    # The number of the step at which the code went wrong, from 1, if the marker can tell.
    wrong_step: int | None = None
