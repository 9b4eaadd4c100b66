"""PostgreSQL's download from a registry on loopback that is slow, or falls silent in the middle of a file."""

import io
import json
import logging
import queue
import random
import tarfile
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace

import pytest

from bookstore.launcher import conda_download, postgres_programs
from bookstore.launcher.postgres_programs import PostgresError, programs

INDEX = "/noarch/repodata.json"
PACKAGE = "/noarch/postgresql-18-0.tar.bz2"
PROGRAM = random.Random(0).randbytes(500_000)
PIECE_BYTES = 102_000


def channel_files() -> dict[str, bytes]:
    record = {"name": "postgresql", "version": "18", "build": "0", "build_number": 0, "subdir": "noarch"}
    contents = {"info/index.json": json.dumps(record).encode(), "info/files": b"bin/postgres", "bin/postgres": PROGRAM}
    package = io.BytesIO()
    with tarfile.open(fileobj=package, mode="w:bz2") as archive:
        for name, content in contents.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    index = json.dumps({"packages": {Path(PACKAGE).name: record | {"size": package.tell()}}})
    return {INDEX: index.encode().ljust(len(PROGRAM)), PACKAGE: package.getvalue()}


class Registry(ThreadingHTTPServer):
    """Sends a piece every 20 s of virtual time, which passes once the download has shown the previous piece."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.files = channel_files()
        self.stalls_in = ""
        self.is_stalled = False
        self.now_s = 0.0
        self.shown: queue.SimpleQueue[str] = queue.SimpleQueue()

    def clock(self) -> float:
        if self.is_stalled:
            self.now_s += 1
        return self.now_s

    def see(self, record: logging.LogRecord) -> bool:
        self.shown.put(record.getMessage())
        return True


class Handler(BaseHTTPRequestHandler):
    server: Registry

    def do_HEAD(self) -> None:
        self.send_response(200 if self.path in self.server.files else 404)
        self.send_header("Content-Length", str(len(self.server.files.get(self.path, b""))))
        self.end_headers()

    def do_GET(self) -> None:
        self.do_HEAD()
        content = self.server.files.get(self.path, b"")
        for start in range(0, len(content), PIECE_BYTES):
            if start:
                while f" {start / 1e6:.1f} " not in self.server.shown.get(timeout=60):
                    pass
                if self.path == self.server.stalls_in:
                    self.server.is_stalled = True
                    self.rfile.read()
                    return
                self.server.now_s += 20
            self.wfile.write(content[start : start + PIECE_BYTES])


@pytest.fixture
def registry(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Registry]:
    with Registry() as server:
        monkeypatch.delenv("POSTGRES_BIN", raising=False)
        monkeypatch.setenv("RATTLER_CACHE_DIR", str(tmp_path / "cache"))
        monkeypatch.setattr(postgres_programs, "_HOME", tmp_path / "postgresql")
        monkeypatch.setattr(postgres_programs, "installations", list)
        monkeypatch.setattr(postgres_programs, "CHANNEL", f"http://127.0.0.1:{server.server_port}/")
        monkeypatch.setattr(postgres_programs, "PACKAGES", ["postgresql"])
        monkeypatch.setattr(postgres_programs, "QUICK_RESPONSE_TIMEOUT_S", 60)
        monkeypatch.setattr(conda_download, "_INDEX_CACHE", tmp_path / "index")
        monkeypatch.setattr(conda_download, "_REPORT_INTERVAL_S", 0.01)
        monkeypatch.setattr(conda_download, "time", SimpleNamespace(monotonic=server.clock))
        monkeypatch.setattr(conda_download._log, "filters", [server.see])
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def test_a_slow_download_shows_its_progress_and_completes(registry: Registry, caplog: pytest.LogCaptureFixture) -> None:
    assert (programs(is_quick=True) / "postgres").read_bytes() == PROGRAM
    assert registry.now_s == 160
    assert "0.2 of 0.5 MB" in caplog.text


@pytest.mark.parametrize("file", [INDEX, PACKAGE])
def test_a_download_ends_if_no_bytes_arrive(registry: Registry, file: str) -> None:
    registry.stalls_in = file
    with pytest.raises(PostgresError, match="no data has arrived for 30 s"):
        programs(is_quick=True)
