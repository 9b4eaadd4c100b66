"""Provides the --nodes option and the error reporting for all commands that call a cluster."""

import argparse
import contextlib
import getpass
import os
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TypeAlias

from bookstore.cli import hints
from bookstore.errors import ShopError
from bookstore.launcher.certificates import operator_credentials
from bookstore.launcher.state import read_state
from utils.cluster.topology import PAYMENT
from utils.config import ConfigError, from_environment, variable
from utils.identity.config import TlsConfig
from utils.rpc.transport import CLEAR_TEXT, credentials_from, own_credentials, use_credentials

Commands: TypeAlias = "argparse._SubParsersAction[argparse.ArgumentParser]"  # noqa: SLF001
Run = Callable[[Path, argparse.Namespace], None]


@dataclass(frozen=True)
class _Remote:
    """The operator's container describes the shop with the services' own variables."""

    switch: str = variable("REMOTE_SHOP", default="off", choices=("on", "off"))


_ADDRESS_VARIABLES: Final = {"db_node": "DB_NODES", PAYMENT: "PAYMENT_SERVICE"}
# What gRPC reports when a client without TLS calls a server with it.
_TLS_SYMPTOM: Final = "Socket closed"


def is_remote() -> bool:
    """Returns whether the shop's addresses and secrets come from the environment instead of the data directory."""
    with exit_on(ConfigError):
        return from_environment(_Remote).switch == "on"


def add_described(commands: Commands, name: str, description: str | None) -> argparse.ArgumentParser:
    """Registers a command whose --help shows `description`, a module's docstring, with its layout intact."""
    # A docstring is None under `python -OO`.
    text = (description or "").replace("    python -m bookstore", f"    {hints.PROGRAM}")
    return commands.add_parser(name, description=text, formatter_class=argparse.RawDescriptionHelpFormatter)


def add_command(commands: Commands, name: str, doc: str | None, run: Run, *, reads_settings: bool = False) -> Commands:
    """Registers a command, which calls `run(data_directory, arguments)`. Returns the subparsers for its actions."""
    parser = add_described(commands, name, doc)
    parser.add_argument(
        "--nodes", "--address", type=parse_addresses, metavar="HOST:PORT", help="the nodes to call, separated by commas"
    )
    if reads_settings:
        summary = "the database's nodes, for the settings"
        parser.add_argument("--database-nodes", type=parse_addresses, metavar="HOST:PORT", help=summary)
    parser.set_defaults(run=run, operator=None)
    return parser.add_subparsers(dest="action", required=True, metavar="action")


def operator_of(arguments: argparse.Namespace) -> str:
    try:
        return arguments.operator or getpass.getuser()
    except (KeyError, OSError):
        # A container may run under a user id that has no name.
        return ""


def addressed_nodes(data_directory: Path, arguments: argparse.Namespace, cluster: str) -> list[str]:
    """Returns the addresses from --nodes, or else those of `cluster` in the remote or local shop. Exits on failure.

    Also loads the operator's certificate: from the local shop if that is the one to call, else from TLS_DIR.
    """
    with exit_on(ConfigError):
        if (given := getattr(arguments, "nodes", None)) or is_remote():
            use_credentials(credentials_from(from_environment(TlsConfig)))
            return list(given or _remote_addresses(cluster))
        system = read_state(data_directory)
        if system is None:
            start = hints.command(data_directory, "up")
            sys.exit(f"No bookstore runs here: `{start}` starts one, or use --nodes for a remote one.")
        if not system.processes:
            sys.exit("The bookstore is starting: try again in a moment.")
        use_credentials(operator_credentials(data_directory))
    return system.addresses(cluster)


def _remote_addresses(cluster: str) -> list[str]:
    name = _ADDRESS_VARIABLES.get(cluster, cluster.upper())
    try:
        return parse_addresses(os.environ.get(name, ""))
    except argparse.ArgumentTypeError as error:
        raise ConfigError(f"with REMOTE_SHOP=on, {name} must have the addresses of {cluster}: {error}") from error


def error_text(error: Exception) -> str:
    """A ShopError's message gets a hint in parentheses: the option that can fix it, or else the gRPC status."""
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    if not isinstance(error, ShopError):
        return str(error)
    from utils.text.money_text import display_amount, rewrite_amounts  # noqa: PLC0415 - only a failure needs Babel

    detail = f"--{error.argument.replace('_', '-')}" if error.argument else error.code
    # Only the queue writes plain amounts. Other messages may quote what the owner has typed.
    text = rewrite_amounts(str(error), display_amount) if error.code else str(error)
    if _TLS_SYMPTOM in text and own_credentials() is CLEAR_TEXT:
        detail = "if the shop uses mutual TLS, as every live shop does by default, set TLS_DIR"
    return f"{text} ({detail})" if detail else text


@contextlib.contextmanager
def exit_on(*kinds: type[Exception], prefix: str = "") -> Iterator[None]:
    """Ends the command with the error's message, instead of a traceback, if the block raises one of `kinds`."""
    try:
        yield
    except kinds as error:
        sys.exit(prefix + error_text(error))


def parse_address(text: str) -> str:
    address = text.strip()
    host, _, port = address.rpartition(":")
    if not host or not port.isascii() or not port.isdigit():
        raise argparse.ArgumentTypeError(f"{address!r} is not host:port")
    return address


def parse_addresses(text: str) -> list[str]:
    return [parse_address(address) for address in text.split(",")]
