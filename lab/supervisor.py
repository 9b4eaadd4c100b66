"""The entry point of the services' images: `python -m lab.supervisor COMMAND ...`.

It runs a service with the hooks for network faults, and lets the lab kill, pause and restart it. The lab connects to a
Unix socket in SUPERVISOR_DIR, a volume that only this container and the lab mount. Without that variable, or in a shop
that is live, COMMAND replaces this process.

The lab sends one command per line. Whenever the service's state changes, the supervisor sends a line of JSON.

    signal KILL|STOP|CONT    Sends the signal to the service.
    hold, release            Between these two, a killed service is not restarted.
    hooks [NAME]             Later starts have the hooks of in_process.py, which are armed in SUPERVISOR_DIR/NAME.
    lose IN OUT              The service loses these percentages of its packets.

| what happens | what the supervisor does |
|---|---|
| The lab's page closes, or the lab dies. | It ends all faults. |
| The lab sends anything else, or stops reading. | It logs that, disconnects, and ends all faults. |
| The shop goes live. | It obeys no further command, and ends all faults within a second. |
| The service exits by itself. | It exits with the same status, and Docker restarts the container. |
| Docker stops the container. | It ends all faults, and passes the signal on. |
| It cannot create its files, or another supervisor has them. | It logs that, and COMMAND replaces it. |

Every service has a supervisor, so this module saves memory by importing neither asyncio nor a third-party package.
While no lab is connected, it has no timer.
"""

import fcntl
import json
import os
import re
import select
import shutil
import signal
import socket
import sys
import time
from pathlib import Path
from typing import Final

from lab.faults import hook_settings
from utils.identity.live_marker import obeys_lab

SOCKET: Final = "socket"
_FAULT_SIGNALS: Final = {"KILL": signal.SIGKILL, "STOP": signal.SIGSTOP, "CONT": signal.SIGCONT}
_STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)
_MARKER_INTERVAL_S: Final = 1.0
_LINE_BYTES_MAX: Final = 256


class ChildProcess:
    """The service's process, and the faults that it has."""

    def __init__(self, command: list[str], shared: Path, private: Path) -> None:
        """The lab can write to `shared`. The hooks use only paths in `private`, so that the lab can be shut out."""
        self.pid: int | None = None
        self.is_stopped = False
        self.restarts = 0
        self.is_held = False
        self._command = command
        self._shared = shared
        self._private = private
        self._link_file = private / "link"
        self._link = os.open(self._link_file, os.O_WRONLY | os.O_CREAT, 0o600)
        self._was_killed = False
        # The symbolic links to the lab's folders, and the one that the next start gets.
        self._hook_links: list[Path] = []
        self._next_hooks: Path | None = None

    def start(self) -> None:
        *python, module = self._command
        wrappers = [hook_settings.NETWORK_MODULE]
        environment = {
            **os.environ,
            hook_settings.LINK_FILE: str(self._link_file),
            hook_settings.PROTOCOL: "http" if module == "orchestrator" else "grpc",
        }
        if self._next_hooks:
            wrappers.append(hook_settings.PROCESS_MODULE)
            environment[hook_settings.FOLDER] = str(self._next_hooks)
        self.pid = os.posix_spawnp(python[0], [*python, *wrappers, module], environment)
        self._was_killed = False

    def send_signal(self, number: int) -> None:
        if self.pid is not None:
            os.kill(self.pid, number)

    def reap(self) -> int | None:
        """Updates the state after SIGCHLD. Returns the exit status if the service has exited by itself."""
        if self.pid is None:
            return None
        pid, status = os.waitpid(self.pid, os.WNOHANG | os.WUNTRACED | os.WCONTINUED)
        if not pid:
            return None
        self.is_stopped = os.WIFSTOPPED(status)
        if self.is_stopped or os.WIFCONTINUED(status):
            return None
        self.pid = None
        code = os.waitstatus_to_exitcode(status)
        # At a crash point, a held service kills itself.
        if code == -signal.SIGKILL and (self._was_killed or self.is_held):
            self.restarts += 1
            return None
        return code if code >= 0 else 128 - code

    def obey(self, line: str) -> None:
        """Raises ValueError for anything but a command, and OSError."""
        match line.split():
            case ["signal", name] if name in _FAULT_SIGNALS:
                self._was_killed |= name == "KILL"
                self.send_signal(_FAULT_SIGNALS[name])
            case ["hold" | "release" as word]:
                self.is_held = word == "hold"
            case ["hooks"]:
                self._next_hooks = None
            case ["hooks", name] if re.fullmatch(r"[\w-]+", name):
                link = self._private / f"hooks-{name}"
                link.symlink_to(self._shared / name)
                self._hook_links.append(link)
                self._next_hooks = link
            case ["lose", incoming, outgoing]:
                hook_settings.set_loss(self._link, int(incoming), int(outgoing))
            case _:
                raise ValueError(f"unknown command {line!r}")

    def heal(self) -> None:
        while self._hook_links:
            link = self._hook_links.pop()
            # A lab that was killed has left its folder behind.
            shutil.rmtree(link.readlink(), ignore_errors=True)
            link.unlink()
        self._next_hooks = None
        self.is_held = False
        hook_settings.set_loss(self._link, 0, 0)
        self.send_signal(signal.SIGCONT)


class ContainerSupervisor:
    """Runs the service, and serves one lab at a time."""

    def __init__(self, command: list[str], shared: Path) -> None:
        """Raises OSError."""
        # `docker compose run` starts a second container with the same volume. The lock lasts as long as this process.
        fcntl.flock(os.open(shared, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
        private = Path(os.environ.get("TMPDIR", "/tmp"), f"supervisor-{os.urandom(8).hex()}")  # noqa: S108
        private.mkdir(mode=0o700)
        self._child = ChildProcess(command, shared, private)
        (shared / SOCKET).unlink(missing_ok=True)
        self._listening = socket.create_server(str(shared / SOCKET), family=socket.AF_UNIX)
        self._lab: socket.socket | None = None
        self._unread = b""
        self._reported = b""
        self._is_stopping = False

    def run(self) -> int:
        """Returns the container's exit status."""
        signals = _signal_pipe(signal.SIGCHLD, *_STOP_SIGNALS)
        while True:
            if self._child.pid is None and self._is_stopping:
                return 0
            if self._child.pid is None and not self._child.is_held:
                self._child.start()
            self._report()
            source = self._lab or self._listening
            timeout_s = _MARKER_INTERVAL_S if self._lab else None
            readable, _, _ = select.select([signals, source.fileno()], [], [], timeout_s)
            if source is self._listening and source.fileno() in readable:
                self._lab, _ = self._listening.accept()
                self._lab.setblocking(False)
            elif source.fileno() in readable and obeys_lab():
                self._read_commands(source)
            if signals in readable:
                self._pass_on(os.read(signals, _LINE_BYTES_MAX))
            if self._is_stopping or not obeys_lab():
                self._disconnect()
            if (status := self._child.reap()) is not None:
                return status
            self._report()

    def _pass_on(self, numbers: bytes) -> None:
        for number in numbers:
            if number in _STOP_SIGNALS:
                self._is_stopping = True
                self._child.send_signal(number)

    def _read_commands(self, lab: socket.socket) -> None:
        try:
            data = lab.recv(_LINE_BYTES_MAX)
            *lines, self._unread = (self._unread + data).split(b"\n")
            for line in lines:
                self._child.obey(line.decode())
            if len(self._unread) > _LINE_BYTES_MAX:
                raise ValueError("a command is too long")
        except (ValueError, OSError) as error:
            self._disconnect(error)
        else:
            if not data:
                self._disconnect()

    def _report(self) -> None:
        child = self._child
        state = {"name": _node_id(), "pid": child.pid, "is_stopped": child.is_stopped, "restarts": child.restarts}
        line = json.dumps(state).encode() + b"\n"
        if self._lab is not None and line != self._reported:
            self._reported = line
            try:
                self._lab.sendall(line)
            except OSError as error:
                self._disconnect(error)

    def _disconnect(self, error: Exception | None = None) -> None:
        if self._lab is None:
            return
        if error is not None and not isinstance(error, ConnectionError):
            _warn("the supervisor has disconnected the lab", error)
        self._lab.close()
        self._lab = None
        self._unread = self._reported = b""
        self._child.heal()
        # The loop may be about to wait, although a service that was held must start now.
        signal.raise_signal(signal.SIGCHLD)


def _signal_pipe(*numbers: signal.Signals) -> int:
    """Returns a descriptor that yields one byte for each of these signals, with its number."""
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    signal.set_wakeup_fd(writing)
    for number in numbers:
        signal.signal(number, lambda *_: None)
    return reading


def _node_id() -> str:
    return os.environ.get("NODE_ID", "")


def _warn(event: str, error: Exception) -> None:
    """Writes a line like those of the services' JSON log, without loading its library."""
    timestamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    entry = {"timestamp": timestamp, "level": "warning", "node_id": _node_id(), "event": event, "why": str(error)}
    print(json.dumps(entry), file=sys.stderr, flush=True)


def main() -> None:
    command = sys.argv[1:]
    if not command:
        sys.exit("Name a command, such as `python -m order_queue`.")
    shared = os.environ.get("SUPERVISOR_DIR")
    if shared and command[:-1] == ["python", "-m"] and obeys_lab():
        try:
            supervisor = ContainerSupervisor(command, Path(shared))
        except OSError as error:
            _warn("the service runs without a supervisor, so the lab cannot inject faults", error)
        else:
            sys.exit(supervisor.run())
    # Python ignores this signal, and other programs would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execvp(command[0], command)  # noqa: S606


if __name__ == "__main__":
    main()
