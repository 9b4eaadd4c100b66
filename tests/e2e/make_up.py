"""Runs `make up` as a terminal does."""

import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from tests.support.waiting import eventually

ROOT = Path(__file__).resolve().parents[2]
READY_TIMEOUT_S = 240
STOP_TIMEOUT_S = 60


@contextmanager
def make_up(command: Sequence[str], checkout: Path, log: Path) -> Iterator[None]:
    """Waits until the shop is ready. After the block, asserts that Ctrl-C stops all its processes."""
    with log.open("wb") as output:
        make = subprocess.Popen(
            command,
            cwd=checkout,
            stdout=output,
            stderr=output,
            start_new_session=True,
            # Tests that run in the background ignore SIGINT, and their children would inherit that.
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509
        )

    def is_ready() -> bool:
        assert make.poll() is None, log.read_text()
        return "Ready in" in log.read_text()

    try:
        eventually(is_ready, lambda: f"the shop is ready\n{log.read_text()}", READY_TIMEOUT_S)
        yield
        processes = psutil.Process(make.pid).children(recursive=True)
    finally:
        # A terminal signals the whole process group.
        with suppress(ProcessLookupError):
            os.killpg(make.pid, signal.SIGINT)
        make.wait(STOP_TIMEOUT_S)
    eventually(lambda: not any(map(_runs, processes)), "Ctrl-C stops every process", STOP_TIMEOUT_S)


def _runs(process: psutil.Process) -> bool:
    with suppress(psutil.NoSuchProcess):
        return bool(process.is_running() and process.status() != psutil.STATUS_ZOMBIE)
    return False
