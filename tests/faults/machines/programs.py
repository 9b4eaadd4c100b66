"""Provides Kubernetes' programs and the machines' images, without an image registry."""

import asyncio
import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

import rattler

from bookstore.launcher.postgres_programs import CHANNEL
from tests.support.compose import ROOT
from tests.support.waiting import eventually

NODE_FILES = Path(__file__).with_name("node")
# Later runs reuse the programs and the unpacked images in this directory.
CACHE = ROOT / "build" / "machines"
PROGRAMS = CACHE / "programs" / "bin"
NODE_IMAGE = "bookstore-node"
_PAUSE_IMAGE = "bookstore-pause:1"
_PACKAGES = ("kubernetes-server", "kubernetes-node", "kubernetes-client", "coredns", "traefik")
_UNPACKED = CACHE / "containerd"


def run(
    *command: str | Path, stdin: str | None = None, timeout_s: float = 600, cwd: Path = ROOT, **environment: str
) -> str:
    """Runs a command, and returns its output. Raises RuntimeError with that output if it fails."""
    done = subprocess.run(
        command,
        input=stdin,
        capture_output=True,
        text=True,
        timeout=timeout_s,
        check=False,
        cwd=cwd,
        env=os.environ | environment,
    )
    if done.returncode:
        raise RuntimeError(f"{' '.join(map(str, command))} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def install() -> None:
    complete = PROGRAMS.with_name("complete")
    if not complete.exists():
        asyncio.run(_fetch())
        complete.touch()
    run(ROOT / "docker" / "base-image.sh")
    run("docker", "build", "--tag", NODE_IMAGE, NODE_FILES, timeout_s=1_800)
    if not run("docker", "images", "--quiet", _PAUSE_IMAGE):
        # A pause container only has to reap children and sleep, which catatonit does.
        _pipe(
            ("docker", "run", "--rm", "--network=none", NODE_IMAGE, "tar", "-C", "/usr/bin", "-c", "catatonit"),
            ("docker", "import", "-c", 'ENTRYPOINT ["/catatonit", "-P"]', "-c", "USER 65535", "-", _PAUSE_IMAGE),
        )


def unpack_images(names: Mapping[str, str]) -> None:
    """Unpacks the local images that have changed. `names` maps each to its name in the cluster."""
    _UNPACKED.mkdir(exist_ok=True)
    container = run(
        *("docker", "run", "--detach", "--rm", "--network=none", "--cap-add=SYS_ADMIN"),
        *("--volume", f"{_UNPACKED}:/var/lib/containerd", NODE_IMAGE, "containerd"),
    ).strip()
    ctr = ("docker", "exec", "--interactive", container, "ctr", "--namespace=k8s.io")
    try:
        eventually(lambda: not subprocess.run((*ctr, "version"), capture_output=True, check=False).returncode, "ctr")
        for local, name in {_PAUSE_IMAGE: "", **names}.items():
            stamp = _UNPACKED / f"{local}.id"
            image_id = run("docker", "images", "--quiet", "--no-trunc", local)
            if not stamp.exists() or stamp.read_text() != image_id:
                _pipe(("docker", "save", local), (*ctr, "images", "import", "-"))
                stamp.write_text(image_id)
            if name:
                run(*ctr, "images", "tag", "--force", f"docker.io/library/{local}", name)
    finally:
        run("docker", "stop", container)


def copy_images(directory: Path) -> None:
    """Gives a machine its own containerd directory. Layers are hard links, because the images have gigabytes."""
    run("cp", "--archive", "--link", _UNPACKED, directory)
    # containerd writes its databases in place.
    for database in _UNPACKED.glob("*/*.db"):
        copy = directory / database.relative_to(_UNPACKED)
        copy.unlink()
        shutil.copy(database, copy)


async def _fetch() -> None:
    packages = await rattler.solve([CHANNEL], _PACKAGES, virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(packages, target_prefix=PROGRAMS.parent, show_progress=False)


def _pipe(source: tuple[str, ...], sink: tuple[str, ...]) -> None:
    with subprocess.Popen(source, stdout=subprocess.PIPE) as writer:
        subprocess.run(sink, stdin=writer.stdout, stdout=subprocess.DEVNULL, check=True)
