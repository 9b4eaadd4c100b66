"""A scheduler or a script may start a command with a standard stream closed."""

import subprocess
import sys
from pathlib import Path

import pytest


def run_with(redirection: str, data_directory: Path, *words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(data_directory), *words]
    shell = ["sh", "-c", f'exec "$@" {redirection}', "sh"]
    return subprocess.run([*shell, *command], capture_output=True, text=True, check=False)


def test_closed_input_is_empty_input(tmp_path: Path) -> None:
    done = run_with("<&-", tmp_path, "secrets", "set", "SMTP_URL")
    assert (done.returncode, done.stderr) == (1, "Nothing was changed: SMTP_URL is empty.\n")


@pytest.mark.parametrize("redirection", [">&-", "<&- >&- 2>&-"])
def test_closed_output_does_not_fail_a_command(tmp_path: Path, redirection: str) -> None:
    assert run_with(redirection, tmp_path, "secrets", "list").returncode == 0
