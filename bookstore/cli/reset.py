"""`python -m bookstore reset`: stops the bookstore that runs on this machine, and deletes its data."""

import argparse
import asyncio
from functools import partial
from pathlib import Path

from bookstore.cli import confirmation, down, hints
from bookstore.cli.nodes import Commands
from bookstore.launcher import data_files, etcd_keys, state, stored_shop
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.operation.confirmation import require_confirmation
from utils.extensions import SHOP_IS_MISSING, has_shop
from utils.storage.formats import ForeignFormatError


def add_parser(commands: Commands) -> None:
    reset = commands.add_parser("reset")
    confirmation.add_option(reset, "the shop's name, which confirms the deletion of a live shop")
    reset.set_defaults(run=_reset)


def _reset(data_directory: Path, arguments: argparse.Namespace) -> None:
    command = partial(hints.command, data_directory, "reset")
    stop = partial(_stop_if_confirmed, data_directory, arguments)
    confirmation.confirmed(arguments, stop, command=command)
    if not (data_directory / state.LOCK_FILE).exists():
        print(f"There is no bookstore in {data_directory}, so nothing is deleted.")
        return
    stored = ", ".join(name for name, secret in OWNER_SECRETS.items() if secret.is_stored(data_directory))
    if warning := etcd_keys.delete(data_directory):
        print(f"Warning: {warning}")
    deletion = data_files.delete(data_directory)
    deleted = f"the shop's files in {data_directory}" if data_directory.exists() else data_directory
    print(f"Deleted {deleted}" + (f", including the stored {stored}." if stored else "."))
    if deletion.kept:
        print("Kept what the shop did not create:")
        for path in deletion.kept:
            print(f"  {path.relative_to(data_directory)}")
    for target in deletion.unlinked:
        print(f"Removed only the link to {target}. If the shop's data is there, delete it yourself.")


def _stop_if_confirmed(data_directory: Path, arguments: argparse.Namespace, confirm: str) -> None:
    """Raises UnconfirmedError."""
    was_running = state.is_locked(data_directory)
    asyncio.run(_require_confirmation(data_directory, confirm))
    down.run(data_directory, arguments)
    if was_running and not confirm:
        # The shop may have gone live meanwhile, and its files have changed while they were read.
        asyncio.run(_require_confirmation(data_directory, confirm))


async def _require_confirmation(data_directory: Path, confirm: str) -> None:
    if danger := await _why_dangerous(data_directory):
        name = await stored_shop.name(data_directory)
        consequence = (
            f"The shop “{name}” {danger}. A reset deletes its orders, invoices, books and settings for good, "
            "and keeps only its backups."
        )
        require_confirmation(confirm, name=name, consequence=consequence)


async def _why_dangerous(data_directory: Path) -> str:
    """Returns "" for a demonstration."""
    try:
        return "is live" if await stored_shop.is_live(data_directory) else ""
    except ForeignFormatError:
        # What a program without the shop has written is always a demonstration.
        return "" if has_shop() else f"may be live: its orders cannot be read, because {SHOP_IS_MISSING}"
