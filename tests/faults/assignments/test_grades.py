"""A folder of submissions becomes one table, whatever the files do."""

import csv
import shutil
import sys
from pathlib import Path

import pytest

from assignments.marking.grades import grade, main
from assignments.marking.mistakes import MISTAKES, SOLUTIONS


def rows_of(table: Path) -> dict[str, dict[str, str]]:
    with table.open(encoding="utf-8-sig", newline="") as file:
        return {row["submission"]: row for row in csv.DictReader(file)}


def test_each_submission_gets_a_row_and_its_name_stays_text(tmp_path):
    (tmp_path / "007").mkdir()
    MISTAKES["merge_adds"].write(tmp_path).rename(tmp_path / "007/vector_clocks.py")
    (tmp_path / "=1+1.py").write_text("import os\nos._exit(0)")
    (tmp_path / "ada.zip").touch()
    (tmp_path / "interrupts.py").write_text("raise KeyboardInterrupt")
    (tmp_path / ".DS_Store").touch()
    shutil.copy(SOLUTIONS / "vector_clocks.py", tmp_path / "zoë.py")
    grade("vector_clocks", tmp_path, tmp_path / "marks.csv")
    rows = rows_of(tmp_path / "marks.csv")
    assert {name: (row["result"], row["property"]) for name, row in rows.items()} == {
        '="007"': ("failed", "concurrency"),
        "'=1+1.py": ("failed", "no exception"),
        "ada.zip": ("not marked", ""),
        "interrupts.py": ("not marked", ""),
        "zoë.py": ("passed", ""),
    }
    assert rows["'=1+1.py"]["message"] == "'=1+1.py, line 2: the process ends here"
    assert Path(rows['="007"']["recording"]).is_file()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "limit", "message"),
    [
        ("sum(iter(int, 1))", "running_s_max", "a.py, line 1: still running after 2 s"),
        # The marker looks the functions up outside of any call.
        ("def __getattr__(name): sum(iter(int, 1))", "total_s_max", "a.py is still being marked after 2 s"),
    ],
)
def test_a_submission_that_hangs_does_not_stop_the_next(source, limit, message, tmp_path):
    (tmp_path / "a.py").write_text(source)
    (tmp_path / "b.py").touch()
    first, second = grade("vector_clocks", tmp_path, tmp_path / "marks.csv", **{limit: 2})
    assert (first["message"], second["result"]) == (message, "failed")


@pytest.mark.slow
def test_a_crash_in_a_later_stage_leaves_the_credit_for_the_earlier_ones(tmp_path):
    answer = (SOLUTIONS.parent / "raft_node/solutions/plain.py").read_text()
    (tmp_path / "ada.py").write_text(f"{answer}\nimport os\nNode.propose = lambda *_: os._exit(1)\n")
    grade("raft_node", tmp_path, tmp_path / "marks.csv")
    row = rows_of(tmp_path / "marks.csv")["ada.py"]
    assert [row[name] for name in ("result", "stage elections", "stage replication")] == ["failed", "passed", "failed"]


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["missing"], "missing is not a folder"),
        ([".", "--csv", "ada.py"], "must end with .csv"),
        ([".", "--csv", "ada.py/marks.csv"], "cannot use "),
    ],
)
def test_bad_arguments_get_a_clear_error(arguments, error, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("ada.py").touch()
    monkeypatch.setattr(sys, "argv", ["grades", "participant", *arguments])
    with pytest.raises(SystemExit, match="2"):
        main()
    assert error in capsys.readouterr().err
