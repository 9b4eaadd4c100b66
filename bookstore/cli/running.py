"""`python -m bookstore down`, `status` and `reset`: shows or stops the bookstore that runs on this machine."""

import argparse
import asyncio
import contextlib
import sys
from functools import partial
from pathlib import Path

from bookstore.cli import confirmation, grown_timeouts, hints, warnings
from bookstore.cli.nodes import Commands, exit_on
from bookstore.cli.table import print_table, process_table
from bookstore.launcher import etcd_keys, lifecycle, state, stored_shop
from bookstore.launcher.certificates import operator_credentials
from bookstore.launcher.memory import memory_by_process
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.system import disk_is_full
from bookstore.launcher.versions import version_by_process
from bookstore.shop.confirmation import require_confirmation
from utils.config import ConfigError
from utils.rpc.transport import use_credentials


def add_parser(commands: Commands) -> None:
    commands.add_parser("down").set_defaults(run=_down)
    commands.add_parser("status").set_defaults(run=_status)
    reset = commands.add_parser("reset")
    confirmation.add_option(reset, "the shop's name, which confirms the deletion of a shop that has been live")
    reset.set_defaults(run=_reset)


def _down(data_directory: Path, _: argparse.Namespace) -> None:
    with exit_on(TimeoutError):
        print("Stopped." if lifecycle.stop(data_directory) else "No bookstore runs.")


def _reset(data_directory: Path, arguments: argparse.Namespace) -> None:
    command = partial(hints.command, data_directory, "reset")
    stop = partial(_stop_if_confirmed, data_directory, arguments)
    confirmation.confirmed(arguments, stop, command=command)
    stored = ", ".join(name for name, secret in OWNER_SECRETS.items() if secret.is_stored(data_directory))
    if (data_directory / state.LOCK_FILE).exists() and (warning := etcd_keys.delete(data_directory)):
        print(f"Warning: {warning}")
    if lifecycle.delete_data(data_directory):
        print(f"Deleted {data_directory}" + (f", including the stored {stored}." if stored else "."))
    else:
        print(f"There is no bookstore in {data_directory}, so nothing is deleted.")


def _stop_if_confirmed(data_directory: Path, arguments: argparse.Namespace, confirm: str) -> None:
    """Raises UnconfirmedError."""
    was_running = state.is_locked(data_directory)
    asyncio.run(_require_confirmation(data_directory, confirm))
    _down(data_directory, arguments)
    if was_running and not confirm:
        # The shop may have gone live meanwhile, and its files have changed while they were read.
        asyncio.run(_require_confirmation(data_directory, confirm))


async def _require_confirmation(data_directory: Path, confirm: str) -> None:
    if await stored_shop.has_been_live(data_directory):
        name = await stored_shop.name(data_directory)
        consequence = (
            f"The shop “{name}” has been live. A reset deletes its orders, invoices, books and settings for good, "
            "and keeps only its backups."
        )
        require_confirmation(confirm, name=name, consequence=consequence)


def _status(data_directory: Path, _: argparse.Namespace) -> None:
    if (system := state.read_state(data_directory)) is None:
        sys.exit(f"No bookstore runs: `{hints.command(data_directory, 'up')}` starts one.")
    if not system.processes:
        sys.exit("The bookstore is starting.")
    with exit_on(ConfigError):
        asyncio.run(_show_status(data_directory, system))


async def _show_status(data_directory: Path, system: state.SystemState) -> None:
    # A launcher that recorded no code is older than this command. Under `make dev`, the services follow the code.
    has_code_changed = system.code is None or (not system.dev_socket and system.code.has_changed())
    # The table is useful even without the certificate, whose error is reported below.
    with contextlib.suppress(ConfigError):
        use_credentials(operator_credentials(data_directory))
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
    use_credentials(operator_credentials(data_directory))
    for line in await grown_timeouts.describe(system):
        print(line)
    await _warn(data_directory, system)


async def _warn(data_directory: Path, system: state.SystemState) -> None:
    await warnings.print_advice(data_directory)
    if system.ready:
        found, is_complete = await warnings.current_warnings(system, fresh=True)
        if not is_complete:
            print("Card payments, email or backups could not be checked, because a service is unavailable.")
        for text in found:
            print(f"Warning: {text}")
