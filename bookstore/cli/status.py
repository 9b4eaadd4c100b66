"""`python -m bookstore status`: shows the bookstore's processes, and its problems."""

import argparse
import asyncio
import contextlib
import sys
from pathlib import Path

from bookstore.cli import grown_timeouts, hints, remote_status, warnings
from bookstore.cli.checks import Warnings
from bookstore.cli.nodes import Commands, addressed_nodes, exit_on, is_remote
from bookstore.cli.participants import added_participants
from bookstore.cli.table import print_table, process_table
from bookstore.launcher import state
from bookstore.launcher.certificates import operator_credentials
from bookstore.launcher.memory import memory_by_process
from bookstore.launcher.system import disk_is_full
from bookstore.launcher.versions import version_by_process
from utils.cluster.topology import HOST
from utils.config import ConfigError
from utils.rpc.channel import Channel
from utils.rpc.transport import use_credentials
from utils.runtime.tasks import background


def add_parser(commands: Commands) -> None:
    commands.add_parser("status").set_defaults(run=_status)


def _status(data_directory: Path, arguments: argparse.Namespace) -> None:
    if is_remote():
        clusters = {name: addressed_nodes(data_directory, arguments, it) for name, it in warnings.SERVICES.items()}
        asyncio.run(remote_status.show(data_directory, clusters, added_participants(data_directory, arguments)))
        return
    if (system := state.read_state(data_directory)) is None:
        sys.exit(f"No bookstore runs: `{hints.command(data_directory, 'up')}` starts one.")
    if not system.processes:
        sys.exit("The bookstore is starting.")
    with exit_on(ConfigError):
        asyncio.run(_show_status(data_directory, system))


async def _show_status(data_directory: Path, system: state.SystemState) -> None:
    # The table is useful even without the certificate.
    with contextlib.suppress(ConfigError):
        use_credentials(operator_credentials(data_directory))
    async with contextlib.AsyncExitStack() as stack:
        # The checks share these connections. Each would otherwise make its own TLS handshake with every process.
        for process in system.processes:
            stack.push_async_callback(Channel(f"{HOST}:{process.port}").close)
        # Concurrent checks share their messages, and a process that hangs delays them only once.
        (growths,) = await stack.enter_async_context(background(grown_timeouts.describe(system)))
        (found,) = await stack.enter_async_context(background(_current_warnings(system)))
        await _show_processes(data_directory, system)
        # This raises the error that was suppressed above.
        operator_credentials(data_directory)
        for line in await growths:
            print(line)
        # This check times the nodes' responses, so it must not run while the table blocks the event loop.
        await warnings.print_advice(data_directory, warnings.local_clusters(system))
        warnings.print_warnings(await found)


async def _show_processes(data_directory: Path, system: state.SystemState) -> None:
    # A launcher that recorded no code is older than this command. Under `make dev`, the services follow the code.
    has_code_changed = system.code is None or (not system.dev_socket and system.code.has_changed())
    versions = await version_by_process(system, has_code_changed=has_code_changed)
    print_table(process_table(system, memory_by_process(system), versions))
    for process in system.processes:
        if process.problem:
            print(f"\n{process.problem}")
    if disk_is_full(data_directory):
        print(f"\nThe disk with {data_directory} is full: orders will resume when you free some space.")
    if has_code_changed:
        down, up = (hints.command(data_directory, name) for name in ("down", "up"))
        print(
            "Warning: The code has changed since the shop started, so pages and orders may fail. "
            f"Restart the shop: run `{down}`, and then `{up}`."
        )


async def _current_warnings(system: state.SystemState) -> Warnings:
    return await warnings.current_warnings(system, fresh=True) if system.ready else Warnings([])
