"""Runs small programs under the launcher's supervisor."""

import asyncio
import os
import sys
from collections.abc import Callable
from pathlib import Path

from bookstore.launcher.supervisor import Supervised, Supervisor
from bookstore.launcher.system import ProcessSpec
from tests.integration.bookstore.fake_prober import WAIT_S, FakeProber


class Watched:
    """A supervisor that lets a test wait for its state to change."""

    def __init__(self, directory: Path, **programs: str) -> None:
        self._changed = asyncio.Event()
        specs = [
            ProcessSpec(name, (sys.executable, "-c", program), dict(os.environ), 1, "grpc")
            for name, program in programs.items()
        ]
        self.prober = FakeProber()
        self.supervisor = Supervisor(specs, directory, self.prober, self._changed.set)

    def __getitem__(self, name: str) -> Supervised:
        return self.supervisor.processes[name]

    async def until(self, condition: Callable[[], bool]) -> None:
        async with asyncio.timeout(WAIT_S):
            while not condition():
                await self._changed.wait()
                self._changed.clear()
