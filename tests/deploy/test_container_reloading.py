"""docker/reload.sh restarts a service after a save, and lets it drain when its container stops."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from deploy.compose_file import ROOT
from tests.support.waiting import eventually

# The first process stops immediately. Any later one drains for longer than the 5 s that watchfiles allows.
SERVICE = """
import pathlib, signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM})
is_first = not pathlib.Path("started").exists()
pathlib.Path("started" if is_first else "restarted").touch()
signal.sigwait({signal.SIGINT, signal.SIGTERM})
if not is_first:
    time.sleep(5.5)
    pathlib.Path("drained").touch()
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="the script needs the container's GNU find")
def test_a_service_restarts_after_a_save_and_drains_at_a_stop(tmp_path: Path) -> None:
    for folder in ("service", "utils"):
        (tmp_path / folder).mkdir()
    source = tmp_path / "service/__main__.py"
    source.write_text(SERVICE)

    def has_restarted_after_a_save() -> bool:
        if (tmp_path / "restarted").exists():
            return True
        source.write_text(SERVICE)
        return False

    environment = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT)}
    command = [ROOT / "docker/reload.sh", "python", "-m", "service"]
    with subprocess.Popen(command, cwd=tmp_path, env=environment) as reloader:
        try:
            eventually((tmp_path / "started").exists, "the service has started")
            eventually(has_restarted_after_a_save, "the service has restarted", pause_s_min=1)
        finally:
            reloader.terminate()
    assert ((tmp_path / "drained").exists(), reloader.returncode) == (True, 0)
