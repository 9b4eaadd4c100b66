"""Marks a folder of submissions into a CSV file. A submission is NAME.py, or a folder NAME with ASSIGNMENT.py."""

import argparse
import importlib
import sys
from pathlib import Path
from typing import Any

from assignments.marking.tasks import ASSIGNMENT_NAMES
from assignments.marking.verdict import Verdict
from assignments.marking.watchdog import mark_in_child
from utils.text.table_files import Verbatim, delimited

PASSED, FAILED, NOT_MARKED = "passed", "failed", "not marked"
# A student's exception can have any length, but a spreadsheet's cell cannot.
_CELL_LENGTH_MAX = 2_000


def grade(assignment: str, folder: Path, table: Path, **limits: float) -> list[dict[str, str]]:
    """Returns the rows, and prints each result. `limits` are those of `mark_in_child`. Raises OSError."""
    stages = tuple(getattr(importlib.import_module(f"assignments.marking.{assignment}"), "STAGES", ()))
    columns = ("submission", "result", *map(_column, stages), "property", "message", "hint", "recording")
    table = table.resolve()
    rows: list[dict[str, str]] = []
    recordings = table.with_name(f"{table.stem}-recordings")
    entries = [each for each in sorted(folder.resolve().iterdir()) if each not in (table, recordings)]

    def write() -> None:
        cells = ([Verbatim((row.get(name) or "")[:_CELL_LENGTH_MAX]) for name in columns] for row in rows)
        table.write_bytes(delimited(columns, cells, ","))

    # A table that cannot be written must stop the run at its start, and an interrupted run must keep its results.
    table.parent.mkdir(parents=True, exist_ok=True)
    write()
    for entry in entries:
        if not entry.name.startswith((".", "__")):
            rows.append({"submission": entry.name} | _row(assignment, stages, entry, recordings, limits))
            write()
            print(f"{entry.name!r}: {rows[-1]['result']}", flush=True)
    return rows


def _row(
    assignment: str, stages: tuple[str, ...], entry: Path, recordings: Path, limits: dict[str, float]
) -> dict[str, Any]:
    path, recording = entry / f"{assignment}.py" if entry.is_dir() else entry, recordings / f"{entry.name}.html"

    def marked(stage: str | None = None) -> Verdict:
        return mark_in_child(assignment, path, recording, stage=stage, **limits)

    try:
        recording.unlink(missing_ok=True)
        if path.suffix != ".py" or not path.is_file():
            return {"result": NOT_MARKED, "message": f"this is neither a .py file nor a folder with {assignment}.py"}
        verdict = marked()
        results = {stage.name: stage.passed for stage in verdict.stages}
        # A crash in one stage ends the process, but must not cost the credit for the others.
        results |= {stage: marked(stage).property is None for stage in stages if stage not in results}
    except (OSError, SystemExit):
        return {"result": NOT_MARKED, "message": "the marker has failed; mark this file alone to see why"}
    row = {"result": FAILED if verdict.property else PASSED} | vars(verdict)
    return row | {_column(stage): PASSED if has_passed else FAILED for stage, has_passed in results.items()}


def _column(stage: str) -> str:
    return f"stage {stage}"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m assignments.marking.grades", description=__doc__)
    parser.add_argument("assignment", choices=ASSIGNMENT_NAMES)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--csv", type=Path, metavar="FILE", help="the table (default: build/ASSIGNMENT.csv)")
    arguments = parser.parse_args()
    table = arguments.csv or Path(f"build/{arguments.assignment}.csv")
    if not arguments.folder.is_dir():
        parser.error(f"{arguments.folder} is not a folder")
    if table.suffix != ".csv":
        parser.error("the name of the table must end with .csv")
    try:
        results = [row["result"] for row in grade(arguments.assignment, arguments.folder, table)]
    except OSError as error:
        parser.error(f"cannot use {error.filename or table}: {error.strerror}")
    print(f"Wrote {table}: {', '.join(f'{results.count(each)} {each}' for each in (PASSED, FAILED, NOT_MARKED))}.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
