"""`python -m bookstore up`: runs the bookstore as local processes until Ctrl-C."""

import argparse
import asyncio
import contextlib
import os
import shlex
import shutil
import signal
import sys
import tempfile
from collections.abc import Collection, Mapping
from pathlib import Path

import msgspec
from rich.console import Console, RenderableType
from rich.markup import escape

from bookstore.cli import hints
from bookstore.cli.nodes import Commands
from bookstore.cli.table import process_table
from bookstore.launcher import postgres, state
from bookstore.launcher.certificates import Certificates, Switch, call_as, without
from bookstore.launcher.health import Prober
from bookstore.launcher.postgres_programs import PostgresError
from bookstore.launcher.supervisor import Supervisor, tail
from bookstore.launcher.system import (
    CLUSTER_NODES,
    CLUSTER_NODES_MAX,
    DB_NODES,
    ORCHESTRATOR,
    PAGE,
    POSTGRES,
    ProcessSpec,
    SettingsByProcess,
    free_ports,
    ports_in_use,
    processes,
    usual_ports,
    write_durably,
)
from lab.server import Lab, state_of
from utils import portability
from utils.config import ConfigError, from_environment

# With a full disk, clusters would lose their leaders.
DISK_BYTES_MIN = 500 * 1024 * 1024
READY_TIMEOUT_S = 120.0
WRITE_AGAIN_S = 2.0
# A process ends with this status if its settings or data are wrong. A restart would not help.
EXIT_STATUS_REFUSED = 2

console = Console(soft_wrap=True)


class CannotStart(Exception):
    """The message says what to do."""


def add_parser(commands: Commands) -> None:
    parser = commands.add_parser("up", help="start everything, show progress, stop it on Ctrl-C")
    parser.add_argument("--empty", action="store_true", help="begin a new shop without the sample books")
    parser.add_argument("--free-ports", action="store_true", help="use any free ports instead of 8080, 8081 and 15xxx")
    parser.add_argument(
        "--process-settings",
        type=Path,
        help="a JSON file: by process, an object of environment variables that only this process gets",
    )
    parser.set_defaults(run=run)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    """If the bookstore cannot start, exits with status 1 and a message."""
    # Only this user may read data and logs.
    os.umask(0o077)
    portability.allow_open_files()
    for number in _stop_signals():
        signal.signal(number, signal.default_int_handler)
    try:
        _up(data_directory, arguments)
    except CannotStart as error:
        sys.exit(str(error))


def _stop_signals() -> list[signal.Signals]:
    """A terminal that closes sends SIGHUP. With `nohup` the process ignores it, and the bookstore runs on."""
    ignores_terminal = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return [signal.SIGINT, signal.SIGTERM, *(() if ignores_terminal else (signal.SIGHUP,))]


def _say(message: RenderableType) -> None:
    """The bookstore runs on if its terminal or pipe is closed, or if its messages go to a full disk."""
    # With a closed pipe, rich wants to exit.
    with contextlib.suppress(OSError, SystemExit):
        console.print(message)


def _up(data_directory: Path, arguments: argparse.Namespace) -> None:
    """Runs the bookstore until one of the stop signals. Raises CannotStart, and KeyboardInterrupt while it prepares."""
    _check_owner(data_directory)
    held = state.lock(data_directory)
    if held is None:
        stop, show = (hints.command(data_directory, name) for name in ("down", "status"))
        raise CannotStart(f"a bookstore already runs in {data_directory}: `{stop}` stops it, `{show}` shows it")
    with held:
        # It may be left from a supervisor that was killed.
        (data_directory / state.STATE_FILE).unlink(missing_ok=True)
        os.environ["SAMPLE_BOOKS"] = _sample_books(data_directory, is_empty=arguments.empty)
        ports = usual_ports(_cluster_nodes(data_directory))
        if arguments.free_ports:
            ports = free_ports(ports)
        own_settings = _read_settings(arguments.process_settings, ports)
        _check_machine(data_directory, ports)
        # From now on `down` finds this process.
        state.write_state(data_directory, state.SystemState(os.getpid(), ready=False, page="", processes=()))
        _say(escape(f"Starting {len(ports)} processes; logs are in {data_directory / 'logs'}"))
        try:
            # It may take minutes. Outside of the event loop, a signal ends it at once.
            postgres_spec = postgres.prepare(data_directory, ports[POSTGRES])
        except PostgresError as error:
            raise CannotStart(str(error)) from error
        asyncio.run(_run(data_directory, ports, postgres_spec, own_settings, on_free_ports=arguments.free_ports))


def _settled(data_directory: Path, name: str, *, wanted: str, usual: str) -> str:
    """Returns a setting that the first start of a bookstore decides for ever. `wanted` is "" for the usual value."""
    file = data_directory / name
    if not file.exists():
        # If there is data without this file, an earlier version of the program made it, with the usual value.
        is_new = not (data_directory / DB_NODES[0]).exists()
        write_durably(file, wanted if wanted and is_new else usual)
    return file.read_text()


def _sample_books(data_directory: Path, *, is_empty: bool) -> str:
    """Returns "on" or "off"."""
    settled = _settled(data_directory, "sample_books", wanted="off" if is_empty else "", usual="on")
    if is_empty and settled != "off":
        raise CannotStart(
            f"the shop in {data_directory} has the sample books already: start without --empty and remove them with "
            f"`{hints.command(data_directory, 'books', 'remove')}`, or use another --data-dir"
        )
    return settled


def _cluster_nodes(data_directory: Path) -> int:
    """Returns the number of nodes in each cluster. CLUSTER_NODES sets it for a new bookstore.

    It never changes. With fewer peers in its settings, a node would take a minority for a majority.
    """
    text = os.environ.get("CLUSTER_NODES", "")
    if text and not (text.isdecimal() and 1 <= int(text) <= CLUSTER_NODES_MAX):
        raise CannotStart(f"CLUSTER_NODES must be from 1 to {CLUSTER_NODES_MAX}, not {text!r}")
    settled = _settled(data_directory, "cluster_nodes", wanted=text, usual=str(CLUSTER_NODES))
    if text and text != settled:
        raise CannotStart(
            f"the clusters in {data_directory} have {settled} nodes each, not CLUSTER_NODES={text}: "
            f"`{hints.command(data_directory, 'reset')}` deletes them, --data-dir starts others"
        )
    return int(settled)


def _read_settings(file: Path | None, names: Collection[str]) -> SettingsByProcess:
    if file is None:
        return {}
    try:
        settings = msgspec.json.decode(file.read_bytes(), type=dict[str, dict[str, str]])
    except (OSError, msgspec.DecodeError) as error:
        raise CannotStart(f"the settings of processes in {file} cannot be read: {error}") from error
    if unknown := settings.keys() - set(names):
        raise CannotStart(f"{file} has settings of {', '.join(sorted(unknown))}, and there is no such process")
    return settings


def _check_owner(data_directory: Path) -> None:
    """PostgreSQL works only with files of its own user. Root would also leave files that their owner cannot read."""
    files = data_directory / POSTGRES
    if files.exists() and (owner := files.stat().st_uid) != os.geteuid():
        take_over = shlex.join(("chown", "-R", str(os.geteuid()), str(data_directory)))
        raise CannotStart(
            f"the files in {data_directory} belong to the user with id {owner}, and you have id {os.geteuid()}: "
            f"start it with that account, or let root run `{take_over}`"
        )


def _check_permissions(data_directory: Path) -> None:
    """PostgreSQL refuses a directory that others can use, and they could read the secrets, too."""
    # The data directory itself may have any mode. A new directory shows whether the file system keeps modes.
    probe = Path(tempfile.mkdtemp(dir=data_directory))
    mode = probe.stat().st_mode & 0o777
    probe.rmdir()
    if mode != 0o700:
        raise CannotStart(
            f"a directory in {data_directory} cannot have mode 0700 (it gets {mode:04o}), which PostgreSQL and the "
            "secrets need. Under WSL, this happens on Windows drives such as /mnt/c. Choose another file system with "
            f"--data-dir: `{hints.PROGRAM} --data-dir ~/bookstore-data up`"
        )


def _check_machine(data_directory: Path, ports: Mapping[str, int]) -> None:
    free_bytes = shutil.disk_usage(data_directory).free
    if free_bytes < DISK_BYTES_MIN:
        raise CannotStart(
            f"only {free_bytes // 2**20} MB are free below {data_directory}, and the bookstore wants "
            f"{DISK_BYTES_MIN // 2**20} MB: make room, or choose another place with --data-dir"
        )
    _check_permissions(data_directory)
    taken = ports_in_use(ports)
    if len(taken) == len(ports):
        raise CannotStart(
            "another bookstore runs on this machine, and has the usual ports: "
            f"`{hints.command(data_directory, 'up', '--free-ports')}` starts this one beside it"
        )
    if taken:
        listing = ", ".join(f"{port} ({name})" for name, port in taken.items())
        raise CannotStart(
            f"these ports are in use by another program: {listing}. "
            f"Stop it, or use `{hints.command(data_directory, 'up', '--free-ports')}`"
        )


async def _run(
    data_directory: Path,
    ports: Mapping[str, int],
    postgres_spec: ProcessSpec,
    own_settings: SettingsByProcess,
    *,
    on_free_ports: bool,
) -> None:
    loop = asyncio.get_running_loop()
    started_at = loop.time()
    stopping, changed = asyncio.Event(), asyncio.Event()
    for number in _stop_signals():
        loop.add_signal_handler(number, stopping.set)
    database_url = postgres.database_url(data_directory, ports[POSTGRES])
    specs = [postgres_spec, *processes(data_directory, ports, database_url, own_settings)]
    certificates = _certificates(data_directory, specs)
    specs = [certificates.told_to(spec) if certificates else without(spec) for spec in specs]
    tls_dir = str(certificates.operators) if certificates else ""
    call_as(tls_dir)
    prober = Prober(database_url)

    def note_change() -> None:
        changed.set()
        lab.changed()

    supervisor = Supervisor(specs, data_directory / "logs", prober, note_change)
    lab = Lab(supervisor.processes, on_free_port=on_free_ports)
    system = state.SystemState(
        os.getpid(), ready=False, page=f"http://localhost:{ports[PAGE]}", processes=(), tls_dir=tls_dir, lab=lab.link
    )
    reporter = asyncio.create_task(_report(supervisor, changed, data_directory, system, started_at))
    renewing = asyncio.create_task(certificates.keep()) if certificates else None
    supervisor.start()
    playing = asyncio.create_task(lab.run())
    try:
        stopped = asyncio.create_task(stopping.wait())
        await asyncio.wait((stopped, reporter), return_when=asyncio.FIRST_COMPLETED)
        if reporter.done():
            reporter.result()
    finally:
        reporter.cancel()
        playing.cancel()
        await asyncio.wait((playing,))
        if renewing is not None:
            renewing.cancel()
        _say("Stopping...")
        await supervisor.stop()
        await prober.close()
        (data_directory / state.STATE_FILE).unlink(missing_ok=True)
        start, delete = (hints.command(data_directory, name) for name in ("up", "reset"))
        _say(escape(f"Stopped. Orders and stock are kept: `{start}` goes on with them, `{delete}` deletes them."))


def _certificates(data_directory: Path, specs: list[ProcessSpec]) -> Certificates | None:
    """Issues certificates if MUTUAL_TLS is on, else returns None."""
    try:
        if from_environment(Switch).mutual_tls == "off":
            return None
    except ConfigError as error:
        raise CannotStart(str(error)) from None
    certificates = Certificates(data_directory / "identity", specs)
    certificates.give()
    return certificates


async def _report(
    supervisor: Supervisor,
    changed: asyncio.Event,
    data_directory: Path,
    system: state.SystemState,
    started_at: float,
) -> None:
    """Shows progress and restarts, and keeps the state file up to date. `system` is the state without processes."""
    loop = asyncio.get_running_loop()
    shown_healthy, shown_restarts = -1, dict.fromkeys(supervisor.processes, 0)
    shown_problems: dict[str, str] = {}
    while True:
        is_late = False
        timeout_s = None if system.ready else max(0.0, started_at + READY_TIMEOUT_S - loop.time())
        try:
            await asyncio.wait_for(changed.wait(), timeout_s)
        except TimeoutError:
            # The others may take orders without a node that is lost, or removed from its cluster.
            if not all(supervisor.processes[name].healthy for name in (ORCHESTRATOR, PAGE)):
                raise CannotStart(_why_not_ready(supervisor, data_directory)) from None
            is_late = True
        changed.clear()
        now = list(supervisor.processes.values())
        is_ready = system.ready or supervisor.all_healthy or is_late
        system = msgspec.structs.replace(system, ready=is_ready, processes=tuple(map(state_of, now)))
        try:
            state.write_state(data_directory, system)
        except OSError:
            # The disk may be full, but not for ever.
            loop.call_later(WRITE_AGAIN_S, changed.set)
        for process in now:
            if not is_ready and process.spec.probe != "postgres" and process.exit_status == EXIT_STATUS_REFUSED:
                log = data_directory / "logs" / f"{process.spec.name}.log"
                raise CannotStart(f"{process.spec.name} cannot start: {tail(log, 1)}")
            if process.restarts > shown_restarts[process.spec.name]:
                # Shows the first restart, and then fewer and fewer.
                shown_restarts[process.spec.name] = process.restarts * 2 - 1
                _say(
                    f"[yellow]{process.spec.name} ended (status {process.exit_status}), "
                    f"{process.restarts} times so far; starting it again"
                )
            if process.problem not in ("", shown_problems.get(process.spec.name)):
                shown_problems[process.spec.name] = process.problem
                _say(escape(process.problem))
        healthy = sum(process.healthy for process in now)
        if shown_healthy >= len(now):
            continue
        if healthy > shown_healthy:
            waiting = [process.spec.name for process in now if not process.healthy]
            some = ", ".join(waiting[:3]) + (", ..." if len(waiting) > 3 else "")
            _say(f"  {healthy:2} of {len(now)} healthy" + (f", waiting for {some}" if waiting else ""))
            shown_healthy = healthy
        if supervisor.all_healthy or is_late:
            _say(process_table(system))
            _say(
                f"[bold green]Ready in {loop.time() - started_at:.1f} s:[/] open [bold]{system.page}[/]  (Ctrl-C stops)"
            )
            _say(f"Watch it at work, and break it: [bold]{system.lab}[/]")


def _why_not_ready(supervisor: Supervisor, data_directory: Path) -> str:
    lines = [f"not ready after {READY_TIMEOUT_S:.0f} s:"]
    for process in supervisor.processes.values():
        if not process.healthy:
            log = data_directory / "logs" / f"{process.spec.name}.log"
            lines.append(f"{process.spec.name} is not healthy; the end of {log}:\n{tail(log, 5)}")
    return "\n".join(lines)
