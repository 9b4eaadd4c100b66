"""What `db`, `cluster` and `orders` have in common: their parser, and the nodes that they call."""

import argparse
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TypeAlias

from bookstore.cli import hints
from bookstore.launcher.certificates import call_as
from bookstore.launcher.state import read_state
from bookstore.launcher.system import HOST
from utils.config import ConfigError, from_environment
from utils.identity.config import TlsConfig
from utils.rpc.transport import credentials_from, use_credentials

Commands: TypeAlias = "argparse._SubParsersAction[argparse.ArgumentParser]"  # noqa: SLF001
# Takes the data directory and the arguments.
Run = Callable[[Path, argparse.Namespace], None]


def add_command(commands: Commands, name: str, summary: str, description: str | None, run: Run) -> Commands:
    """Adds a command to `python -m bookstore`, which `run` carries out. Its actions are added to what this returns."""
    parser = commands.add_parser(
        name,
        help=summary,
        description=hints.description(description),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--nodes", "--address", type=_addresses, metavar="HOST:PORT", help="the nodes to call, separated by commas"
    )
    parser.set_defaults(run=run)
    return parser.add_subparsers(dest="action", required=True, metavar="action")


def addressed_nodes(data_directory: Path, arguments: argparse.Namespace, cluster: str) -> list[str]:
    """Returns host:port of each node that --nodes names, or of the nodes of `cluster` in the bookstore that runs here.

    It also loads the operator's certificate: from TLS_DIR for named nodes, else from the running bookstore. If there
    are no nodes, it exits with a message.
    """
    try:
        if arguments.nodes:
            use_credentials(credentials_from(from_environment(TlsConfig)))
            return list(arguments.nodes)
        system = read_state(data_directory)
        if system is None:
            start = hints.command(data_directory, "up")
            sys.exit(f"No bookstore runs here: `{start}` starts one, or name the nodes of another with --nodes.")
        if not system.processes:
            sys.exit("The bookstore is starting: try again in a moment.")
        call_as(system.tls_dir)
    except ConfigError as error:
        sys.exit(str(error))
    return [f"{HOST}:{system.process(node).port}" for node in system.nodes(cluster)]


def _addresses(text: str) -> list[str]:
    addresses = [address.strip() for address in text.split(",")]
    for address in addresses:
        host, _, port = address.rpartition(":")
        if not host or not port.isascii() or not port.isdigit():
            raise argparse.ArgumentTypeError(f"{address!r} is not host:port")
    return addresses
