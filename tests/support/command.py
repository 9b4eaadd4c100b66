"""Runs `bookstore` commands in the test's own process, which saves their imports."""

import io
import os
import signal
import sys
from contextlib import ExitStack, redirect_stderr, redirect_stdout
from pathlib import Path
from subprocess import CompletedProcess
from unittest import mock

from bookstore.cli.main import main
from utils.rpc.transport import CLEAR_TEXT, use_credentials


def bookstore(data_directory: Path, *words: object, typed: str = "", **variables: str) -> CompletedProcess[str]:
    """Returns the exit status and output that a process would have. Start a real one to test signals or pipes."""
    arguments = ["--data-dir", str(data_directory), *map(str, words)]
    stdout, stderr, status = io.StringIO(), io.StringIO(), 0
    with (
        _process_state_restored(),
        mock.patch.dict(os.environ, variables),
        mock.patch.object(sys, "stdin", io.TextIOWrapper(io.BytesIO(typed.encode()))),
        redirect_stdout(stdout),
        redirect_stderr(stderr),
    ):
        try:
            main(arguments)
        except SystemExit as end:
            if isinstance(end.code, str):
                print(end.code, file=stderr)
            status = 1 if isinstance(end.code, str) else end.code or 0
    return CompletedProcess(arguments, status, stdout.getvalue(), stderr.getvalue())


def output_of(data_directory: Path, *words: object, typed: str = "", status: int = 0) -> str:
    """Returns the standard output of a command that must end with `status`."""
    done = bookstore(data_directory, *words, typed=typed)
    assert done.returncode == status, done.stderr
    return done.stdout


def _process_state_restored() -> ExitStack:
    """Commands load the operator's certificate, and `up` also sets the umask and the signal handlers."""
    stack = ExitStack()
    stack.callback(use_credentials, CLEAR_TEXT)
    umask = os.umask(0)
    os.umask(umask)
    stack.callback(os.umask, umask)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        stack.callback(signal.signal, number, signal.getsignal(number))
    return stack
