"""`python -m bookstore backup`: writes the whole shop into one file, while it keeps selling.

    python -m bookstore backup /mnt/backup/shop.backup
    python -m bookstore backup /mnt/backup/shop.backup --every 6h --keep 28 --encrypt-to age1...
    python -m bookstore backups
    python -m bookstore --data-dir NEW restore /mnt/backup/shop.backup

A live shop already makes such backups every 6 hours, into BACKUP_DIR. Only this shop's own backups are ever
replaced or removed.
A backup includes the key to your customers' addresses. Encrypt it, or store it where nobody else can read it.
"""

import argparse
import contextlib
import functools
import os
import re
import signal
import sys
import threading
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from bookstore.backup import archive, create, keys, listing, report, restore
from bookstore.backup.restored import Restored
from bookstore.backup.schedule import MODES, REMOVED_MAX, Job, Schedule
from bookstore.backup.series import BEFORE_UPGRADE, Series, dated
from bookstore.backup.target import Target
from bookstore.cli import hints
from bookstore.cli.nodes import Commands, add_described, addressed_nodes, error_text, exit_on, is_remote
from bookstore.connection import ClusterConnection
from bookstore.errors import MUST_CATCH_UP, InvalidInputError, ShopError, UnavailableError
from bookstore.launcher import backups, data_files, gitignore, participants, postgres
from bookstore.launcher.state import read_state
from bookstore.launcher.system import POSTGRES
from utils.cluster.topology import CLUSTER_NODES, CLUSTER_NODES_MAX, NODE_PREFIXES, PAYMENT
from utils.config import ConfigError, from_environment, variable
from utils.identity.permissions import ORDER_QUEUE

_ERRORS: Final = (ShopError, ConfigError, OSError)


@dataclass(frozen=True)
class _Settings:
    encrypt_to: str = variable("BACKUP_ENCRYPT_TO", default="")
    cluster_nodes: int = variable("CLUSTER_NODES", default=CLUSTER_NODES, minimum=1, maximum=CLUSTER_NODES_MAX)


@dataclass(frozen=True)
class _RemoteSettings:
    database_url: str = variable("DATABASE_URL", secret=True)
    sample_books: str = variable("SAMPLE_BOOKS", default="on", choices=("on", "off"))


def add_parser(commands: Commands) -> None:
    parser = add_described(commands, "backup", __doc__)
    parser.set_defaults(run=_back_up)
    parser.add_argument("file", type=Path)
    parser.add_argument("--encrypt-to", metavar="KEY", help="public keys from `backup-key`, separated by commas")
    parser.add_argument("--every", type=_interval_s, metavar="TIME", help="repeat until stopped: 30m, 6h or 1d")
    parser.add_argument("--when", choices=MODES, help="with --every: make backups only while the shop is in this mode")
    parser.add_argument(
        "--keep", type=_count, metavar="N", help="add the time to the name, and keep the N newest files"
    )
    commands.add_parser("backups").set_defaults(run=_list, uses_shop=False)
    parser = commands.add_parser("backup-key")
    parser.set_defaults(run=_make_key, uses_shop=False)
    parser.add_argument("file", type=Path, help="the new file for the secret key, outside any git repository")
    parser = add_described(commands, "restore", __doc__)
    parser.set_defaults(run=_restore)
    parser.add_argument("file", type=Path)
    parser.add_argument(
        "--identity", type=Path, metavar="FILE", help="the secret key of an encrypted backup, or - for standard input"
    )
    only = parser.add_mutually_exclusive_group()
    only.add_argument("--check", action="store_true", help="only verify the file, and decode its data")
    only.add_argument("--records", action="store_true", help="only put lost orders and covers into the running shop")


def _interval_s(text: str) -> int:
    try:
        return backups.interval_s(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _count(text: str) -> int:
    if not re.fullmatch(r"[1-9][0-9]{0,5}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a number from 1 to 999999")
    return int(text)


def _list(data_directory: Path, _: argparse.Namespace) -> None:
    with exit_on(*_ERRORS):
        own = _backup_folder(data_directory)
        # This directory's own folder comes last, where it stays on the screen.
        others = [] if is_remote() else [it for it in backups.all_default_folders(data_directory) if it != own]
        found = {folder: listing.backups_in(folder, data_directory) for folder in (*others, own)}
    for files in filter(None, found.values()):
        print("\n".join(map(_line_about, files)), end="\n\n")
    if not found[own]:
        print(f"There is no backup in {report.location(own)}, where the shop in this data directory writes its own.")


def _line_about(backup: listing.Found) -> str:
    encryption = "encrypted" if backup.is_encrypted else "not encrypted"
    notes = [_size(backup.size_bytes), encryption if backup.is_readable else "your account cannot read it"]
    if backup.is_of_this_shop:
        notes.append("this shop's")
    return f"{backup.written_at:%Y-%m-%d %H:%M} UTC  {report.location(backup.path)} ({', '.join(notes)})"


def _size(size_bytes: int) -> str:
    return f"{max(0.1, size_bytes / 1e6):,.1f} MB"


def _make_key(_: Path, arguments: argparse.Namespace) -> None:
    if repository := gitignore.work_tree_of(arguments.file):
        sys.exit(
            f"No key was made: {arguments.file} is in the git repository {repository}, where `git add` would publish "
            "it and `git clean` would delete it. Name a file outside that folder."
        )
    print(f"Encrypt backups with: --encrypt-to {keys.create_key(arguments.file)}")
    print(f"Keep {arguments.file} away from the shop's machine. Without it, nobody can restore those backups.")


def _back_up(data_directory: Path, arguments: argparse.Namespace) -> None:
    # Both signals unwind the stack, which removes the partial file.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    path = arguments.file.absolute()
    is_once = arguments.every is None
    # The shop's own schedule uses --when, and an owner's cron job uses --keep without --every. Nobody watches those
    # commands, so their failures go to the Today page. A mistake in any other command is only printed.
    is_watched = not (arguments.keep if is_once else arguments.when)
    with exit_on(*_ERRORS, prefix="No backup was written: "):
        if is_once and arguments.when:
            raise InvalidInputError("--when needs --every")
        if is_watched:
            _recipients(data_directory, arguments)
        if not arguments.file.name or (is_watched and not path.parent.is_dir()):
            raise InvalidInputError(f"{arguments.file} is not a file in an existing directory")
        if data_files.would_delete(data_directory, path):
            raise InvalidInputError(f"{arguments.file} has the name of one of the shop's own files")
        if is_once:
            _back_up_once(path, arguments, _source(data_directory, arguments), is_watched=is_watched)
            return
    with contextlib.suppress(KeyboardInterrupt):
        if not arguments.every:
            print("Scheduled backups are off.", flush=True)
            # A container that exits is restarted.
            threading.Event().wait()
        find_source = functools.partial(_source_of_schedule, data_directory, arguments)
        job = Job(path, arguments.keep, find_source, functools.partial(_write, path, arguments))
        Schedule(job, arguments.every, arguments.when or "always").run()


def before_upgrade(shop: ClusterConnection, data_directory: Path, file: Path | None, encrypt_to: str | None) -> None:
    """Writes a backup, by default under a name that later expires. Raises ShopError, ConfigError or OSError."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    file = file or _backup_folder(data_directory) / dated(BEFORE_UPGRADE, datetime.now(UTC))
    if file.parent == backups.default_folder(data_directory):
        backups.create_default_folder(data_directory)
    if file.is_dir() or not file.parent.is_dir():
        raise InvalidInputError(f"{file} is not a file in an existing directory")
    arguments = argparse.Namespace(file=file, encrypt_to=encrypt_to, every=None, keep=None)
    _write(file.absolute(), arguments, _source(data_directory, arguments), shop, may_remove_old=True)


def _backup_folder(data_directory: Path) -> Path:
    if is_remote():
        # The containers that make backups work in that folder.
        return Path.cwd()
    if named := backups.read_remembered(data_directory).get("BACKUP_DIR"):
        return Path(named)
    return backups.default_folder(data_directory)


def _back_up_once(path: Path, arguments: argparse.Namespace, source: create.Source, *, is_watched: bool) -> None:
    with ClusterConnection(queue_nodes=source.addresses[ORDER_QUEUE]) as shop:
        try:
            _write(path, arguments, source, shop, may_remove_old=True)
        except (ShopError, OSError) as error:
            if not is_watched:
                with contextlib.suppress(ShopError):
                    report.set_problem(shop, report.problem_of(error, path))
            raise


def _recipients(data_directory: Path, arguments: argparse.Namespace) -> list[Any]:
    if arguments.encrypt_to:
        return keys.parse_recipients(arguments.encrypt_to)
    remembered = {} if is_remote() else backups.read_remembered(data_directory)
    return keys.parse_recipients(from_environment(_Settings, {**remembered, **os.environ}).encrypt_to)


def _source(data_directory: Path, arguments: argparse.Namespace) -> create.Source:
    """Exits if the shop does not run."""
    database_url = _database_url(data_directory)
    addresses = {name: addressed_nodes(data_directory, arguments, name) for name in (*NODE_PREFIXES, PAYMENT)}
    if is_remote():
        sample_books = from_environment(_RemoteSettings).sample_books
        added = participants.from_variable()
    else:
        sample_books = (data_directory / "sample_books").read_text()
        added = participants.remembered(data_directory)
    addresses |= {name: [address] for name, address in added.items()}
    return create.Source(data_directory, addresses, database_url, sample_books)


def _source_of_schedule(data_directory: Path, arguments: argparse.Namespace) -> create.Source:
    try:
        return _source(data_directory, arguments)
    except (SystemExit, ConfigError) as failure:
        raise UnavailableError(str(failure)) from None


def _write(
    path: Path, arguments: argparse.Namespace, source: create.Source, shop: ClusterConnection, may_remove_old: bool
) -> Path:
    """Writes a backup to the absolute `path`, and prints what it did. Raises ShopError or OSError."""
    try:
        recipients = _recipients(source.data_directory, arguments)
    except ConfigError as error:
        raise InvalidInputError(str(error), argument="encrypt_to") from error
    series = Series(path, source.data_directory)
    # Compose forgets a variable that was set only in another terminal.
    if arguments.every and not recipients:
        was_encrypted = (
            series.is_newest_encrypted() if arguments.keep else path.is_file() and archive.is_encrypted(path)
        )
        if was_encrypted:
            raise report.KeyForgottenError("the last one is encrypted and no public key is set now")
    backup = create.back_up(source, path, recipients, is_dated=bool(arguments.keep), shop=shop)
    size = _size(backup.path.stat().st_size)
    written = arguments.file.with_name(backup.path.name)
    print(f"Wrote {written} ({size}, {'encrypted' if recipients else 'not encrypted'}).", flush=True)
    try:
        backups.ignore_in_git(path, is_series=backup.path != path)
    except OSError as error:
        print(f"Git may not ignore this backup: {error_text(error)}", file=sys.stderr)
    if backup.not_recorded:
        print(f"The shop does not know of this backup: {backup.not_recorded}", file=sys.stderr)
    if backup.set_aside:
        print(
            "The earlier file is encrypted, and may be another shop's backup, so it is kept as "
            f"{backup.set_aside.name}. Delete it if no shop needs it.",
            file=sys.stderr,
        )
    if arguments.keep and (future := series.future()):
        print(
            f"Backups that are dated in the future are neither counted nor removed: {len(future)}, from "
            f"{future[0].name} on. If this machine's clock is right, they are older than they look, so delete them.",
            file=sys.stderr,
        )
    if backup.missing_orders:
        print(
            f"PostgreSQL has lost {backup.missing_orders} old orders, so this backup lacks them. No earlier backup is "
            "replaced or removed until you run `restore --records` with one that has them, or "
            f"`audit --accept-lost-orders {backup.missing_orders}` if none has.",
            file=sys.stderr,
        )
    elif arguments.keep and may_remove_old:
        _remove_old(series, arguments, backup.path)
    return backup.path


def _remove_old(series: Series, arguments: argparse.Namespace, newest: Path) -> None:
    try:
        for old in series.remove_old(arguments.keep, newest, REMOVED_MAX if arguments.every else None):
            shown = arguments.file.with_name(old.name) if old.parent == newest.parent else old
            print(f"Removed {shown}.", flush=True)
        if left_over := series.left_over(arguments.keep):
            print(report.problem_of_left_over(left_over), file=sys.stderr, flush=True)
    except OSError as error:
        failure = f"An old backup was not removed: {error_text(error)}"
        if not arguments.every:
            sys.exit(failure)
        # The backup was written, and early retries would fill the disk.
        print(failure, file=sys.stderr, flush=True)


def _restore(data_directory: Path, arguments: argparse.Namespace) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with exit_on(*_ERRORS, prefix="Nothing was restored: "):
        identities = keys.read_identities(arguments.identity) if arguments.identity else []
        if arguments.check:
            manifest = restore.check(arguments.file, identities)
            print(f"The backup of {manifest.created_at:%Y-%m-%d %H:%M} UTC is complete and undamaged.")
        elif arguments.records:
            counts = restore.restore_records(arguments.file, data_directory, _database_url(data_directory), identities)
            print(f"Restored {counts.get('order_records', 0)} orders and {counts.get('covers', 0)} covers.")
        else:
            _show(data_directory, restore.restore(arguments.file, _target(data_directory), identities))
            if identities and not is_remote() and archive.is_encrypted(arguments.file):
                _go_on_encrypting(data_directory, identities)


def _go_on_encrypting(data_directory: Path, identities: list[Any]) -> None:
    """No backup has the BACKUP_ variables, so the restored shop's backups would otherwise be unencrypted."""
    public_keys = ",".join(str(identity.to_public()) for identity in identities)
    with exit_on(OSError, prefix="Set BACKUP_ENCRYPT_TO before you start the shop, because it was not stored: "):
        backups.remember_encryption(data_directory, public_keys)
    print(f"The shop's new backups will be encrypted for {public_keys}.")


def _target(data_directory: Path) -> Target:
    cluster_nodes = from_environment(_Settings).cluster_nodes
    if not is_remote():
        return Target(data_directory, cluster_nodes)
    remote = from_environment(_RemoteSettings)
    return Target(data_directory, cluster_nodes, remote.database_url, remote.sample_books)


def _show(data_directory: Path, restored: Restored) -> None:
    print(f"Restored the shop as it was on {restored.manifest.created_at:%Y-%m-%d at %H:%M} UTC.")
    if restored.dropped_mail:
        numbers = ", ".join(restored.dropped_mail)
        print(f"Email about these orders was waiting then, and is not sent again: {numbers}")
    if restored.lapsed:
        numbers = ", ".join(restored.lapsed)
        print(f"These card orders had no payment page yet, and are cancelled without an email: {numbers}")
    for name in restored.without_volume:
        print(f"Warning: {name} will start without its data, because no volume is mounted at {data_directory / name}.")
    _show_next_steps(data_directory, is_live=restored.is_live)


def _show_next_steps(data_directory: Path, *, is_live: bool) -> None:
    if not is_remote():
        start = hints.command(data_directory, "up")
        program = hints.command(data_directory).strip()
    elif "KUBERNETES_SERVICE_HOST" in os.environ:
        # deploy.kubernetes.restore starts the shop.
        start = ""
        program = "kubectl --namespace bookstore exec deployment/operator -- bookstore"
    else:
        start = "docker compose up -d"
        program = "docker compose run --rm operator"
    if is_live and not is_remote():
        print(f"A backup has no Stripe key or mail login. If the shop uses them, first run: {program} secrets set NAME")
    if start:
        print(f"Stop the old shop if it still runs, and then start this one: {start}")
    if is_live:
        print(f"Customers may have paid since the backup. This command then lists those payments: {program} audit")
        print(f"{MUST_CATCH_UP} The back office lists the steps, and so does: {program} settings reopen")


def _database_url(data_directory: Path) -> str:
    if is_remote():
        return from_environment(_RemoteSettings).database_url
    system = read_state(data_directory)
    if system is None or not system.processes:
        sys.exit(f"No bookstore runs here: `{hints.command(data_directory, 'up')}` starts one.")
    return postgres.database_url(data_directory, system.process(POSTGRES).port)
