"""Lists the files that a shop creates in its data directory, so that it deletes and hides from git only those.

The files are recognised by their names, because earlier releases kept no record of them. If you store a new file in the
data directory, add it here. Otherwise `reset` keeps it.

| in the data directory | `reset` |
|---|---|
| a file that is listed here, or its `.partial` | deletes it |
| a folder that is listed here | deletes it if it holds nothing else |
| a symbolic link in place of either | removes only the link, so that the next shop does not find the old data |
| the `.DS_Store` that macOS leaves in a folder | deletes it, because a restore and initdb need an empty folder |
| anything else | keeps it |
"""

import contextlib
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final, TypeAlias

from bookstore.launcher import gitignore, participants
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.state import LIVE_MARKER, LOCK_FILE, STATE_FILE
from bookstore.launcher.system import PORTS, POSTGRES
from utils.cluster.topology import BACK_OFFICE, CLUSTER_NODES_MAX, NODE_PREFIXES, PAYMENT
from utils.config import ConfigError

# The contents of a folder, by glob pattern or regular expression. A file has None, and a folder has its own layout.
Layout: TypeAlias = Mapping[str | re.Pattern[str], "Layout | None"]
# A file is written under this suffix, and then renamed.
_PARTIAL: Final = ".partial"
_FINDER_FILE: Final = ".DS_Store"


def _files(*names: str | re.Pattern[str]) -> Layout:
    return dict.fromkeys(names)


def _sqlite(name: str) -> Layout:
    return _files(*(f"{name}.sqlite{suffix}" for suffix in ("", "-wal", "-shm", "-journal")))


def _postgres() -> Layout:
    """See "Database File Layout" in PostgreSQL's manual. The same names occur at several depths."""
    relation = r"(t\d+_)?\d+(_fsm|_vm|_init)?(\.\d+)?"
    log_segment = r"[0-9A-F]{4,}(\.history)?(\.ready|\.done)?"
    temporary = r"pgsql_tmp[\d.]*(fileset)?|[io]\d+of\d+\.p\d+\.\d+|xlogtemp\.\d+"
    names = _files(
        re.compile(f"{relation}|{log_segment}|{temporary}"),
        re.compile(r"pg_(control|(hba|ident)\.conf|filenode\.map(\.tmp)?|internal\.init(\.\d+)?)"),
        re.compile(r"(pgstat|global|db_\d+)\.(stat|tmp)|replorigin_checkpoint(\.tmp)?|mmap\.\d+"),
        *("PG_VERSION", "postgresql.conf", "postgresql.auto.conf", "postmaster.opts", "postmaster.pid"),
        "bookstore_password.sha256",
    )
    folders = re.compile(
        r"base|global|\d+|pg_[a-z_]+|pgsql_tmp[\d.]*(fileset)?|archive_status|summaries|mappings|snapshots|members|offsets"
    )
    layout = dict(names)
    layout[folders] = layout
    return layout


_NODES: Final = [f"{prefix}[1-{CLUSTER_NODES_MAX}]" for prefix in NODE_PREFIXES.values()]
_SERVICES: Final = [name for name in PORTS if not name.startswith(tuple(NODE_PREFIXES.values()))]
_PROCESSES: Final = [*_NODES, *_SERVICES, "backups"]
_RAFT_FILES: Final = _files("log-*.raft", "log-*.new", "snapshot-*.raft", "snapshot-*.new")
_RAFT: Final[Layout] = {
    **_RAFT_FILES,
    **_files("lock", "initial-voter", "last-record"),
    "damaged-[0-9]*": {**_RAFT_FILES, **_files("cause.txt")},
}
_NODE: Final[Layout] = {**_files("engine", "election", "unfinished-restore"), "raft": _RAFT}
_PARTICIPANT: Final[Layout] = {**_sqlite("*"), **_files("rebuilding")}
_SHOP: Final[Layout] = {
    **_files(LOCK_FILE, STATE_FILE, LIVE_MARKER, participants.REMEMBERED_FILE),
    **_files("sample_books", "cluster_nodes", "at_floor_level", "backup_id", "backup_settings.json"),
    **_files("etcd_namespace", "etcd_endpoints", "last_start.json"),
    # bookstore.testing writes these.
    **_files("up.log", "testing_settings.json"),
    **dict.fromkeys(_NODES, _NODE),
    PAYMENT: {**_sqlite("payment"), **_files("rebuilding")},
    BACK_OFFICE: {**_sqlite("back_office"), **_files("alerts.json")},
    POSTGRES: _postgres(),
    "postgres_stand_in": _files("notice.txt", "marks.json", "marks.lock"),
    "secrets": _files("order_id_key", "fraud_key", "launcher_token", POSTGRES, *map(str.lower, OWNER_SECRETS)),
    "identity": {
        "authority": _files("lock", "authority-*.pem", "authority-*.key"),
        "*": _files("ca.pem", "cert.pem", "key.pem"),
    },
    "logs": _files(*(f"{name}.log{part}" for name in _PROCESSES for part in ("", ".1"))),
    "packing": _files("lock", "unfinished", "slips.html", "????-??-??-??????.html"),
    "recording": _files("events.jsonl", "events.partial", *(f"{name}.link" for name in _PROCESSES)),
}


@dataclass
class Deletion:
    """What a deletion has left behind."""

    # The files and folders that the shop did not create.
    kept: list[Path] = field(default_factory=list)
    # The targets of the links that were removed.
    unlinked: list[Path] = field(default_factory=list)


def delete(data_directory: Path) -> Deletion:
    """Deletes a stopped shop's files, and the directory if nothing else is in it. Raises OSError."""
    layout = _layout_of(data_directory)
    deletion = Deletion()
    # The list of participants and the lock file go last, so that an interrupted deletion can be repeated.
    last = (participants.REMEMBERED_FILE, LOCK_FILE)
    for path in sorted(data_directory.iterdir(), key=lambda path: (path.name in last, path.name)):
        if path.name != gitignore.FILE:
            _delete(path, layout, deletion)
    # A file that was hidden so far, such as a backup or an export, stays hidden.
    everything = [] if deletion.kept else [gitignore.EVERYTHING]
    gitignore.remove(data_directory, {*_patterns(layout), *_patterns_of_contents(layout), *everything})
    # The directory may hold other files, or be a mount point.
    with contextlib.suppress(OSError):
        data_directory.rmdir()
    return deletion


def delete_copy(data_directory: Path, name: str) -> None:
    """Deletes the shop's files in one of the folders of rollback_copy.py. Raises OSError."""
    if (data_directory / name).exists():
        _delete(data_directory / name, _layout_of(data_directory), Deletion())


def is_listed(data_directory: Path, name: str) -> bool:
    """Returns whether this entry of the data directory has the name of one of the shop's files or folders."""
    return _is_listed(data_directory / name, _layout_of(data_directory))


def would_delete(data_directory: Path, file: Path) -> bool:
    """Returns whether `delete` would take a file at this path for one of the shop's."""
    if not (path := file.resolve()).parent.is_relative_to(data_directory):
        return False
    layout = _layout_of(data_directory)
    for folder in path.parent.relative_to(data_directory).parts:
        layout = _layout_of_folder(folder, layout) or {}
    return _is_listed(path, layout)


def ignore_in_git(data_directory: Path) -> None:
    """Makes git ignore the whole directory, or only the shop's files if the owner has files there.

    Raises OSError.
    """
    try:
        _ignore_in_git(data_directory)
    except OSError as error:
        # The .gitignore or a folder may be another account's. That matters only where git could take the files.
        if gitignore.work_tree_of(data_directory / gitignore.FILE):
            cause = f"{error.strerror}, so the shop cannot hide its secrets from git"
            raise OSError(error.errno, cause, error.filename or data_directory) from None


def _ignore_in_git(data_directory: Path) -> None:
    layout = _layout_of(data_directory)
    foreign = [path.relative_to(data_directory) for path in _foreign(data_directory, layout)]
    if not foreign:
        gitignore.add(data_directory, [gitignore.EVERYTHING])
        return
    shared_folders = {path.parts[0] for path in foreign if len(path.parts) > 1}
    shared = {
        name: contents
        for name, contents in layout.items()
        if name != POSTGRES and any(_matches(folder, name) for folder in shared_folders)
    }
    whole = {name: contents for name, contents in layout.items() if name not in shared}
    gitignore.add(data_directory, [*_patterns(whole), *_patterns_of_contents(shared)])


def _layout_of(data_directory: Path) -> Layout:
    try:
        added = participants.remembered(data_directory)
    except ConfigError:
        # `reset` is a way out of a damaged list. It names the participants' folders as kept.
        added = {}
    of_added: Layout = dict.fromkeys(added, _PARTICIPANT)
    shop = {**of_added, **_SHOP}
    # See rollback_copy.py.
    copies: Layout = {"before-upgrade": shop, "before-upgrade.unfinished": shop}
    return {**shop, **copies}


def _delete(path: Path, layout: Layout, deletion: Deletion) -> None:
    """`layout` is that of the path's parent."""
    if not _is_listed(path, layout):
        deletion.kept.append(path)
    elif path.is_symlink():
        deletion.unlinked.append(path.parent / path.readlink())
        path.unlink()
    elif path.is_dir():
        for child in sorted(path.iterdir()):
            _delete(child, _layout_of_folder(path.name, layout) or {}, deletion)
        # The folder may hold other files, or be a mount point.
        with contextlib.suppress(OSError):
            path.rmdir()
    else:
        path.unlink()


def _foreign(folder: Path, layout: Layout) -> Iterator[Path]:
    for path in folder.iterdir():
        if not _is_listed(path, layout):
            yield path
        elif path.is_dir() and not path.is_symlink():
            yield from _foreign(path, _layout_of_folder(path.name, layout) or {})


def _is_listed(path: Path, layout: Layout) -> bool:
    file_names = (_FINDER_FILE, *(name for name, contents in layout.items() if contents is None))
    is_file_name = any(_matches(path.name, name) for name in file_names)
    contents = _layout_of_folder(path.name, layout)
    if path.is_symlink():
        # A wildcard would match every link of the owner's.
        return is_file_name or (contents is not None and "*" not in layout)
    return contents is not None if path.is_dir() else is_file_name


def _layout_of_folder(folder: str, layout: Layout) -> Layout | None:
    return next((contents for name, contents in layout.items() if contents and _matches(folder, name)), None)


def _matches(file_name: str, name: str | re.Pattern[str]) -> bool:
    forms = (file_name, file_name.removesuffix(_PARTIAL))
    return any(fnmatchcase(form, name) if isinstance(name, str) else name.fullmatch(form) for form in forms)


def _patterns(layout: Layout, parent: str = "") -> list[str]:
    """Returns .gitignore's patterns for the entries of a folder."""
    return [f"{parent}/{name}{suffix}" for name in layout if isinstance(name, str) for suffix in ("", _PARTIAL)]


def _patterns_of_contents(layout: Layout) -> list[str]:
    return [pattern for name, contents in layout.items() for pattern in _patterns(contents or {}, f"/{name}")]
