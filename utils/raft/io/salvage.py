"""Reads what is intact in a damaged log, and keeps the damaged files for the owner."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from utils.raft.core.messages import LogBase
from utils.raft.errors import LogDamagedError
from utils.raft.io.files import Files
from utils.raft.io.frames import Frame, read_frame
from utils.raft.io.log_file import full_disk, header_of, read_file

_CAUSE: Final = "cause.txt"


def intact_records(files: Files, paths: Sequence[Path]) -> tuple[LogBase, list[Frame]]:
    """Returns the newest log's base, and its records up to the first one that is broken or missing."""
    base = LogBase()
    sequence = 1
    frames: list[Frame] = []
    for path in paths:
        try:
            data = read_file(files, path)
            header, position = header_of(path, data)
        except LogDamagedError:
            continue
        if header.base is not None:
            base = header.base
            frames = []
            sequence = header.first_sequence
        while (frame := read_frame(data, position)) is not None and frame.sequence == sequence:
            frames.append(frame)
            position = frame.end
            sequence += 1
    return base, frames


def keep_damaged(files: Files, directory: Path, number: int, cause: str) -> Path:
    """Copies the log and snapshots into a new folder, and returns it. Raises StorageFullError."""
    folder = directory / f"damaged-{number}"

    def write(name: str, data: bytes) -> None:
        file = files.create(folder / name)
        try:
            file.write(data, 0)
            file.sync()
        finally:
            file.close()

    with full_disk(folder):
        files.make_directory(folder)
        write(_CAUSE, cause.encode())
        for path in files.glob(directory, "*.raft"):
            try:
                write(path.name, read_file(files, path))
            except LogDamagedError:
                # A rescue tool may still read most of the file.
                files.rename(path, folder / path.name)
    files.sync_directory(folder)
    return folder


def kept_damage(directory: Path) -> dict[Path, str]:
    """Returns the folders of `keep_damaged` that the owner has not deleted, each with a text for the owner."""
    return {
        folder: f"{_cause_in(folder)}. The damaged files are kept in {folder}."
        for folder in sorted(directory.glob("damaged-*/"))
    }


def _cause_in(folder: Path) -> str:
    """The folder is on a disk that has failed before, and an error here must not keep the node from starting."""
    try:
        return (folder / _CAUSE).read_text(errors="replace")
    except OSError as error:
        return f"The cause cannot be read: {error.strerror}"
