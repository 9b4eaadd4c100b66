"""`bookstore back-office link`: prints the one-time link that sets or resets the back office's password."""

import argparse
import os
import sqlite3
import sys
from pathlib import Path

from bookstore.back_office.config import SiteConfig, password_link
from bookstore.back_office.store import FILE_NAME, LINK_LIFETIME_S, Store
from bookstore.cli import hints
from bookstore.cli.nodes import Commands, is_remote
from bookstore.launcher.state import read_state
from bookstore.launcher.system import BACK_OFFICE
from utils.config import ConfigError, from_environment
from utils.formats import FormatTooNewError


def add_parser(commands: Commands) -> None:
    parser = commands.add_parser("back-office", help="get into the back office")
    actions = parser.add_subparsers(dest="action", required=True, metavar="action")
    link = actions.add_parser("link", help="print a one-time link that sets or resets the password")
    link.set_defaults(run=_link, uses_shop=False)


def _link(data_directory: Path, _: argparse.Namespace) -> None:
    directory, url = _find(data_directory)
    try:
        token = Store(directory).new_link()
    except FormatTooNewError as error:
        sys.exit(str(error))
    except sqlite3.Error as error:
        sys.exit(
            f"{directory / FILE_NAME} cannot be used: {error}. If it is damaged, move it away and run this command "
            "again. That loses only the password and the activity log."
        )
    print(password_link(url, token))
    print(f"Open this link to set the password. It works once, for {LINK_LIFETIME_S // 60} minutes.", file=sys.stderr)


def _find(data_directory: Path) -> tuple[Path, str]:
    """Returns the back office's data directory and its address."""
    if is_remote():
        sys.exit("Run this command in the back office's own container: `docker compose exec back_office ...`.")
    if (system := read_state(data_directory)) and system.back_office:
        return data_directory / BACK_OFFICE, system.back_office
    # In the back office's container, its own variables describe it.
    if system is None and "DATA_DIR" in os.environ and data_directory == hints.DATA_DIRECTORY.resolve():
        try:
            site = from_environment(SiteConfig)
        except ConfigError as error:
            sys.exit(str(error))
        return site.directory, site.home
    if system:
        sys.exit("The bookstore is starting: try again in a moment.")
    sys.exit(f"No bookstore runs here: `{hints.command(data_directory, 'up')}` starts one.")
