"""An etcd cluster on loopback. Tests can kill or pause members, and partition nodes from the members."""

import asyncio
import contextlib
import os
import shutil
import signal
from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

import httpx
import pytest

from bookstore.launcher.ports import reserve_ports
from tests.support.needs import needs
from tests.support.network import Network
from tests.support.waiting import eventually_async

# This timeout is reached only when something is broken.
WAIT_S_MAX = 30.0
_NODE = "node"

needs_etcd = needs("etcd", is_there=bool(shutil.which("etcd")), otherwise="etcd is not installed (Debian: etcd-server)")
# These pytest parameters run a contract test once on Raft and once on etcd.
ENGINES = ("raft", pytest.param("etcd", marks=needs_etcd))


class EtcdMembers:
    """etcd processes that store their data in `directory`."""

    def __init__(self, directory: Path, count: int = 3) -> None:
        self._directory = directory
        names = [f"etcd_{number}" for number in range(1, count + 1)]
        ports = reserve_ports(2 * count)
        # Each member's client address, as host:port.
        self.endpoints = {name: f"127.0.0.1:{port}" for name, port in zip(names, ports[:count], strict=True)}
        self._peers = {name: f"http://127.0.0.1:{port}" for name, port in zip(names, ports[count:], strict=True)}
        self._processes: dict[str, asyncio.subprocess.Process] = {}

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self._processes.values()]

    async def start(self, name: str) -> None:
        client, peer = f"http://{self.endpoints[name]}", self._peers[name]
        command = (
            *("etcd", "--name", name, "--data-dir", str(self._directory / name)),
            *("--listen-client-urls", client, "--advertise-client-urls", client),
            *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer),
            *("--initial-cluster", ",".join(f"{each}={url}" for each, url in self._peers.items())),
            *("--auto-compaction-mode", "revision", "--auto-compaction-retention", "1000"),
        )
        with (self._directory / f"{name}.log").open("ab") as log:
            self._processes[name] = await asyncio.create_subprocess_exec(*command, stderr=log)

    async def start_all(self) -> None:
        for name in self.endpoints:
            await self.start(name)
        await self.leader()

    async def leader(self) -> str:
        """Waits until a leader is elected and returns its name."""

        async def find() -> str | None:
            for name in self._processes:
                status = await self._status(name)
                if status.get("leader", "nobody") == status.get("header", {}).get("member_id"):
                    return name
            return None

        return await eventually_async(find, "etcd has a leader", WAIT_S_MAX)

    async def healthy(self, name: str) -> None:
        """Waits until the member reports a leader, which may be the member itself."""

        async def knows_leader() -> bool:
            return "leader" in await self._status(name)

        await eventually_async(knows_leader, f"{name} knows the leader", WAIT_S_MAX)

    async def _status(self, name: str) -> dict[str, Any]:
        """Returns the member's status, or {} if it does not respond. etcd omits fields whose value is zero."""
        with contextlib.suppress(httpx.HTTPError):
            # The request is in clear text, and loading the trusted certificates would take 50 ms for each poll.
            async with httpx.AsyncClient(trust_env=False, timeout=1, verify=False) as http:
                response = await http.post(f"http://{self.endpoints[name]}/v3/maintenance/status", json={})
                return dict(response.json())
        return {}

    async def kill(self, name: str) -> None:
        """Kills the member with SIGKILL, even if it is paused."""
        process = self._processes.pop(name)
        process.send_signal(signal.SIGCONT)
        process.kill()
        await process.wait()

    def pause(self, name: str) -> None:
        """Sends SIGSTOP and waits until the member has stopped, so that the member cannot send another response."""
        process = self._processes[name]
        process.send_signal(signal.SIGSTOP)
        # Unlike os.waitid, os.waitpid exists on macOS. The call returns only when all threads have stopped.
        os.waitpid(process.pid, os.WUNTRACED)

    def resume(self, name: str) -> None:
        self._processes[name].send_signal(signal.SIGCONT)

    async def close(self) -> None:
        for name in list(self._processes):
            await self.kill(name)


@contextlib.asynccontextmanager
async def etcd_members(directory: Path, count: int = 3) -> AsyncIterator[EtcdMembers]:
    """One member starts much faster than three, and is enough for a test in which no member fails."""
    members = EtcdMembers(directory, count)
    try:
        await members.start_all()
        yield members
    finally:
        await members.close()


@contextlib.asynccontextmanager
async def endpoints_for(engine: str, directory: Path) -> AsyncIterator[tuple[str, ...]]:
    """Runs etcd and yields its endpoints if `engine` is "etcd". Otherwise yields no endpoints."""
    if engine == "etcd":
        async with etcd_members(directory, 1) as members:
            yield tuple(members.endpoints.values())
    else:
        yield ()


class Links:
    """One node's connections to etcd. Bytes sent during a partition are buffered until the partition heals."""

    def __init__(self, targets: Mapping[str, str]) -> None:
        """`targets` maps each member's name to its host:port."""
        self._members = tuple(targets)
        self._network = Network([_NODE], lambda: targets)
        self.endpoints: tuple[str, ...] = ()

    async def start(self) -> None:
        ports = [await self._network.entrance(_NODE, name) for name in self._members]
        self.endpoints = tuple(f"127.0.0.1:{port}" for port in ports)

    def cut(self) -> None:
        self._network.cut([_NODE], self._members)
        self.lose_answers()

    def lose_answers(self) -> None:
        """Starts a one-way partition: requests reach etcd, but responses do not reach the node."""
        self._network.cut(self._members, [_NODE])

    def heal(self) -> None:
        self._network.heal()

    async def close(self) -> None:
        await self._network.close()
