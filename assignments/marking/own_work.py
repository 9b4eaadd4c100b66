"""What a submission must not use. This catches a student who imports the answer, but not one who copies it."""

import functools
import sys
from pathlib import Path

from assignments.marking.tasks import ROOT

_ANSWERS = (
    "utils/clocks",
    "utils/raft",
    "utils/two_phase_commit",
    "assignments/marking/raft_specification.py",
    "assignments/marking/raft_node/solutions",
    "assignments/marking/solutions",
    "tests/faults/model/participant.py",
)


def may_import(module: str) -> bool:
    """Allows only the standard library, so that a file gets the same verdict in the handout and in the repository."""
    # Pickle imports the module of the student's own classes.
    return module == "submission" or module.partition(".")[0] in sys.stdlib_module_names


@functools.cache
def answer_in(filename: str) -> str | None:
    """Returns the file's path in the repository if it has the bookstore's version of a task, or a model answer."""
    path = Path(filename).resolve()
    return str(path.relative_to(ROOT)) if any(path.is_relative_to(ROOT / each) for each in _ANSWERS) else None
