"""The Makefile installs the locked packages whatever the user has set for uv. The project here has one package."""

import hashlib
import os
import shutil
import subprocess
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
        wheel.writestr("leaflet-1.0.dist-info/RECORD", "")


@pytest.fixture
def mirror(tmp_path: Path) -> Iterator[str]:
    """Writes the project into `tmp_path`, and yields the URL of a mirror that has its package."""
    write_wheel(tmp_path / WHEEL, "")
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


def install(project: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    command = ["make", "--file", str(ROOT / "Makefile"), ".venv/.complete", "UV=.venv-uv/bin/uv"]
    environment = {"PATH": os.environ["PATH"], "HOME": str(project), **variables}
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
