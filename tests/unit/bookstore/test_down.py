"""`down` returns when the supervisor has exited."""

import signal
import subprocess
import sys

from bookstore.launcher import lifecycle, state

SUPERVISOR = """
import fcntl, signal, sys
lock = open(sys.argv[1], "ab")
fcntl.flock(lock, fcntl.LOCK_EX)
print(flush=True)
signal.pause()
"""
# It starts the supervisor, and collects it only when its own input ends.
SCRIPT = """
import subprocess, sys
up = subprocess.Popen([sys.executable, "-c", *sys.argv[1:]], stdout=subprocess.PIPE)
up.stdout.readline()
print(up.pid, flush=True)
sys.stdin.read()
print(up.wait())
"""


def test_down_does_not_wait_until_the_parent_collects_the_supervisor(tmp_path):
    command = [sys.executable, "-c", SCRIPT, SUPERVISOR, tmp_path / state.LOCK_FILE]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as script:
        pid = int(script.stdout.readline())
        state.write_state(tmp_path, state.SystemState(pid, ready=True, page="", processes=()))
        assert lifecycle.stop(tmp_path)
        assert not state.is_locked(tmp_path)
        assert int(script.communicate()[0]) == -signal.SIGTERM
