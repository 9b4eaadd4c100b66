"""The Makefile installs the locked packages whatever the user's Python and uv settings are, and repairs its own work.

The project here has one package.
"""

import hashlib
import os
import shutil
import subprocess
import sys
import threading
import zipfile
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
UV = shutil.which("uv") or str(ROOT / ".venv-uv/bin/uv")
WHEEL = "mirror/leaflet/leaflet-1.0-py3-none-any.whl"
PROJECT = """
[project]
name = "shop"
version = "1"
requires-python = ">=3.11"
dependencies = ["leaflet"]
"""
# Only the mirror has the wheel, and the lock's address leads nowhere.
LOCK = """
version = 1
requires-python = ">=3.11"

[[package]]
name = "leaflet"
version = "1.0"
source = {{ registry = "https://pypi.org/simple" }}
wheels = [{{ url = "{mirror}/missing/leaflet-1.0-py3-none-any.whl", hash = "sha256:{digest}" }}]

[[package]]
name = "shop"
version = "1"
source = {{ virtual = "." }}
dependencies = [{{ name = "leaflet" }}]
metadata = {{ requires-dist = [{{ name = "leaflet" }}] }}
"""


def write_wheel(path: Path, source: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with zipfile.ZipFile(path, "w") as wheel:
        wheel.writestr("leaflet.py", source)
        wheel.writestr("leaflet-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: leaflet\nVersion: 1.0\n")
        wheel.writestr("leaflet-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("leaflet-1.0.dist-info/entry_points.txt", "[console_scripts]\nleaflet = leaflet:main\n")
        wheel.writestr("leaflet-1.0.dist-info/RECORD", "")


@pytest.fixture
def mirror(tmp_path: Path) -> Iterator[str]:
    """Writes the project into `tmp_path`, and yields the URL of a mirror that has its package."""
    write_wheel(tmp_path / WHEEL, "def main(): print('read me')")
    digest = hashlib.sha256((tmp_path / WHEEL).read_bytes()).hexdigest()
    handler = partial(SimpleHTTPRequestHandler, directory=tmp_path)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        url = f"http://127.0.0.1:{server.server_port}/mirror"
        (tmp_path / "pyproject.toml").write_text(PROJECT)
        (tmp_path / "uv.lock").write_text(LOCK.format(mirror=url, digest=digest))
        (tmp_path / ".venv-uv/bin").mkdir(parents=True)
        (tmp_path / ".venv-uv/bin/uv").symlink_to(UV)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield url
        server.shutdown()


def install(project: Path, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    makefiles = ["--file", str(ROOT / "Makefile"), "--include-dir", str(ROOT)]
    command = ["make", *makefiles, ".venv/.complete", "UV=.venv-uv/bin/uv", *arguments]
    # A test may put a python3 of its own into `bin`.
    path = os.pathsep.join([str(project / "bin"), str(Path(sys.executable).resolve().parent), os.environ["PATH"]])
    environment = {"PATH": path, "HOME": str(project), "UV_PYTHON_DOWNLOADS": "never", **variables}
    return subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True, check=False)


def is_installed(project: Path) -> bool:
    return any(project.glob(".venv/lib/*/site-packages/leaflet.py"))


def test_the_users_uv_toml_may_have_a_cut_off_date_and_a_mirror(tmp_path: Path, mirror: str) -> None:
    settings = tmp_path / ".config/uv/uv.toml"
    settings.parent.mkdir(parents=True)
    settings.write_text(f'exclude-newer = "2020-01-01"\n[[index]]\nurl = "{mirror}"\ndefault = true\n')
    outcome = install(tmp_path)
    assert is_installed(tmp_path), outcome.stderr


@pytest.mark.parametrize("variable", ["UV_DEFAULT_INDEX", "PIP_INDEX_URL"])
def test_variables_may_name_a_cut_off_date_and_a_mirror(tmp_path: Path, mirror: str, variable: str) -> None:
    outcome = install(tmp_path, UV_EXCLUDE_NEWER="2020-01-01", **{variable: mirror})
    assert is_installed(tmp_path), outcome.stderr


def test_a_mirror_cannot_replace_a_package(tmp_path: Path, mirror: str) -> None:
    write_wheel(tmp_path / WHEEL, "is_replaced = True")
    outcome = install(tmp_path, UV_DEFAULT_INDEX=mirror)
    assert outcome.returncode
    assert "Hash mismatch" in outcome.stderr


def test_an_outdated_lock_is_refused(tmp_path: Path, mirror: str) -> None:
    (tmp_path / "pyproject.toml").write_text(PROJECT.replace('"leaflet"', '"leaflet>=2"'))
    outcome = install(tmp_path, UV_DEFAULT_INDEX=mirror)
    assert outcome.returncode
    assert "run 'uv lock --no-config'" in outcome.stdout


def leaflet(project: Path) -> str:
    return subprocess.check_output([project / ".venv/bin/leaflet"], text=True).strip()


def test_a_moved_clone_needs_no_installation(tmp_path: Path, mirror: str) -> None:
    install(tmp_path, UV_DEFAULT_INDEX=mirror)
    moved = tmp_path.rename(tmp_path.with_name(f"{tmp_path.name} moved"))
    assert "Installing" not in install(moved).stdout
    assert leaflet(moved) == "read me"


@pytest.mark.parametrize("python", ["is removed", "has another version"])
def test_an_upgrade_of_python_is_repaired_and_postgresql_stays(tmp_path: Path, mirror: str, python: str) -> None:
    install(tmp_path, UV_DEFAULT_INDEX=mirror)
    venv = tmp_path / ".venv"
    (venv / "postgresql").mkdir()
    if python == "is removed":
        (venv / "bin/python").unlink()
        (venv / "bin/python").symlink_to(tmp_path / "removed")
    else:
        next(venv.glob("lib/python3.*")).rename(venv / "lib/python3.0")
    outcome = install(tmp_path, UV_DEFAULT_INDEX=mirror)
    assert leaflet(tmp_path) == "read me", outcome.stderr
    assert (venv / "postgresql").exists()


@pytest.mark.parametrize("version", [(3, 9), (3, 99)])
def test_another_python_replaces_an_unsupported_python3(tmp_path: Path, mirror: str, version: tuple[int, int]) -> None:
    python3 = tmp_path / "bin/python3"
    python3.parent.mkdir()
    pretence = f"import sys; sys.version_info = {version}; sys.executable = sys.argv[0]; exec(sys.argv[2])"
    python3.write_text(f"#!{Path(sys.executable).resolve()}\n{pretence}")
    python3.chmod(0o755)
    outcome = install(tmp_path, UV_DEFAULT_INDEX=mirror)
    assert is_installed(tmp_path), outcome.stderr


@pytest.mark.usefixtures("mirror")
def test_without_a_supported_python_the_user_is_told_what_to_install(tmp_path: Path) -> None:
    outcome = install(tmp_path, "OLDEST_PYTHON=3.98", "NEWEST_PYTHON=3.99")
    assert outcome.returncode
    assert "Install Python 3.98 to 3.99," in outcome.stderr


def install_with_faulty_uv(project: Path, mirror: str, sync: str) -> None:
    """Runs the shell commands in `sync` instead of `uv pip sync`."""
    uv = project / "faulty-uv"
    uv.write_text(f'#!/bin/sh\nuv="{UV}"\ncase "$*" in *--require-hashes*) {sync};; *) exec "$uv" "$@";; esac\n')
    uv.chmod(0o755)
    assert install(project, "--always-make", f"UV={uv}", UV_DEFAULT_INDEX=mirror).returncode


def test_half_a_package_is_installed_again(tmp_path: Path, mirror: str) -> None:
    install_with_faulty_uv(tmp_path, mirror, '"$uv" "$@"; rm .venv/lib/*/site-packages/leaflet.py; kill -KILL $PPID')
    outcome = install(tmp_path, UV_DEFAULT_INDEX=mirror)
    assert is_installed(tmp_path), outcome.stderr
    assert "Installing" not in install(tmp_path).stdout


def test_failed_downloads_remove_no_installed_package(tmp_path: Path, mirror: str) -> None:
    install(tmp_path, UV_DEFAULT_INDEX=mirror)
    # Some shells compare only whole seconds.
    os.utime(next(tmp_path.glob(".venv/lib/*/site-packages")), (0, 0))
    for _ in range(2):
        install_with_faulty_uv(tmp_path, mirror, "exit 2")
    assert is_installed(tmp_path)


def test_half_of_uv_is_installed_again(tmp_path: Path, mirror: str) -> None:
    wheel_path = tmp_path / "uv-1-py3-none-any.whl"
    with zipfile.ZipFile(wheel_path, "w") as wheel:
        wheel.writestr("uv.py", f"import os, sys\ndef main(): os.execv({UV!r}, sys.argv)")
        wheel.writestr("uv-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: uv\nVersion: 1\n")
        wheel.writestr("uv-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("uv-1.dist-info/entry_points.txt", "[console_scripts]\nuv = uv:main\n")
        wheel.writestr("uv-1.dist-info/RECORD", "")
    (tmp_path / "docker").mkdir()
    digest = hashlib.sha256(wheel_path.read_bytes()).hexdigest()
    (tmp_path / "docker/uv.txt").write_text(f"--no-index\n--find-links {tmp_path}\nuv==1 --hash=sha256:{digest}\n")
    # This is what Ctrl-C leaves: pip works and has nothing to do, but the program is incomplete.
    (tmp_path / ".venv-uv/pyvenv.cfg").touch()
    (tmp_path / ".venv-uv/bin/python").write_text("#!/bin/sh\n")
    (tmp_path / ".venv-uv/bin/python").chmod(0o755)
    (tmp_path / ".venv-uv/bin/uv").unlink()
    (tmp_path / ".venv-uv/bin/uv").write_bytes(b"\x7fELF")
    outcome = install(tmp_path, UV_DEFAULT_INDEX=mirror)
    assert is_installed(tmp_path), outcome.stderr
