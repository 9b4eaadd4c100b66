"""`python -m tests.support.fetch_python VERSION FOLDER` installs a Python from conda-forge, for CI and benchmarks."""

import asyncio
import os
import sys
from pathlib import Path

import rattler

from bookstore.launcher.postgres_programs import CHANNEL, FETCH_TIMEOUT_S


async def fetch(version: str, folder: Path) -> None:
    # The build's name excludes the free-threaded variant.
    wanted = f"python {version}.* *_cp{version.replace('.', '')}"
    packages = await rattler.solve([CHANNEL], [wanted], virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(packages, target_prefix=folder, show_progress=False)


if __name__ == "__main__":
    asyncio.run(asyncio.wait_for(fetch(sys.argv[1], Path(sys.argv[2]).resolve()), FETCH_TIMEOUT_S))
    # Just after a download, rattler's threads can crash the interpreter while it shuts down.
    os._exit(0)
