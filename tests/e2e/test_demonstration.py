"""The demonstration's commands show what its page says."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bookstore.testing.running import RunningSystem
from docs.builder.pages import ROOT, read
from tests.support.needs import needs
from tests.support.shop import WITHOUT_MODEL

pytestmark = [pytest.mark.system, needs("curl", is_there=bool(shutil.which("curl")), otherwise="curl is not installed")]

PAGE = read("docs/learn/demonstration.md")
# The scenes need a shop of their own, with untouched stock and a text log. They never repeat an order, so the shop
# must wait for each on a slow machine.
SETTINGS = {"LOG_FORMAT": "text", "CHECKOUT_WAIT_S": "120", "VERIFICATION_TIMEOUT_S": "60", **WITHOUT_MODEL}


def output_of(script: str, shop: RunningSystem) -> str:
    script = script.replace("localhost:8081", shop.orchestrator_url)
    script = script.replace("build/demo", str(shop.data_directory))
    script = script.replace(".venv/bin/python", sys.executable)
    return subprocess.check_output(["bash", "-ec", script], cwd=ROOT, text=True)


def test_each_scene_shows_what_the_page_quotes(tmp_path: Path) -> None:
    (functions, _), *scenes = re.findall(r"```sh\n(.*?)```(.*?)\n## ", PAGE, re.DOTALL)
    with RunningSystem(tmp_path, SETTINGS) as shop:
        outputs = [output_of(functions + commands, shop) for commands, _ in scenes]
    for output, (_, explanation) in zip(outputs, scenes, strict=True):
        quotes = re.findall(r"`(.*?)`", explanation)
        if re.search("did not respond.*peer=suggestions", output):
            # The order goes ahead without event F, whose deadline is short and fixed.
            quotes = [quote for quote in quotes if not quote.startswith("F=")]
        assert [quote for quote in quotes if quote not in output] == [], output
    assert [output.count("Order Approved") for output in outputs] == [1, 0, 3, 1, 1]
    assert "vote=" not in outputs[1]
    assert len(set(re.findall(r"role=leader term=(\d+)", outputs[4]))) > 1
