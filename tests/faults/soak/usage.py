"""Reads the containers' memory and CPU time from their control groups. `docker stats` is too slow to see a peak."""

import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

_SAMPLE_INTERVAL_S: Final = 0.1
_CONTROL_GROUPS: Final = Path("/sys/fs/cgroup")
# What the kernel cannot reclaim, by its names in versions 1 and 2 of control groups. It leaves out the page cache.
_UNRECLAIMABLE: Final = ("rss", "anon", "shmem", "swap")


@dataclass
class Usage:
    """What one container has used. `kills` counts the processes that ran out of memory."""

    limit_bytes: int
    now_bytes: int = 0
    peak_bytes: int = 0
    kills: int = 0
    restarts: int = 0
    is_down: bool = False

    @property
    def peak_share(self) -> float:
        return self.peak_bytes / self.limit_bytes


class Meter:
    """Samples the containers' memory in a thread."""

    def __init__(self) -> None:
        self.usage: dict[str, Usage] = {}
        self._memory_groups: dict[str, Path] = {}
        self._cpu_groups: dict[str, Path] = {}

    def watch(self, name: str, described: Mapping[str, Any]) -> None:
        """`described` is the output of `docker inspect` for a running container."""
        process_id = described["State"]["Pid"]
        self.usage[name] = Usage(limit_bytes=described["HostConfig"]["Memory"])
        self._cpu_groups[name] = _control_group(process_id, "cpu")
        self._memory_groups[name] = _control_group(process_id, "memory")

    def cpu_statistics(self) -> dict[str, dict[str, int]]:
        """Among other things, these show for how long each container's CPU limit has paused it."""
        return {name: _counters(group / "cpu.stat") for name, group in self._cpu_groups.items()}

    def count_kills(self) -> None:
        for name, group in self._memory_groups.items():
            events = _counters(group / "memory.oom_control") or _counters(group / "memory.events")
            self.usage[name].kills = max(self.usage[name].kills, events.get("oom_kill", 0))

    @contextmanager
    def running(self) -> Iterator[None]:
        stopping = threading.Event()
        with ThreadPoolExecutor(1) as thread:
            sampling = thread.submit(self._keep_sampling, stopping)
            try:
                yield
            finally:
                stopping.set()
            sampling.result()

    def _keep_sampling(self, stopping: threading.Event) -> None:
        while not stopping.wait(_SAMPLE_INTERVAL_S):
            for name, group in self._memory_groups.copy().items():
                counters = _counters(group / "memory.stat")
                usage = self.usage[name]
                usage.now_bytes = sum(counters.get(kind, 0) for kind in _UNRECLAIMABLE)
                usage.peak_bytes = max(usage.peak_bytes, usage.now_bytes)


def _control_group(process_id: int, controller: str) -> Path:
    """The path stays the same when the container restarts."""
    paths = {}
    for line in Path(f"/proc/{process_id}/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        for name in controllers.split(","):
            paths[name] = _CONTROL_GROUPS / name / path.lstrip("/")
    # Version 2 has one hierarchy, without a name.
    return paths.get(controller) or paths[""]


def _counters(file: Path) -> dict[str, int]:
    """Returns nothing while the container is stopped."""
    try:
        lines = file.read_text().splitlines()
    except OSError:
        return {}
    return {name: int(value) for name, value in map(str.split, lines)}
