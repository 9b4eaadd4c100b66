"""Stops a running bookstore from another process, and deletes its data."""

import os
import shutil
import signal
from pathlib import Path

import psutil

from bookstore.launcher import state

STOP_TIMEOUT_S = 40


def stop(data_directory: Path) -> bool:
    """Stops the bookstore and waits for it to exit. Returns False if none is running. Raises TimeoutError."""
    system = state.read_state(data_directory)
    if system is None:
        return False
    supervisor = psutil.Process(system.pid)
    os.kill(system.pid, signal.SIGTERM)
    # A supervisor that Ctrl-Z has suspended handles no signals until it is resumed.
    os.kill(system.pid, signal.SIGCONT)
    try:
        supervisor.wait(STOP_TIMEOUT_S)
    except psutil.TimeoutExpired:
        raise TimeoutError(f"the bookstore (pid {system.pid}) has not stopped within {STOP_TIMEOUT_S} s") from None
    return True


def delete_data(data_directory: Path) -> bool:
    """Deletes a stopped bookstore's directory. Returns False, and deletes nothing, if it holds no bookstore."""
    lock = data_directory / state.LOCK_FILE
    if not lock.exists():
        return False
    # Delete the lock file last, so that an interrupted deletion can be repeated.
    for path in data_directory.iterdir():
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        elif path != lock:
            path.unlink()
    shutil.rmtree(data_directory)
    return True
