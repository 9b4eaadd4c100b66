"""Fetches the pinned Caddy from conda-forge, for the tests and their image: `python -m deploy.caddy FOLDER`.

Debian's Caddy 2.6.2 stops renewing its certificate after an outage of the certificate authority, until it is restarted.
"""

import asyncio
import sys
import tempfile
from pathlib import Path
from typing import Final

import rattler
from rattler.package_streaming import download_and_extract

CHANNEL: Final = "conda-forge"
VERSION: Final = "2.11.2"
# The package's SHA-256 for each platform. On any other platform, the channel's index supplies it.
SHA256: Final = {"linux-64": "b8bdc235d38389f7cce76b8f75ce36d47e3f5bb7af631883328d9793be350622"}
# The package is 17 MB. The rattler library has no timeout of its own.
_TIMEOUT_S: Final = 600.0


class FetchError(Exception):
    """Caddy could not be downloaded, or the download is not the pinned package."""


def fetch(folder: Path) -> Path:
    """Unpacks the package as `folder`, unless that exists, and returns the program. Raises FetchError."""
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
            unpacked = Path(scratch, "caddy")
            try:
                asyncio.run(asyncio.wait_for(_download(unpacked), _TIMEOUT_S))
            except Exception as error:  # the library's errors have no common base class
                cause = str(error) or "the download timed out"
                raise FetchError(f"Caddy {VERSION} cannot be fetched from {CHANNEL}: {cause}") from error
            unpacked.rename(folder)
    return folder / "bin/caddy"


async def _download(folder: Path) -> None:
    pinned = SHA256.get(str(rattler.Subdir.current()))
    wanted = f"caddy =={VERSION}" + (f"[sha256={pinned}]" if pinned else "")
    # The program is linked statically, so it needs no other package.
    (package,) = await rattler.solve([CHANNEL], [wanted])
    sha256, _ = await download_and_extract(rattler.Client(), package.url, folder)
    if sha256 != package.sha256:
        raise ValueError(f"{package.file_name} has the wrong SHA-256, {sha256.hex()}")


if __name__ == "__main__":
    try:
        print(fetch(Path(sys.argv[1])))
    except FetchError as cause:
        raise SystemExit(str(cause)) from None
