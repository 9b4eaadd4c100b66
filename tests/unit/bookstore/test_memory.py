"""`bookstore status` shows the memory of each process with its children."""

import os
import subprocess
import sys
from unittest import mock

import psutil

from bookstore.launcher import memory
from bookstore.launcher.state import SystemState
from utils.cluster.topology import ProcessState


def test_the_children_of_all_processes_are_found_with_one_read_of_the_process_table() -> None:
    with subprocess.Popen([sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE) as child:
        family = {"parent": os.getpid(), "child": child.pid}
        processes = tuple(ProcessState(name, 1, pid, healthy=True, restarts=0) for name, pid in family.items())
        sizes = {os.getpid(): 100, child.pid: 20}
        with (
            mock.patch.object(memory, "_pss", lambda process: sizes.get(process.pid, 0)),
            mock.patch.object(psutil, "process_iter", wraps=psutil.process_iter) as reads,
        ):
            found = memory.memory_by_process(SystemState(1, ready=True, page="", processes=processes))
    assert found == {"parent": 120, "child": 20}
    assert reads.call_count == 1
