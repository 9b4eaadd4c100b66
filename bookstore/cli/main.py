"""Runs a bookstore on this machine, and manages its books and orders."""

import argparse
import asyncio
import importlib.metadata
import io
import os
import sys
import tomllib
from pathlib import Path

from rich.console import Console

from bookstore.cli import (
    audit,
    back_office,
    backup,
    books,
    cluster,
    database,
    hints,
    ledger,
    orders,
    payments,
    secrets,
    settings,
    up,
    warnings,
)
from bookstore.cli.nodes import exit_on, is_remote
from bookstore.cli.table import process_table
from bookstore.launcher import environment, lifecycle, state
from bookstore.launcher.certificates import call_as
from bookstore.launcher.memory import memory_by_process
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.system import disk_is_full
from utils.config import ConfigError


def main() -> None:
    environment.prepare()
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            # Print unencodable characters as question marks instead of failing.
            stream.reconfigure(errors="replace")
    parser = argparse.ArgumentParser(prog=hints.PROGRAM, description=__doc__)
    parser.add_argument("--version", action="version", version=f"bookstore {_version()}")
    parser.add_argument(
        "--data-dir",
        type=Path,
        default=hints.DATA_DIRECTORY,
        help="where data and logs are (default: %(default)s)",
    )
    commands = parser.add_subparsers(required=True, metavar="command")
    up.add_parser(commands)
    commands.add_parser("down", help="stop the running bookstore").set_defaults(run=_down)
    status = commands.add_parser("status", help="show every process, its health and its memory (PSS)")
    status.set_defaults(run=_status)
    commands.add_parser("reset", help="stop the bookstore and delete its data").set_defaults(run=_reset)
    for module in (database, cluster, settings, secrets, books, orders, ledger, payments, back_office, audit, backup):
        module.add_parser(commands)
    arguments, surplus = parser.parse_known_args()
    if surplus:
        parser.error(getattr(arguments, "surplus_message", f"unrecognized arguments: {' '.join(surplus)}"))
    data_directory = arguments.data_dir.resolve()
    # Print which bookstore the command acts on, unless the user chose it with --data-dir, --nodes or REMOTE_SHOP.
    is_chosen = arguments.data_dir != hints.DATA_DIRECTORY or getattr(arguments, "nodes", None) or is_remote()
    if getattr(arguments, "uses_shop", True) and not is_chosen:
        print(f"The bookstore in {data_directory}:", file=sys.stderr)
    try:
        arguments.run(data_directory, arguments)
        sys.stdout.flush()
    except KeyboardInterrupt:
        sys.exit("Stopped.")
    except BrokenPipeError:
        # The reader (`head`, say) closed the pipe. Redirect stdout, so that the flush at exit does not fail too.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(1)
    except OSError as error:
        if error.filename is None:
            raise
        is_ours = str(error.filename).startswith(str(data_directory))
        hint = ": use the account that owns it, or name another folder with --data-dir" if is_ours else ""
        sys.exit(f"{error.filename}: {error.strerror}{hint}")


def _version() -> str:
    try:
        return importlib.metadata.version("bookstore")
    except importlib.metadata.PackageNotFoundError:
        # In a git clone or a Docker image, the package is not installed, so read the version from pyproject.toml.
        project = (Path(__file__).parents[2] / "pyproject.toml").read_text(encoding="utf-8")
        return str(tomllib.loads(project)["project"]["version"])


def _down(data_directory: Path, _: argparse.Namespace) -> None:
    with exit_on(TimeoutError):
        print("Stopped." if lifecycle.stop(data_directory) else "No bookstore runs.")


def _reset(data_directory: Path, arguments: argparse.Namespace) -> None:
    _down(data_directory, arguments)
    stored = ", ".join(name for name, secret in OWNER_SECRETS.items() if secret.is_stored(data_directory))
    if lifecycle.delete_data(data_directory):
        print(f"Deleted {data_directory}" + (f", including the stored {stored}." if stored else "."))
    else:
        print(f"There is no bookstore in {data_directory}, so nothing is deleted.")


def _status(data_directory: Path, _: argparse.Namespace) -> None:
    if (system := state.read_state(data_directory)) is None:
        sys.exit(f"No bookstore runs: `{hints.command(data_directory, 'up')}` starts one.")
    if not system.processes:
        sys.exit("The bookstore is starting.")
    Console().print(process_table(system, memory_by_process(system)))
    for process in system.processes:
        if process.problem:
            print(f"\n{process.problem}")
    if disk_is_full(data_directory):
        print(f"\nThe disk with {data_directory} is full: orders will resume when you free some space.")
    if system.ready:
        with exit_on(ConfigError):
            call_as(system.tls_dir)
        found, is_complete = asyncio.run(warnings.current_warnings(system, fresh=True))
        if not is_complete:
            print("\nCard payments, email or backups could not be checked, because a service is unavailable.")
        for text in found:
            print(f"\nWarning: {text}")
