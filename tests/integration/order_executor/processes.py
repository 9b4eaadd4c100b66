"""Runs executors as separate processes."""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path

from tests.support.processes import Process, kill, start_module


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
            log = directory / f"{environment['NODE_ID']}.log"
            processes[node_id] = await start_module("order_executor", os.environ | environment, log=log)
        yield processes
        running = [process for process in processes.values() if process.returncode is None]
        for process in running:
            process.terminate()
        assert [await asyncio.wait_for(process.wait(), 20) for process in running] == [0] * len(running)
    finally:
        for process in processes.values():
            await kill(process)
