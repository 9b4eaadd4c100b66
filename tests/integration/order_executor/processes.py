"""Runs executors as separate processes."""

import asyncio
import contextlib
import os
import sys
from collections.abc import AsyncIterator
from pathlib import Path

Process = asyncio.subprocess.Process


async def start_executor(environment: dict[str, str], directory: Path) -> Process:
    with (directory / f"{environment['NODE_ID']}.log").open("ab") as log:
        return await asyncio.create_subprocess_exec(
            sys.executable, "-m", "order_executor", env={**os.environ, **environment}, stderr=log
        )


@contextlib.asynccontextmanager
async def executor_processes(
    environments: dict[str, dict[str, str]], directory: Path
) -> AsyncIterator[dict[str, Process]]:
    """Runs `python -m order_executor` once for each environment.

    On exit, sends SIGTERM to the processes that are still running and expects them to shut down.
    """
    processes: dict[str, Process] = {}
    try:
        for node_id, environment in environments.items():
            processes[node_id] = await start_executor(environment, directory)
        yield processes
        running = [process for process in processes.values() if process.returncode is None]
        for process in running:
            process.terminate()
        assert [await asyncio.wait_for(process.wait(), 20) for process in running] == [0] * len(running)
    finally:
        for process in processes.values():
            if process.returncode is None:
                process.kill()
                await process.wait()
