"""Everything that the simulator replaces. All other code of the services runs unchanged."""

import asyncio
import contextlib
import dataclasses
import math
import random
import secrets
import sqlite3
import sys
import threading
import time
import weakref
from collections import defaultdict
from collections.abc import Callable
from contextvars import ContextVar
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final, NoReturn, TextIO

import grpc
import pytest

from order_executor.bully.election import BullyElection
from order_queue import snapshot_format
from tests.faults.simulation.loop import ProcessEnded
from tests.faults.system.world.disk import JournalConnection
from tests.faults.system.world.grpc_aio import Grpc
from tests.faults.system.world.loop import current_process
from tests.faults.system.world.releases import CURRENT, Release
from tests.faults.system.world.system import PROGRAMS, Setup, System
from utils import config
from utils.observe import bugs, logging, metrics
from utils.raft.io import failure, storage
from utils.raft.io.disk_thread import DiskThread
from utils.raft.io.node import RaftNode
from utils.rpc import containment
from utils.rpc.batching import Batcher
from utils.runtime import portability
from utils.storage.disk_watcher import CHECK_PAUSE_S, DiskWatcher
from utils.two_phase_commit.decision_log import DecisionLog, RecordDecision
from utils.two_phase_commit.fenced_log import Epoch, FencedLog
from utils.two_phase_commit.io.journal import IN_MEMORY

# The event of a database node that refuses the decision of a deposed Bully leader.
FENCED: Final = "FENCES A LATE DECISION"
# Where the current task prints.
OUTPUT: Final[ContextVar[TextIO]] = ContextVar("output")
# Small log files roll over within a run, and are cheap to copy.
_FILE_SIZES: Final = {"space_bytes": 4_096, "file_bytes_max": 65_536}
# Hashing pauses after this much real time, which no seed decides.
_UNSLICED_DIGESTS: Final = {"utils.cluster.digest_service._SLICE_S": math.inf}


def install(system: System, patch: pytest.MonkeyPatch) -> None:
    _replace_time_and_chance(system, patch)
    _replace_network(system, patch)
    for release in system.releases:
        _replace_disks(patch, release)
        _replace_processes(system, patch, release)
        _observe_leaders(patch, release)
        _replace_thresholds(system.setup, patch, release)
        system.postgres.install(patch, release)
    _observe_unlogged_states(system, patch)
    patch.setattr(sys, "stdout", _Stdout(sys.stdout))


class _Stdout:
    """Gives each of the owner's commands its own output, although they run concurrently."""

    def __init__(self, real: TextIO) -> None:
        self._real = real

    def __getattr__(self, name: str) -> Any:
        return getattr(OUTPUT.get(self._real), name)


def _replace_time_and_chance(system: System, patch: pytest.MonkeyPatch) -> None:
    loop = system.loop
    _replace_in_this_thread(patch, time, "monotonic", loop.time)
    _replace_in_this_thread(patch, time, "time", loop.wall_time)
    _replace_in_this_thread(patch, time, "time_ns", lambda: round(loop.wall_time() * 1e6) * 1_000)
    rng = random.Random(system.rng.random())
    for name in ("random", "choice", "randrange", "randint", "uniform"):
        _replace_in_this_thread(patch, random, name, getattr(rng, name))
    _replace_in_this_thread(patch, secrets, "token_bytes", rng.randbytes)
    _replace_in_this_thread(patch, secrets, "randbits", rng.getrandbits)
    for release in system.releases:
        _replace_default(patch, release.own(RaftNode).__init__, "random_ticks", rng.randint)


def _replace_network(system: System, patch: pytest.MonkeyPatch) -> None:
    network = system.network

    async def probe_port(host: str, _port: int) -> tuple[asyncio.StreamReader, object]:
        await network.handshake(await network.resolve(host))
        reader = asyncio.StreamReader()
        reader.feed_data(b"SETTINGS")
        return reader, SimpleNamespace(close=_nothing)

    async def ip_addresses(host: str, _port: int) -> list[str]:
        return [await network.resolve(host)]

    simulating = threading.current_thread()

    def this_process() -> object:
        """Another test may have left a client on a thread of its own, whose errors would count as bugs of the shop."""
        return current_process() if threading.current_thread() is simulating else asyncio.get_running_loop()

    for release in system.releases:
        patch.setattr(release.module("utils.runtime.delays"), "this_process", this_process)
        patch.setattr(release.module("utils.rpc.names"), "_ip_addresses", ip_addresses)
        # A killed process releases no peer, and the key of each one would keep the whole run in memory.
        patch.setattr(release.module("utils.rpc.peer"), "_peers", weakref.WeakValueDictionary())
    # An earlier run must not decide which refusals this one logs.
    patch.setattr("utils.rpc.gate._logged_at", {})
    containment._failure_counter.cache_clear()
    library = Grpc(network)
    _replace_in_this_thread(patch, grpc.aio, "insecure_channel", library.insecure_channel)
    _replace_in_this_thread(patch, grpc.aio, "server", library.server)
    _replace_in_this_thread(patch, asyncio, "open_connection", probe_port)
    patch.setattr(system.loop, "getaddrinfo", network.getaddrinfo, raising=False)


def _replace_disks(patch: pytest.MonkeyPatch, release: Release) -> None:
    def open_journal(path: Path, **options: Any) -> sqlite3.Connection:
        if path == IN_MEMORY:
            return sqlite3.Connection(path, **options)
        return JournalConnection(current_process().disk, path, **options)

    _replace_in_this_thread(patch, sqlite3, "connect", open_journal)
    _replace_in_this_thread(patch, release.own(portability), "sync", _nothing)
    patch.setattr(release.own(storage), "OsFiles", lambda: current_process().disk.files)
    for name, size in _FILE_SIZES.items():
        _replace_default(patch, release.own(storage).FileStorage.__init__, name, size)
    # The loop runs an executor's calls itself.
    patch.setattr(release.own(DiskThread), "__init__", _nothing)
    patch.setattr(release.own(DiskThread), "shutdown", _nothing)
    patch.setattr(release.own(DiskWatcher), "until_file_is_lost", _until_file_is_lost)


async def _until_file_is_lost(_watcher: DiskWatcher, check_exists: Callable[[], object]) -> OSError:
    """The real method's thread sleeps in real time."""
    try:
        while True:
            await asyncio.sleep(CHECK_PAUSE_S)
            await asyncio.to_thread(check_exists)
    except OSError as error:
        return error


class _OfThisProcess:
    """Stands for a module's dictionary, of which each process has its own."""

    def __init__(self) -> None:
        self._by_process: defaultdict[object, dict[str, object]] = defaultdict(dict)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._by_process[current_process()], name)

    def __setitem__(self, key: str, value: object) -> None:
        self._by_process[current_process()][key] = value


def _replace_processes(system: System, patch: pytest.MonkeyPatch, release: Release) -> None:
    class SimulatedOs:
        @property
        def environ(self) -> dict[str, str]:
            return current_process().environment

        def _exit(self, status: int) -> NoReturn:
            system.hosts[current_process().name].exit(status)
            raise ProcessEnded

    patch.setattr(release.own(config), "os", SimulatedOs())
    patch.setattr(release.own(failure), "os", SimulatedOs())
    if release is CURRENT:
        patch.setattr(bugs, "_last_seen", _OfThisProcess())
    # A gauge would outlive its simulated process.
    patch.setattr(release.own(metrics), "watch", _nothing)
    patch.setattr(release.own(metrics), "watch_all", _nothing)
    for program in PROGRAMS.values():
        patch.setattr(release.own(program), "configure_logging", _nothing)
    for level in ("debug", "info", "warning", "error", "critical", "exception"):
        patch.setattr(release.own(logging)._Logger, level, system.events.log_method(level), raising=False)


def _replace_thresholds(setup: Setup, patch: pytest.MonkeyPatch, release: Release) -> None:
    """An earlier release may lack a constant. If this checkout does, the run fails."""
    tolerated = () if release is CURRENT else (ModuleNotFoundError, AttributeError)
    for full_name, value in {**_UNSLICED_DIGESTS, **setup.constants}.items():
        module, _, name = full_name.rpartition(".")
        with contextlib.suppress(*tolerated):
            patch.setattr(release.module(module), name, value)
    create_node = release.own(RaftNode).__init__
    limits = dataclasses.replace(create_node.__kwdefaults__["limits"], **setup.raft_limits)
    _replace_default(patch, create_node, "limits", limits)
    for name, value in setup.batching.items():
        _replace_default(patch, release.own(Batcher).__init__, name, value)


def _observe_unlogged_states(system: System, patch: pytest.MonkeyPatch) -> None:
    """Adds the events that states.py needs and the services do not log."""
    record = DecisionLog.record
    record_fenced = FencedLog.record
    encode_paged = snapshot_format.CapturedState.encode_paged
    decode = snapshot_format.decode

    def observed_record(decisions: DecisionLog, command: Any) -> object:
        evicted_before = decisions.evicted_count
        result = record(decisions, command)
        if decisions.evicted_count > evicted_before:
            system.events.add(current_process().name, "COLLECTS DECISIONS", below=decisions.finished.below)
            if decisions.finished.exceptions:
                system.events.add(current_process().name, "PASSES UNFINISHED ORDERS", watermark=decisions.finished)
        return result

    def observed_record_fenced(log: FencedLog, epoch: Epoch, commands: Any) -> object:
        result = record_fenced(log, epoch, commands)
        if isinstance(result, Epoch) and any(isinstance(command, RecordDecision) for command in commands):
            system.events.add(current_process().name, FENCED, writer=epoch.node_id)
        return result

    def observed_encode(state: snapshot_format.CapturedState) -> bytes:
        system.events.add(current_process().name, "WRITES A PAGED SNAPSHOT")
        return encode_paged(state)

    def observed_decode(snapshot: bytes, *types: Any) -> object:
        if snapshot_format.is_paged(snapshot):
            system.events.add(current_process().name, "READS A PAGED SNAPSHOT")
        return decode(snapshot, *types)

    patch.setattr(DecisionLog, "record", observed_record)
    # Only a process that has configured its log says that its timeouts grow.
    patch.setattr("utils.runtime.delays.uptime_s", lambda: 0.0)
    patch.setattr(FencedLog, "record", observed_record_fenced)
    patch.setattr(snapshot_format.CapturedState, "encode_paged", observed_encode)
    patch.setattr(snapshot_format, "decode", observed_decode)


def _observe_leaders(patch: pytest.MonkeyPatch, release: Release) -> None:
    """Lets a fault aim at a leader without a request, which another fault could block."""

    def observe(member_type: Any, leading_term: Callable[[Any], int]) -> None:
        start = member_type.start

        async def observed_start(member: Any) -> None:
            await start(member)
            current_process().leading_term = lambda: leading_term(member.status)

        patch.setattr(member_type, "start", observed_start)

    observe(release.own(RaftNode), lambda status: status.term if status.ready else 0)
    observe(release.own(BullyElection), lambda status: status.epoch if status.ready else 0)


def _replace_in_this_thread(patch: pytest.MonkeyPatch, module: object, name: str, fake: Callable[..., Any]) -> None:
    """pytest's other threads keep the real function."""
    real = getattr(module, name)
    thread = threading.get_ident()

    def either(*arguments: Any, **options: Any) -> Any:
        function = fake if threading.get_ident() == thread else real
        return function(*arguments, **options)

    patch.setattr(module, name, either)


def _replace_default(patch: pytest.MonkeyPatch, function: Any, parameter: str, value: object) -> None:
    patch.setitem(function.__kwdefaults__, parameter, value)


def _nothing(*_: Any) -> None:
    pass
