"""Measures process memory as proportional set size (PSS), which counts shared pages only once."""

import contextlib

import psutil

from bookstore.launcher.state import SystemState


def memory_by_process(state: SystemState) -> dict[str, int]:
    """Returns the PSS in bytes by process name. Each figure includes the memory of the process's children."""
    return {process.name: _family_pss(process.pid) for process in state.processes if process.pid is not None}


def _family_pss(pid: int) -> int:
    try:
        process = psutil.Process(pid)
        return sum(map(_pss, (process, *process.children(recursive=True))))
    except psutil.NoSuchProcess:
        return 0


def _pss(process: psutil.Process) -> int:
    """Returns the PSS, or the resident set size if the operating system does not report PSS."""
    for measure in (process.memory_full_info, process.memory_info):
        with contextlib.suppress(psutil.Error):
            memory = measure()
            return int(getattr(memory, "pss", memory.rss))
    return 0
