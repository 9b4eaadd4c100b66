"""`python -m bookstore up` and `dev`: run the bookstore and its lab as local processes until Ctrl-C."""

import argparse
import asyncio
import contextlib
import functools
import os
import signal
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from rich.console import Console, RenderableType
from rich.markup import escape
from rich.text import Text

from bookstore.cli import hints, secrets, warnings
from bookstore.cli.nodes import Commands
from bookstore.cli.table import process_table
from bookstore.launcher import backups, participants, rollback_copy, stored_shop
from bookstore.launcher.handover import serve_handovers
from bookstore.launcher.lifecycle import CannotStart, Cause, Plan, claim
from bookstore.launcher.logged_errors import LoggedErrors
from bookstore.launcher.postgres_arrival import prepare_or_postpone
from bookstore.launcher.postgres_programs import PostgresError
from bookstore.launcher.reloading import reload_on_save
from bookstore.launcher.runner import Runner
from bookstore.launcher.state import LIVE_MARKER, SystemState, has_node_data, mark_as_live
from bookstore.launcher.supervisor import Supervised
from bookstore.launcher.system import POSTGRES, ProcessSpec, recording_file
from lab.live_shop import CLOSED
from lab.server import Lab
from utils.config import ConfigError
from utils.extensions import WRITTEN_WITH_SHOP, has_shop
from utils.runtime import portability
from utils.runtime.retries import keep_running
from utils.runtime.tasks import Tasks, background
from utils.storage.formats import ForeignFormatError

console = Console(soft_wrap=True, emoji=False)

# How often the logs are searched for exceptions.
_ERRORS_INTERVAL_S = 1.0


def add_parser(commands: Commands) -> None:
    _add_options(commands.add_parser("up"), is_dev=False)
    _add_options(commands.add_parser("dev"), is_dev=True)


def _add_options(parser: argparse.ArgumentParser, *, is_dev: bool) -> None:
    parser.add_argument("--empty", action="store_true", help="start a new shop without the sample books")
    parser.add_argument("--free-ports", action="store_true", help="use any free ports instead of 808x and 15xxx")
    parser.add_argument("--process-settings", type=Path, help="a JSON file of environment variables, by process name")
    parser.set_defaults(run=run, is_dev=is_dev)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    # Make data and log files readable only by their owner.
    os.umask(0o077)
    portability.allow_open_files()
    for number in _stop_signals():
        signal.signal(number, signal.default_int_handler)
    free = arguments.free_ports
    file = arguments.process_settings
    # A program that calls this function may pass only the arguments of `up`.
    is_dev = getattr(arguments, "is_dev", False)
    try:
        _refuse_data_of_shop(data_directory)
        with claim(data_directory, is_empty=arguments.empty, on_free_ports=free, settings_file=file) as plan:
            secrets.refuse_conflicts(data_directory, plan.own_settings)
            _copy_old_data(data_directory)
            _mention_earlier_backups(data_directory)
            _say(escape(f"Starting {len(plan.ports)} processes; logs are in {data_directory / 'logs'}"))
            for name, address in participants.remembered(data_directory).items():
                _say(escape(f"Orders need the vote of your participant {name}, which you run at {address}."))
            # This may take minutes. It runs before the event loop, so that a signal interrupts it immediately.
            postgres_spec = prepare_or_postpone(data_directory, plan.ports[POSTGRES])
            asyncio.run(_run(plan, postgres_spec, on_free_ports=free, is_dev=is_dev))
    except CannotStart as error:
        sys.exit(_with_advice(error, data_directory))
    except ForeignFormatError as error:
        sys.exit(f"Nothing was started: the data in {data_directory} cannot be used, because {error.cause}.")
    except (PostgresError, ConfigError) as error:
        sys.exit(str(error))


def _refuse_data_of_shop(data_directory: Path) -> None:
    """Raises ForeignFormatError in a checkout alone, before `claim` has written anything."""
    if not has_shop() and asyncio.run(stored_shop.is_live(data_directory)):
        raise ForeignFormatError("a live shop", WRITTEN_WITH_SHOP)


def _copy_old_data(data_directory: Path) -> None:
    if copy := asyncio.run(rollback_copy.keep(data_directory)):
        kept = f"A copy of the old data stays in {copy} for {rollback_copy.KEPT_DAYS} days"
        _say(escape(f"The shop switches to formats that releases before 1.2 cannot read. {kept}."))


def _mention_earlier_backups(data_directory: Path) -> None:
    """The owner may expect a shop that was deleted with its clone."""
    folders = backups.all_default_folders(data_directory)
    if not has_node_data(data_directory) and any(any(folder.glob("*.backup")) for folder in folders):
        command = hints.command(data_directory, "backups")
        _say(escape(f"This is a new shop. This machine has backups of other shops, which `{command}` lists."))


def _with_advice(error: CannotStart, data_directory: Path) -> str:
    command = functools.partial(hints.command, data_directory)
    removal = f" and remove them with `{command('books', 'remove')}`" if has_shop() else ""
    advice: dict[Cause, str] = {
        "running": f": `{command('down')}` stops it, `{command('status')}` shows it",
        "sample_books": f": start without --empty{removal}, or use another --data-dir",
        "cluster_size": f": `{command('reset')}` deletes them, --data-dir starts others",
        "disk_space": ": make room, or choose another place with --data-dir",
        "file_modes": f". Choose another file system with --data-dir: `{hints.PROGRAM} --data-dir ~/bookstore-data up`",
        "all_ports": f": `{command('up', '--free-ports')}` starts this one beside it",
        "ports": f". Stop it, or use `{command('up', '--free-ports')}`",
    }
    return f"{error}{advice.get(error.cause, '')}"


def _stop_signals() -> list[signal.Signals]:
    """Returns the signals that stop the bookstore. They include SIGHUP (terminal closed), except under `nohup`."""
    ignores_terminal = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return [signal.SIGINT, signal.SIGTERM, *(() if ignores_terminal else (signal.SIGHUP,))]


def _say(message: RenderableType) -> None:
    # The bookstore must survive a closed terminal or a full disk. On a closed pipe, rich raises SystemExit.
    with contextlib.suppress(OSError, SystemExit):
        console.print(message)


async def _run(plan: Plan, postgres_spec: ProcessSpec, *, on_free_ports: bool, is_dev: bool = False) -> None:
    loop = asyncio.get_running_loop()
    started_at = loop.time()
    stopping = asyncio.Event()
    for number in _stop_signals():
        loop.add_signal_handler(number, stopping.set)
    if await stored_shop.is_live(plan.data_directory):
        mark_as_live(plan.data_directory)
    runner = Runner(plan, postgres_spec, hints.command)
    lab = Lab(
        runner.supervisor.processes,
        on_free_port=on_free_ports,
        recording_file=recording_file(plan.data_directory),
        live_marker=plan.data_directory / LIVE_MARKER,
    )
    supervisor = runner.supervisor
    errors = LoggedErrors(map(supervisor.log_of, supervisor.processes.values()))
    live: asyncio.Future[SystemState] = loop.create_future()
    changes: asyncio.Queue[SystemState] = asyncio.Queue()

    def on_save(line: str) -> None:
        errors.reset()
        _say(escape(line))

    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(_stop, runner)
        # The shop keeps selling if one of these fails.
        extras = Tasks()
        stack.push_async_callback(extras.close)
        if is_dev:
            runner.develop(await stack.enter_async_context(serve_handovers(supervisor, _say)))
            extras.start(keep_running(reload_on_save, supervisor, on_save))
        runner.start()
        async with background(_report(runner, lab, started_at, live.set_result, changes.put_nowait)):
            extras.start(keep_running(_report_errors, errors))
            extras.start(keep_running(_advise, runner, changes))
            extras.start(keep_running(_warn_when_live, live))
            extras.start(keep_running(lab.run_unless_live, runner.set_lab_link))
            await stopping.wait()


async def _stop(runner: Runner) -> None:
    _say("Stopping...")
    await runner.stop()
    start, delete = (hints.command(runner.data_directory, name) for name in ("up", "reset"))
    deletion = "" if await stored_shop.is_live(runner.data_directory) else f", `{delete}` deletes them"
    _say(escape(f"Stopped. Orders and stock are kept: `{start}` resumes with them{deletion}."))


async def _report_errors(errors: LoggedErrors) -> None:
    while True:
        await asyncio.sleep(_ERRORS_INTERVAL_S)
        for line in errors.read(time.monotonic()):
            _say(f"[red]{escape(line)}")


async def _advise(runner: Runner, changes: asyncio.Queue[SystemState]) -> None:
    runner.repeat_state()
    await _warn(warnings.lasting_advice(runner.data_directory, changes, runner.wait_for_owner))


async def _warn_when_live(live: asyncio.Future[SystemState]) -> None:
    await _warn(warnings.news(lambda: live))


async def _warn(lines: AsyncIterator[str]) -> None:
    async for line in lines:
        _say(f"[yellow]{escape(line)}")


async def _report(
    runner: Runner,
    lab: Lab,
    started_at: float,
    on_live: Callable[[SystemState], None] = lambda _: None,
    on_change: Callable[[SystemState], None] = lambda _: None,
) -> None:
    """Prints startup progress, process restarts and exit reasons, and updates the lab. Raises CannotStart.

    Calls `on_live` once the shop is ready and live.
    """
    startup = _StartupReport(runner, started_at)
    shown_restarts = Counter[str]()
    shown_problems: dict[str, str] = {}
    shown_waits = Counter[str]()
    was_healthy = False
    shown_live: bool | None = None
    has_shown_tls = False
    awaits_postgres = all(process.name != POSTGRES for process in runner.supervisor.installed)
    async for system in runner.states(lab.link):
        lab.changed()
        on_change(system)
        for process in runner.supervisor.installed:
            if process.awaits_save:
                _report_wait(process, shown_waits)
                shown_restarts[process.name] = process.restarts
            else:
                _report_restart(process, shown_restarts)
                _report_problem(process, shown_problems)
        is_healthy = runner.supervisor.all_healthy
        if system.dev_socket and startup.was_ready and is_healthy and not was_healthy:
            _say("[green]All processes are healthy.")
        was_healthy = is_healthy
        startup.update(system)
        if not startup.was_ready:
            continue
        if lab.is_shop_live != shown_live:
            shown_live = lab.is_shop_live
            _say(f"[bold]{CLOSED}" if shown_live else f"Watch it at work, and break it: [bold]{system.lab}[/]")
            if shown_live:
                on_live(system)
        if system.tls_dir and not has_shown_tls:
            has_shown_tls = True
            yours = f"For grpcurl, yours is in {system.tls_dir}"
            _say(escape(f"The services accept only calls with a certificate. {yours}"))
        # The notice comes last, where the table does not push it off the screen.
        if awaits_postgres:
            postgres = runner.supervisor.processes[POSTGRES]
            _report_problem(postgres, shown_problems)
            if postgres.healthy:
                awaits_postgres = False
                _say("[green]PostgreSQL has arrived, and the shop is filling it with its books and orders.")


class _StartupReport:
    """Prints how many processes are healthy, and the shop's addresses once it is ready."""

    def __init__(self, runner: Runner, started_at: float) -> None:
        self._processes = list(runner.supervisor.installed)
        self._data_directory = runner.data_directory
        self._started_at = started_at
        self._shown_healthy = -1
        self.was_ready = False

    def update(self, system: SystemState) -> None:
        if self._shown_healthy == len(self._processes):
            return
        waiting = [process.name for process in self._processes if not process.healthy]
        self._show_progress(waiting)
        # After a timeout, the shop can be ready without some node. It is announced again once that node is healthy.
        if not waiting or (system.ready and not self.was_ready):
            self.was_ready = True
            self._show_ready(system)

    def _show_progress(self, waiting: list[str]) -> None:
        healthy = len(self._processes) - len(waiting)
        if healthy <= self._shown_healthy:
            return
        line = f"  {healthy:2} of {len(self._processes)} healthy"
        if waiting:
            line += f", waiting for {', '.join(waiting[:3])}"
        if len(waiting) > 3:
            line += ", ..."
        _say(line)
        self._shown_healthy = healthy

    def _show_ready(self, system: SystemState) -> None:
        took_s = asyncio.get_running_loop().time() - self._started_at
        _say(Text.from_ansi("\n".join(process_table(system).lines())))
        _say(f"[bold green]Ready in {took_s:.1f} s:[/] open [bold]{system.page}[/]  (Ctrl-C stops)")
        if system.back_office:
            link = escape(hints.command(self._data_directory, "back-office", "link"))
            _say(f"Back office: [bold]{system.back_office}[/]  (`{link}` sets its password)")


def _report_wait(process: Supervised, shown: Counter[str]) -> None:
    """Reports every exit, because the same error after a save is news."""
    if process.restarts > shown[process.name]:
        shown[process.name] = process.restarts
        reason = process.problem or f"{process.name} exited (status {process.exit_status})"
        _say(f"[red]{escape(reason)}[/]; waiting for a save")


def _report_restart(process: Supervised, shown: Counter[str]) -> None:
    """Reports only the 1st, 2nd, 4th, 8th, ... restart, so that a crash loop does not flood the terminal."""
    name = process.name
    if process.restarts > shown[name]:
        shown[name] = process.restarts * 2 - 1
        _say(f"[yellow]{name} exited (status {process.exit_status}); restarting it (restart {process.restarts})")


def _report_problem(process: Supervised, shown: dict[str, str]) -> None:
    if process.problem not in ("", shown.get(process.name)):
        shown[process.name] = process.problem
        _say(escape(process.problem))
