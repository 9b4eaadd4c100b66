"""Tells the shop where its last backup is, or why backups fail. The owner reads both on the Today page."""

import errno
import os
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from bookstore.connection import ClusterConnection
from bookstore.errors import RefusedError, ShopError
from bookstore.operation import order_archive
from utils.pb.archive_pb2 import CheckArchiveResponse, SetBackupProblemRequest

# In Compose, this variable has the host's name for the working directory.
_ON_HOST: Final = "BACKUP_DIR_ON_HOST"
# The queue may have to write all its orders again.
_TIMEOUT_S: Final = 60.0


class KeyForgottenError(RefusedError):
    """A schedule that used to encrypt its backups has no public key."""


class FileInTheWayError(RefusedError):
    """The file that a backup would replace is not one of this shop's backups."""


class NotReadBackError(RefusedError):
    """A restore could not read the new backup, so it was deleted."""


def record_backup(shop: ClusterConnection, before: CheckArchiveResponse, path: Path) -> None:
    """`before` is from a `check_archive` that returned before the backup began. Raises ShopError."""
    order_archive.record_backup(shop, before, _as_utf8(location(path)))


def set_problem(shop: ClusterConnection, problem: str) -> None:
    """An empty `problem` clears the alert. Raises ShopError."""
    shop.run(shop.archive.SetBackupProblem, SetBackupProblemRequest(problem=problem), timeout=_TIMEOUT_S)


def location(path: Path) -> str:
    """Returns where the owner finds an absolute path of this process, which may run in a container."""
    if "KUBERNETES_SERVICE_HOST" in os.environ:
        # `kubectl cp` takes this form.
        return f"{socket.gethostname()}:{path}"
    if (on_host := os.environ.get(_ON_HOST)) and path.is_relative_to("/backups"):
        return "/".join((on_host.rstrip("/"), *path.relative_to("/backups").parts))
    return str(path)


def problem_of(error: ShopError | OSError, path: Path) -> str:
    """Returns the cause and the remedy of a failed backup to the absolute `path`, in full sentences."""
    return _as_utf8(_explain(error, path))


def problem_of_left_over(files: Sequence[Path]) -> str:
    """Returns what to do about the absolute paths of `Series.left_over`, or "" if there are none."""
    if not files:
        return ""
    # Any other folder is reported once this one has been cleared.
    files = [file for file in files if file.parent == files[0].parent]
    names = files[0].name if len(files) == 1 else f"{len(files)} files, from {files[0].name} to {files[-1].name}"
    return _as_utf8(
        f"The shop cannot tell whether some expired backups in {location(files[0].parent)} are its own, so it does not "
        f"remove them: {names}. They hold customers' data. Delete them, or move them to another folder."
    )


def _explain(error: ShopError | OSError, path: Path) -> str:
    if isinstance(error, KeyForgottenError):
        return _about_forgotten_key(error, path.parent)
    if isinstance(error, FileInTheWayError):
        return f"The last backup failed, because {error}."
    if isinstance(error, NotReadBackError):
        remedy = "Unless the disk has damaged the file, a bug has stored that data. The earlier backups are kept."
        return f"The last backup failed: {error}. {remedy}"
    if isinstance(error, ShopError):
        return _about_shop(error)
    if error.filename:
        failed = Path(error.filename)
        is_in_backup_folder = path.parent in (failed, failed.parent)
        if not is_in_backup_folder:
            return f"A backup cannot read {error.filename}: {error.strerror}. Restore the file or its permissions."
    return _about_folder(error, path.parent)


def _about_forgotten_key(error: KeyForgottenError, directory: Path) -> str:
    restart = "in .env and run `docker compose up --detach`" if _ON_HOST in os.environ else "and restart the shop"
    return (
        f"Backups have stopped, because {error}. Set BACKUP_ENCRYPT_TO {restart}. "
        f"To stop encrypting instead, move the encrypted backups out of {location(directory)}."
    )


def _about_shop(error: ShopError) -> str:
    if error.argument == "encrypt_to":
        return f"Backups cannot be encrypted: {error}. Correct BACKUP_ENCRYPT_TO, and restart the shop."
    return f"The last backup failed: {str(error).rstrip('.')}. Check that all of the shop's services run."


def _about_folder(error: OSError, directory: Path) -> str:
    folder = f"The backup folder {location(directory)}"
    other = "" if "KUBERNETES_SERVICE_HOST" in os.environ else ", or restart the shop with another BACKUP_DIR"
    # A container keeps a deleted folder mounted, even after a new one has taken its name.
    remount = " and run `docker compose restart backups`" if _ON_HOST in os.environ else ""
    match error.errno:
        case errno.ENOENT | errno.ENOTDIR:
            return f"{folder} is missing, so no backup can be written. Connect its disk or create it{remount}{other}."
        case errno.EACCES | errno.EPERM | errno.EROFS:
            return f"{folder} is not writable, so no backup can be written. Give the shop write access to it{other}."
        case errno.ENOSPC | errno.EDQUOT:
            return f"{folder} is full, so no backup can be written. Free some space on its disk{other}."
    return f"{folder} cannot be used: {error.strerror or error}. Check its disk{other}."


def _as_utf8(text: str) -> str:
    """A file's name may have bytes that a protobuf string cannot hold."""
    return text.encode(errors="replace").decode()
