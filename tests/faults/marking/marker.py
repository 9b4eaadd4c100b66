"""Marks one file in this process."""

import ctypes
import random
from pathlib import Path

from tests.faults.marking import participant, raft_rules, vector_clocks
from tests.faults.marking.submission import Broken, Submission
from tests.faults.marking.verdict import Verdict

_MODULES = {"vector_clocks": vector_clocks, "raft_rules": raft_rules, "participant": participant}


def mark(assignment: str, path: Path, recording: Path, running_line: ctypes.c_int) -> Verdict:
    """Writes `recording` only if there is a counterexample. Exits with a message if it cannot be written."""
    module = _MODULES[assignment]
    random.seed(0)
    try:
        submission = Submission(path, running_line)
        for name in module.NAMES:
            submission.find(name)
        finding = module.search(submission)
    except Broken as broken:
        return Verdict(0, *broken.fault)
    if finding.fault is None:
        return Verdict(finding.states)
    steps = tuple(step.text for step in finding.handout.steps)
    finding.handout.tell(f'The property "{finding.fault.guarantee}" is broken: {finding.fault.what}.')
    finding.handout.write(recording, finding.clusters, "A counterexample", f"Your code: {path.name}", module.THEORY)
    return Verdict(finding.states, *finding.fault, steps, str(recording.resolve()))
