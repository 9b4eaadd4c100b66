"""Extracts the code of an earlier release from the repository's history."""

import subprocess
from pathlib import Path

from tests.support.needs import skip_without

OLD_COMMIT = "64cdaf7bde316b32b4ca2888f25fa657dab208a9"
NEW_CODE = Path(__file__).parents[2]


def released_code(directory: Path, *packages: str, commit: str = OLD_COMMIT) -> Path:
    """Extracts the released version of `packages` into `directory`, and returns the directory.

    Skips the test if the git history is not available.
    """
    try:
        archive = subprocess.check_output(["git", "archive", commit, *packages], cwd=NEW_CODE)
    except (OSError, subprocess.CalledProcessError):
        skip_without("git-history", f"needs git and a clone that has commit {commit}")
    subprocess.run(["tar", "-xf", "-"], input=archive, cwd=directory, check=True)
    return directory
