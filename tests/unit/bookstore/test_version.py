import re
import subprocess
import sys
from pathlib import Path


def test_the_command_prints_the_version_of_the_project() -> None:
    printed = subprocess.check_output([sys.executable, "-m", "bookstore", "--version"], text=True)
    version = re.search(r'^version = "(.+)"$', (Path(__file__).parents[3] / "pyproject.toml").read_text(), re.MULTILINE)
    assert printed == f"bookstore {version[1]}\n"
