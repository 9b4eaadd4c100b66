"""`python -m bookstore run`: runs one process of `make dev` in this terminal, or under an IDE's debugger."""

import argparse
import contextlib
import os
import runpy
import signal
import socket
import sys
import threading
from pathlib import Path

from bookstore.cli import hints
from bookstore.cli.nodes import Commands, exit_on
from bookstore.launcher import state
from bookstore.launcher.handover import HandoverError, take_over


def add_parser(commands: Commands) -> None:
    parser = commands.add_parser("run")
    parser.add_argument("process", help="a name that `status` shows, such as fraud_detection or order_queue_1")
    parser.set_defaults(run=_run)


def _run(data_directory: Path, arguments: argparse.Namespace) -> None:
    system = state.read_state(data_directory)
    if system is None or not system.dev_socket:
        sys.exit(f"This needs a bookstore that runs under `{hints.command(data_directory, 'dev')}`.")
    launcher = socket.socket(socket.AF_UNIX)
    with exit_on(HandoverError, OSError):
        launcher.connect(system.dev_socket)
        handover = take_over(launcher, arguments.process)
    threading.Thread(target=_stop_with, args=(launcher,), daemon=True).start()

    for_terminal = {
        "TERM": os.environ.get("TERM", "dumb"),
        "LOG_FORMAT": "text",
        "PYTHONBREAKPOINT": "utils.observe.breakpoints.stop",
    }
    os.environ.clear()
    os.environ.update(handover.environment | for_terminal)
    # As under `up`, only their owner may read the data files.
    os.umask(0o077)
    # The service runs in this process, to which a debugger may be attached.
    runpy.run_module(handover.module, run_name="__main__", alter_sys=True)


def _stop_with(launcher: socket.socket) -> None:
    """Holds the connection until this process exits, and stops the service if the launcher exits first."""
    with contextlib.suppress(ConnectionError):
        launcher.recv(1)
    os.kill(os.getpid(), signal.SIGTERM)
