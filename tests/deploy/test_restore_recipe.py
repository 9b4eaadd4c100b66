"""The manual's restore under Compose deletes the shop only once the backup has opened. Docker is a stand-in."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from deploy.compose_file import ROOT

SECTION = (ROOT / "docs/operate/backups.md").read_text().partition("### In Compose")[2].partition("\n### ")[0]
RECIPES = [re.sub(r"(?m)^\$ ", "", block) for block in re.findall(r"```console\n(.*?)```", SECTION, re.DOTALL)]
DOCKER = """
docker() {
    echo "$*"
    case "$*" in *restore*) return $RESTORE_STATUS ;; esac
}
"""


@pytest.mark.parametrize("recipe", RECIPES, ids=["plain", "encrypted"])
@pytest.mark.parametrize("opens", [True, False])
def test_the_volumes_are_deleted_only_if_the_backup_opens(tmp_path: Path, recipe: str, opens: bool) -> None:
    (tmp_path / "backup.key").touch()
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "RESTORE_STATUS": "0" if opens else "1"}
    done = subprocess.run(["sh", "-c", DOCKER + recipe], env=environment, capture_output=True, text=True, check=False)
    assert "restore --check" in done.stdout.partition("down --volumes")[0]
    assert ("down --volumes" in done.stdout) == opens
