"""Marks one file in this process."""

import ctypes
import importlib
import random
from pathlib import Path

from tests.faults.marking.finding import Finding
from tests.faults.marking.submission import Broken, Submission
from tests.faults.marking.verdict import Verdict


def mark(assignment: str, path: Path, recording: Path, running_line: ctypes.c_int, stage: str | None = None) -> Verdict:
    """Writes `recording` only if there is a counterexample. Exits with a message if it cannot, or has no `stage`."""
    module = importlib.import_module(f"tests.faults.marking.{assignment}")
    if stage is not None and stage not in (stages := getattr(module, "STAGES", ())):
        raise SystemExit(f"{assignment} has no stage {stage!r}. Its stages are: {', '.join(stages) or 'none'}.")
    random.seed(0)
    try:
        submission = Submission(path, running_line)
        for name in module.NAMES:
            submission.find(name)
        finding: Finding = module.search(submission) if stage is None else module.search(submission, stage)
    except Broken as broken:
        return Verdict(0, *broken.fault)
    if finding.fault is None:
        return Verdict(finding.states, stages=finding.stages)
    assert finding.handout is not None
    steps = tuple(step.text for step in finding.handout.steps)
    ending = f'The property "{finding.fault.guarantee}" is broken: {finding.fault.what}.'
    finding.handout.tell(f"{ending} {finding.hint}" if finding.hint else ending)
    finding.handout.write(recording, finding.clusters, "A counterexample", f"Your code: {path.name}", module.THEORY)
    return Verdict(finding.states, *finding.fault, steps, str(recording.resolve()), finding.stages, finding.hint)
