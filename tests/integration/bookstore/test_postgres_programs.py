"""Tests how the PostgreSQL binaries are found and downloaded, and the error messages for failures."""

import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from bookstore.launcher import postgres_programs
from bookstore.launcher.postgres_programs import PostgresError, programs
from bookstore.launcher.system import free_ports
from tests.support.needs import needs
from tests.support.postgres import programs_or_skip
from utils.cluster.topology import HOST

needs_conda_forge = needs(
    "conda-forge", is_there=(postgres_programs._HOME / "complete").exists(), otherwise="conda-forge is out of reach"
)


def test_postgres_bin_selects_the_binaries(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    mine = tmp_path / "meine Programme"
    mine.symlink_to(programs_or_skip())
    monkeypatch.setenv("POSTGRES_BIN", str(mine))
    assert programs() == mine


def test_a_chosen_folder_without_the_programs_is_named(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("POSTGRES_BIN", str(tmp_path))
    with pytest.raises(PostgresError, match=f"POSTGRES_BIN is {tmp_path}, and there is no program postgres"):
        programs()


@pytest.fixture
def _bare_machine(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.delenv("POSTGRES_BIN", raising=False)
    monkeypatch.setattr(postgres_programs, "_HOME", tmp_path / "postgresql")
    monkeypatch.setattr(postgres_programs, "installations", list)


@pytest.mark.usefixtures("_bare_machine")
def test_the_download_from_an_unresponsive_registry_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(postgres_programs, "QUICK_RESPONSE_TIMEOUT_S", 0.2)
    with socket.create_server((HOST, 0)) as silent:
        monkeypatch.setattr(postgres_programs, "CHANNEL", f"http://{HOST}:{silent.getsockname()[1]}/conda-forge")
        with pytest.raises(PostgresError, match="conda-forge: it does not respond"):
            programs(is_quick=True)


@needs_conda_forge
@pytest.mark.usefixtures("_bare_machine")
def test_a_failed_installation_is_retried_once_for_concurrent_callers(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (closed_port,) = free_ports(["registry"]).values()
    with monkeypatch.context() as offline:
        offline.setattr(postgres_programs, "CHANNEL", f"http://{HOST}:{closed_port}/conda-forge")
        with pytest.raises(PostgresError, match="name the folder of its programs in POSTGRES_BIN"):
            programs()

    with ThreadPoolExecutor(2) as both:
        folders = list(both.map(lambda _: programs(), range(2)))
    assert folders == [tmp_path / "postgresql" / "bin"] * 2
    said = subprocess.run([folders[0] / "postgres", "--version"], capture_output=True, text=True, check=True).stdout
    assert said.startswith("postgres (PostgreSQL) 18.")
    assert (tmp_path / "postgresql" / "share" / "extension" / "vector.control").exists()


@needs_conda_forge
@pytest.mark.usefixtures("_bare_machine")
def test_a_moved_download_is_repaired_without_the_registry(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    moved = programs().parent.rename(tmp_path / "meine Bücher")
    (closed_port,) = free_ports(["registry"]).values()
    monkeypatch.setattr(postgres_programs, "CHANNEL", f"http://{HOST}:{closed_port}/conda-forge")
    monkeypatch.setattr(postgres_programs, "_HOME", moved)
    options = subprocess.check_output([programs() / "pg_config", "--configure"], text=True)
    # The server does not start without its time zones.
    assert f"--with-system-tzdata={moved}/share/zoneinfo" in options
    monkeypatch.delattr(postgres_programs, "_install")
    assert programs() == moved / "bin"
