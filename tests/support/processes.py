"""Starts one of the project's modules as a process, for tests that control each process themselves.

A test that needs a whole bookstore uses `RunningSystem`, which restarts a process that ends.
"""

import asyncio
import sys
from collections.abc import Mapping
from contextlib import nullcontext
from pathlib import Path

from tests.support.released import NEW_CODE

Process = asyncio.subprocess.Process


async def start_module(
    module: str, environment: Mapping[str, str], *, log: Path | None = None, code: Path = NEW_CODE
) -> Process:
    """Runs `python -m module` from the source tree in `code`, with no other variables than `environment`.

    Its standard error is appended to `log`. Without one, pytest captures it.
    """
    with log.open("ab") if log else nullcontext() as stderr:
        return await asyncio.create_subprocess_exec(
            sys.executable, "-m", module, cwd=code, env=environment, stderr=stderr
        )


async def kill(process: Process) -> None:
    """Sends SIGKILL unless the process has ended, and waits for its end."""
    if process.returncode is None:
        process.kill()
    await process.wait()
