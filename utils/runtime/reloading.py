"""Runs a command, and restarts it after a file is saved. docker/reload.sh starts the services with it.

The command line of watchfiles is not used, because it kills the command 5 s after a stop, whatever its options say.
"""

import argparse
import contextlib
import shlex
import signal
import subprocess
import threading
from collections.abc import Iterator, Sequence
from typing import Final

import watchfiles

# The orchestrator drains for 7 s, and Compose kills a container after 10.
STOP_TIMEOUT_S: Final = 9.0


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m utils.runtime.reloading")
    parser.add_argument("command", type=shlex.split)
    parser.add_argument("folders", nargs="+")
    parser.add_argument("--non-recursive", action="store_true")
    arguments = parser.parse_args()

    stopping = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stopping.set())
    saves = watchfiles.watch(*arguments.folders, recursive=not arguments.non_recursive, stop_event=stopping)
    while not stopping.is_set():
        with _running(arguments.command):
            if changes := next(saves, None):
                print(f"Saved {', '.join(sorted({path for _, path in changes}))}. Restarting.", flush=True)


@contextlib.contextmanager
def _running(command: Sequence[str]) -> Iterator[None]:
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.terminate()
            try:
                process.wait(STOP_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                print(f"Killing the service, because it has not stopped within {STOP_TIMEOUT_S:g} s.", flush=True)
                process.kill()


if __name__ == "__main__":
    main()
