"""Marks one assignment. Exits with 0 if the file passes, with 1 if it fails, and with 2 if it was not marked."""

import argparse
import dataclasses
import json
import os
import sys
from pathlib import Path

from assignments.marking.tasks import ASSIGNMENT_NAMES, ASSIGNMENTS
from assignments.marking.verdict import StageVerdict
from assignments.marking.watchdog import mark_in_child


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m assignments.marking", description=__doc__)
    parser.add_argument("assignment", choices=ASSIGNMENT_NAMES)
    parser.add_argument("file", nargs="?", type=Path, help="the file to mark (default: assignments/ASSIGNMENT.py)")
    parser.add_argument("--save", type=Path, metavar="FILE", help="the recording (default: build/ASSIGNMENT.html)")
    parser.add_argument("--json", action="store_true", help="print the result as one JSON object")
    parser.add_argument("--stage", help="mark only this stage of raft_node (default: all stages)")
    arguments = parser.parse_args()
    name = arguments.assignment
    path, recording = arguments.file or ASSIGNMENTS / f"{name}.py", arguments.save or Path(f"build/{name}.html")
    if not path.is_file() or not os.access(path, os.R_OK):
        parser.error(f"{path} is not a readable file")
    if recording.suffix != ".html":
        parser.error("the name of the recording must end with .html")
    verdict = mark_in_child(name, path, recording, stage=arguments.stage)
    has_passed = verdict.property is None
    for stage in () if arguments.json else verdict.stages:
        _print_stage(stage)
    if arguments.json:
        print(json.dumps({"assignment": name, "file": str(path), "passed": has_passed} | dataclasses.asdict(verdict)))
    elif has_passed:
        print(f"PASSED: every property holds in all {verdict.states:,} states.")
    else:
        for number, step in enumerate(verdict.steps, start=1):
            print(f"{'>' if number == verdict.wrong_step else ' '}{number:3}. {step}")
        print(f'FAILED "{verdict.property}": {verdict.message}.')
        if verdict.hint:
            print(verdict.hint)
        if verdict.recording:
            print(f"To see this run step by step, open {Path(verdict.recording).as_uri()}")
    return 0 if has_passed else 1


def _print_stage(stage: StageVerdict) -> None:
    print(f"Stage {stage.name}: {'passed' if stage.passed else 'failed'}")
    for name, result in stage.properties.items():
        print(f"    {name:24}{result}")


if __name__ == "__main__":
    sys.exit(main())
