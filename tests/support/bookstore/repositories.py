"""Runs git in a test's temporary repository, without the user's own settings and ignore rules."""

import os
import subprocess
from pathlib import Path


def git(repository: Path, *words: str) -> str:
    environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
    return subprocess.run(
        ["git", *words], cwd=repository, env=environment, capture_output=True, text=True, check=True
    ).stdout


def added_by_git(repository: Path) -> list[str]:
    """Returns the new files that `git add -A` would take."""
    return sorted(git(repository, "ls-files", "--others", "--exclude-standard").splitlines())
