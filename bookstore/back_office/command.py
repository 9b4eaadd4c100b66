"""`bookstore back-office link`: prints the one-time link that sets or resets the back office's password."""

import argparse
import os
import sqlite3
import sys
from pathlib import Path

from bookstore.back_office.config import BackOfficeConfig, SiteConfig, password_link
from bookstore.back_office.database_store import DatabaseStore
from bookstore.back_office.store import FILE_NAME, LINK_LIFETIME_S, Store
from bookstore.cli import hints
from bookstore.cli.nodes import Commands, exit_on, is_remote
from bookstore.launcher.state import read_state
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from utils.cluster.topology import BACK_OFFICE
from utils.config import ConfigError, from_environment
from utils.identity.config import TlsConfig
from utils.rpc.transport import credentials_from, use_credentials
from utils.storage.formats import FormatTooNewError


def add_parser(commands: Commands) -> None:
    parser = commands.add_parser("back-office")
    actions = parser.add_subparsers(dest="action", required=True, metavar="action")
    link = actions.add_parser("link", help="print a one-time link that sets or resets the password")
    link.set_defaults(run=_link, uses_shop=False)


def _link(data_directory: Path, _: argparse.Namespace) -> None:
    with exit_on(ConfigError, FormatTooNewError):
        directory, url, state = _find(data_directory)
        print(password_link(url, _link_in_database() if state == "database" else _link_in_file(directory)))
    print(f"Open this link to set the password. It works once, for {LINK_LIFETIME_S // 60} minutes.", file=sys.stderr)


def _link_in_database() -> str:
    try:
        config = from_environment(BackOfficeConfig)
        use_credentials(credentials_from(from_environment(TlsConfig)))
        with Shop(database_nodes=config.db_nodes) as shop:
            return DatabaseStore(shop, config.order_id_key).new_link()
    except ShopError as error:
        sys.exit(f"The link cannot be stored in the database: {error}")


def _link_in_file(directory: Path) -> str:
    try:
        return Store(directory).new_link()
    except sqlite3.Error as error:
        sys.exit(
            f"{directory / FILE_NAME} cannot be used: {error}. If it is damaged, move it away and run this command "
            "again. That loses only the password and the activity log."
        )


def _find(data_directory: Path) -> tuple[Path, str, str]:
    """Returns the back office's data directory, its address and its BACK_OFFICE_STATE."""
    if is_remote():
        sys.exit(
            "Run this command in the back office's own container: `docker compose exec back_office ...` or "
            "`kubectl exec deployment/back-office -- ...`."
        )
    if (system := read_state(data_directory)) and system.back_office:
        return data_directory / BACK_OFFICE, system.back_office, "file"
    # In the back office's container, its own variables describe it.
    if system is None and "DATA_DIR" in os.environ and data_directory == hints.DATA_DIRECTORY.resolve():
        site = from_environment(SiteConfig)
        return site.directory, site.home, site.state
    if system:
        sys.exit("The bookstore is starting: try again in a moment.")
    sys.exit(f"No bookstore runs here: `{hints.command(data_directory, 'up')}` starts one.")
