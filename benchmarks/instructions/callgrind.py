"""Counts the instructions of one block of a Python program with Valgrind's Callgrind."""

import os
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path


def count(command: Sequence[str]) -> int:
    """Returns the instructions of all threads during the command's `measured` block. Raises CalledProcessError."""
    with tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory:
        options = ["--instr-atstart=no", "--dump-before=getppid", f"--callgrind-out-file={directory}/dump"]
        subprocess.run(
            ["valgrind", "--tool=callgrind", "--quiet", *options, *command],
            env={**os.environ, "PYTHONHASHSEED": "0", "OPENBLAS_NUM_THREADS": "1"},
            stderr=subprocess.PIPE,
            text=True,
            check=True,
        )
        # The first dump has what came before the block.
        _, block = sorted(Path(directory).glob("dump.*"))
        return int(block.read_text().rpartition("totals:")[2])


@contextmanager
def measured() -> Iterator[None]:
    """Marks the block for `count`. The rest of the program is not instrumented, and runs ten times as fast."""
    _switch_instrumentation("on")
    _dump_counts()
    yield
    _dump_counts()
    _switch_instrumentation("off")


def _dump_counts() -> None:
    """Python cannot make Valgrind's client requests, so a C function that no workload calls serves as the signal."""
    os.getppid()


def _switch_instrumentation(state: str) -> None:
    command = ["vgdb", f"--pid={os.getpid()}", "--max-invoke-ms=0", "instrumentation", state]
    with subprocess.Popen(command) as vgdb:
        # Valgrind looks for commands only while the program runs, so a blocking wait would never end.
        while vgdb.poll() is None:
            pass
    if vgdb.returncode:
        raise subprocess.CalledProcessError(vgdb.returncode, command)
