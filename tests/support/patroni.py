"""Two PostgreSQL servers under a real Patroni, on loopback."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx
import psutil

from bookstore.launcher.ports import reserve_ports
from tests.support.needs import needs
from tests.support.postgres import programs_or_skip
from tests.support.waiting import eventually
from utils.cluster.topology import HOST
from utils.runtime import portability

needs_patroni = needs(
    "patroni",
    is_there=bool(shutil.which("patroni")),
    otherwise="Patroni is not installed (PyPI: patroni[etcd3,psycopg3])",
)
_WAIT_S = 120


class Member:
    """A Patroni process and its server. The superuser `postgres` needs no password."""

    def __init__(self, directory: Path, etcd: str) -> None:
        self.name = directory.name
        self.port, api_port = reserve_ports(2)
        self._api = f"{HOST}:{api_port}"
        self._data = directory / "data"
        self._log = directory / "patroni.log"
        directory.mkdir()
        config = directory / "patroni.yaml"
        config.write_text(json.dumps(self._config(etcd)))
        with self._log.open("w") as log:
            command = (*portability.not_as_root(), "patroni", config)
            self._process = subprocess.Popen(command, env={**os.environ, "LC_ALL": "C"}, stdout=log, stderr=log)

    def wait_until(self, role: str) -> None:
        """`role` is one of Patroni's health checks, such as primary or synchronous."""

        def has_role() -> bool:
            with contextlib.suppress(httpx.HTTPError):
                return httpx.get(f"http://{self._api}/{role}", trust_env=False).is_success
            return False

        eventually(has_role, lambda: f"{self.name} is {role}:\n{self._log.read_text()}", _WAIT_S, pause_s_min=0.5)

    def switch_over(self) -> None:
        url = f"http://{self._api}/switchover"
        httpx.post(url, json={"leader": self.name}, timeout=_WAIT_S, trust_env=False).raise_for_status()

    def kill(self) -> None:
        """Kills Patroni first, so that it neither restarts the server nor gives up its lease."""
        self._process.kill()
        self._process.wait()
        # The server is no child of Patroni. SIGQUIT ends it as a crash does, but frees its shared memory.
        with contextlib.suppress(FileNotFoundError, psutil.NoSuchProcess):
            pid_file = self._data / "postmaster.pid"
            psutil.Process(int(pid_file.read_text().split()[0])).send_signal(signal.SIGQUIT)
            pid_file.unlink()

    def _config(self, etcd: str) -> dict[str, object]:
        return {
            "scope": "shop",
            "name": self.name,
            "etcd3": {"host": etcd},
            "restapi": {"listen": self._api, "connect_address": self._api},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                # Patroni allows no shorter lease.
                "dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 9, "synchronous_mode": True},
                "initdb": [{"encoding": "UTF8"}, {"auth": "trust"}, "no-sync"],
            },
            "postgresql": {
                "listen": f"{HOST}:{self.port}",
                "connect_address": f"{HOST}:{self.port}",
                "data_dir": str(self._data),
                "bin_dir": str(programs_or_skip()),
                "pgpass": str(self._data.with_name("pgpass")),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "basebackup": [{"checkpoint": "fast"}, "no-sync"],
                "parameters": {"unix_socket_directories": "", "shared_buffers": "16MB", "fsync": "off"},
            },
        }


@contextlib.contextmanager
def running_patroni(directory: Path, etcd: str) -> Iterator[list[Member]]:
    """Yields the primary and its synchronous standby. `etcd` is a host:port."""
    members = []
    with contextlib.ExitStack() as stack:
        for name, role in (("first", "primary"), ("second", "synchronous")):
            member = Member(directory / name, etcd)
            stack.callback(member.kill)
            member.wait_until(role)
            members.append(member)
        yield members
