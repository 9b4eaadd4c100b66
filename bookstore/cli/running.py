"""`python -m bookstore down`, `status` and `reset`: shows or stops the bookstore that runs on this machine."""

import argparse
import asyncio
import contextlib
import sys
from pathlib import Path

from bookstore.cli import hints, warnings
from bookstore.cli.nodes import Commands, exit_on
from bookstore.cli.table import print_table, process_table
from bookstore.launcher import etcd_keys, lifecycle, state
from bookstore.launcher.certificates import call_as
from bookstore.launcher.memory import memory_by_process
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.system import disk_is_full
from bookstore.launcher.versions import version_by_process
from utils.config import ConfigError


def add_parser(commands: Commands) -> None:
    commands.add_parser("down").set_defaults(run=_down)
    commands.add_parser("status").set_defaults(run=_status)
    commands.add_parser("reset").set_defaults(run=_reset)


def _down(data_directory: Path, _: argparse.Namespace) -> None:
    with exit_on(TimeoutError):
        print("Stopped." if lifecycle.stop(data_directory) else "No bookstore runs.")


def _reset(data_directory: Path, arguments: argparse.Namespace) -> None:
    _down(data_directory, arguments)
    stored = ", ".join(name for name, secret in OWNER_SECRETS.items() if secret.is_stored(data_directory))
    if (data_directory / state.LOCK_FILE).exists() and (warning := etcd_keys.delete(data_directory)):
        print(f"Warning: {warning}")
    if lifecycle.delete_data(data_directory):
        print(f"Deleted {data_directory}" + (f", including the stored {stored}." if stored else "."))
    else:
        print(f"There is no bookstore in {data_directory}, so nothing is deleted.")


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
        call_as(system.tls_dir)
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
    call_as(system.tls_dir)
    await _warn(data_directory, system)


async def _warn(data_directory: Path, system: state.SystemState) -> None:
    await warnings.print_advice(data_directory)
    if system.ready:
        found, is_complete = await warnings.current_warnings(system, fresh=True)
        if not is_complete:
            print("Card payments, email or backups could not be checked, because a service is unavailable.")
        for text in found:
            print(f"Warning: {text}")
