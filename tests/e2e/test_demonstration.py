"""The demonstration's commands show what its page says."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bookstore.testing.running import RunningSystem
from docs.builder.pages import ROOT
from tests.support import demonstration
from tests.support.needs import needs
from tests.support.shop import WITHOUT_MODEL

# Not in CI: it needs a shop of its own. In CI, test_readme.py follows the README, and kills each cluster's leader.
pytestmark = [
    pytest.mark.not_in_ci,
    pytest.mark.system,
    needs("curl", is_there=bool(shutil.which("curl")), otherwise="curl is not installed"),
]


def output_of(script: str, shop: RunningSystem) -> str:
    script = script.replace("localhost:8081", shop.orchestrator_url)
    script = script.replace("build/demo", str(shop.data_directory))
    script = script.replace(".venv/bin/python", sys.executable)
    return subprocess.check_output(["bash", "-ec", script], cwd=ROOT, text=True)


def test_each_scene_shows_what_the_page_quotes(tmp_path: Path) -> None:
    with RunningSystem(tmp_path, demonstration.SETTINGS | WITHOUT_MODEL) as shop:
        demonstration.check_scenes(demonstration.LOCAL, lambda script: output_of(script, shop))
