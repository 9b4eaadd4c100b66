"""Extracts the code of an earlier release from the repository's history."""

import subprocess
from pathlib import Path

from tests.support.needs import skip_without

OLD_COMMIT = "64cdaf7bde316b32b4ca2888f25fa657dab208a9"
# A shop upgrades node by node only from this release, 3.0.
PREVIOUS_RELEASE = "4f7d0338"
NEW_CODE = Path(__file__).parents[2]


def released_code(directory: Path, *packages: str, commit: str = OLD_COMMIT) -> Path:
    """Extracts the released version of `packages` into `directory`, and returns the directory.

    Skips the test if the git history is not available.
    """
    try:
        archive = archive_of(commit, *packages)
    except (OSError, subprocess.CalledProcessError):
        skip_without("git-history", f"needs git and a clone that has commit {commit}")
    return unpack(archive, directory)


def archive_of(commit: str, *packages: str) -> bytes:
    return subprocess.check_output(["git", "archive", commit, *packages], cwd=NEW_CODE)


def unpack_unchanged(archive: bytes, directory: Path) -> None:
    """Use this for a commit's images, which install that commit's own packages."""
    subprocess.run(["tar", "-xf", "-"], input=archive, cwd=directory, check=True)


def unpack(archive: bytes, directory: Path) -> Path:
    """Unpacks a commit's code into `directory`, patches it to run on today's packages, and returns the directory."""
    unpack_unchanged(archive, directory)
    _keep_first_certificate(directory / "utils" / "rpc" / "transport.py")
    _use_granian_3(directory)
    return directory


def _keep_first_certificate(transport: Path) -> None:
    """Releases 0.1 and 0.2 reload their certificate in each handshake, which can crash them (grpc/grpc#36693)."""
    if transport.exists():
        code = transport.read_text()
        transport.write_text(code.replace("(self._server(), self._server,", "(self._server(), lambda: None,"))


def _use_granian_3(directory: Path) -> None:
    """Releases up to 2.0 import the embedded server from where Granian 2 had it."""
    for module in directory.rglob("*.py"):
        code = module.read_bytes()
        if b"granian.server.embed import" in code:
            module.write_bytes(code.replace(b"granian.server.embed import", b"granian.server.embed.asyncio import"))
