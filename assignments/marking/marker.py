"""Marks one file in this process."""

import ctypes
import importlib
import random
from pathlib import Path

import msgspec

from assignments.marking.finding import Finding, Misstep
from assignments.marking.submission import Broken, Submission
from assignments.marking.verdict import Verdict
from tests.support.handout import Handout


def mark(assignment: str, path: Path, recording: Path, running_line: ctypes.c_int, stage: str | None = None) -> Verdict:
    """Writes `recording` only if there is a counterexample. Exits with a message if it cannot, or has no `stage`."""
    module = importlib.import_module(f"assignments.marking.{assignment}")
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
    hint = finding.hint
    if finding.misstep:
        _point_out(finding.misstep, finding.handout)
        pointer = f"Your code goes wrong in step {finding.misstep.number}: {finding.misstep.what}."
        hint = f"{hint} {pointer}" if hint else pointer
    steps = tuple(step.text for step in finding.handout.steps)
    ending = f'The property "{finding.fault.guarantee}" is broken: {finding.fault.what}.'
    finding.handout.tell(f"{ending} {hint}" if hint else ending)
    finding.handout.write(recording, finding.clusters, "A counterexample", f"Your code: {path.name}", module.THEORY)
    wrong_step = finding.misstep.number if finding.misstep else None
    return Verdict(finding.states, *finding.fault, steps, str(recording.resolve()), finding.stages, hint, wrong_step)


def _point_out(misstep: Misstep, handout: Handout) -> None:
    step = handout.steps[misstep.number - 1]
    handout.steps[misstep.number - 1] = msgspec.structs.replace(step, text=f"{step.text} WRONG: {misstep.what}.")
