"""Compares the code in the current directory with the releases in public_api.toml."""

import argparse
import gc
import io
import os
import re
import subprocess
import sys
import tarfile
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

from tests.support.public_api.comparison import Modules, PublicFunctions, breaks, exists, keep_only, load
from utils.moved import MOVED

LIST = Path("public_api.toml")


def git(*arguments: str) -> bytes | None:
    """Returns None if the command fails or git is not installed."""
    try:
        return subprocess.run(["git", *arguments], capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return None


def latest_release() -> str:
    """Returns the commit on main that this checkout builds on. For an unchanged commit on main, that is its parent."""
    base = git("merge-base", "HEAD", "origin/main") or git("merge-base", "HEAD", "main") or b"main"
    commit = base.decode()[:8]
    return commit if git("diff", "--quiet", commit) is None else f"{commit}^"


def is_public(module: str, public: list[str]) -> bool:
    if module.rpartition(".")[2].startswith("_") or module.endswith(("_pb2", "_pb2_grpc")):
        return False
    return any(f"{path}.".startswith(f"{entry}.") for entry in public for path in (module, MOVED.get(module, module)))


def packages_of(public: list[str]) -> list[str]:
    return list(dict.fromkeys(re.split("[.:]", entry)[0] for entry in public))


def names_at(commit: str) -> list[str]:
    """Returns the names that the commit's own copy of the list made public."""
    return tomllib.loads((git("show", f"{commit}:{LIST}") or b"").decode()).get("names", [])


def load_archive(archive: bytes, modules: list[str]) -> Modules:
    with tempfile.TemporaryDirectory() as directory, tarfile.open(fileobj=io.BytesIO(archive)) as files:
        for file in files:
            module = file.name.removesuffix(".py").replace("/", ".")
            if file.isfile() and (is_public(module, modules) or module.endswith("__init__")):
                path = Path(directory, file.name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(files.extractfile(file).read())
        return load(Path(directory), packages_of(modules))


def released_breaks(
    released: Modules, public: list[str], current: Modules, functions: PublicFunctions
) -> Iterator[str]:
    """`public` has either modules and packages, or names as "module:Name"."""
    for name, module in released.items():
        if listed := [entry.partition(":")[2] for entry in public if entry.startswith(f"{name}:")]:
            keep_only(module, listed)
        if listed or is_public(name, public):
            yield from breaks(module, current, functions)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base", help="the latest release (default: the commit on main that this checkout builds on)")
    base = parser.parse_args().base or latest_release()
    # The garbage collector would double the time that parsing takes, and find almost nothing.
    gc.disable()

    listing = tomllib.loads(LIST.read_text())
    modules, public_by_commit = [], {}
    for release in (*listing["release"], {"commit": base}):
        modules = modules + release.get("adds", [])
        commit = release["commit"]
        public_by_commit.setdefault(commit, modules if "adds" in release else names_at(commit))
    public = modules + listing.get("names", [])
    current = load(Path.cwd(), packages_of(public))
    if unknown := [entry for entry in public if not exists(entry, current)]:
        sys.exit(f"{LIST} must list everything by its present path, but these do not exist: {', '.join(unknown)}.")

    found, missing = {}, []
    functions = PublicFunctions()
    with_public_modules = {release["commit"] for release in listing["release"] if "adds" in release}
    for commit, entries in public_by_commit.items():
        archive = git("archive", commit, "*.py")
        if not archive:
            missing.append(commit)
            continue
        problems = []
        if commit in with_public_modules:
            released = load_archive(archive, entries)
        else:
            # A public function may have moved to any module, and a listed class may inherit from any.
            released = load_archive(archive, packages_of(public + entries))
            problems += functions.breaks(released)
        problems += released_breaks(released, entries, current, functions)
        for problem in problems:
            found.setdefault(problem, commit)

    for problem, commit in sorted(found.items()):
        print(f"{problem} (since {commit})")
    if found:
        print(f"These changes break the public API in {LIST}. CONTRIBUTING.md says how to move or rename something.")
    if missing:
        print(
            f"The public API was NOT compared with {', '.join(missing)}, because that needs git and a full clone. "
            "In a shallow clone, run `git fetch --unshallow`."
        )
    elif not found:
        print(f"The public API is compatible with {', '.join(public_by_commit)}.")
    return int(bool(found or (missing and "git-history" in os.environ.get("MUST_RUN", "").split())))


if __name__ == "__main__":
    sys.exit(main())
