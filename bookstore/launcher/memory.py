"""Measures process memory as proportional set size (PSS), which counts shared pages only once."""

import contextlib
from collections import defaultdict

import psutil

from bookstore.launcher.state import SystemState


def memory_by_process(state: SystemState) -> dict[str, int]:
    """Returns the PSS in bytes by process name. Each figure includes the memory of the process's children."""
    # psutil would read the whole process table for the children of each process.
    children = defaultdict(list)
    for each in psutil.process_iter(["ppid"]):
        children[each.info["ppid"]].append(each.pid)
    return {process.name: _family_pss(process.pid, children) for process in state.processes if process.pid is not None}


def _family_pss(pid: int, children: dict[int, list[int]]) -> int:
    try:
        own = _pss(psutil.Process(pid))
    except psutil.NoSuchProcess:
        return 0
    return own + sum(_family_pss(child, children) for child in children.get(pid, ()))


def _pss(process: psutil.Process) -> int:
    """Returns the PSS, or the resident set size if the operating system does not report PSS."""
    for measure in (process.memory_full_info, process.memory_info):
        with contextlib.suppress(psutil.Error):
            memory = measure()
            return int(getattr(memory, "pss", memory.rss))
    return 0
