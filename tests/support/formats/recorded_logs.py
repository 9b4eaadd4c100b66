"""The queue's logs that the releases have written, each with the state that the release's own code reached."""

import lzma
from pathlib import Path
from typing import Final

import msgspec

_FOLDER: Final = Path(__file__).with_name("logs")
_SUFFIX: Final = ".msgpack.xz"
RELEASES: Final = sorted(path.name.removesuffix(_SUFFIX) for path in _FOLDER.glob(f"*{_SUFFIX}"))


class RecordedLog(msgspec.Struct, frozen=True):
    commit: str
    # The release's newest format version of the queue.
    version: int
    entries: list[bytes]
    snapshot: bytes


def log_of(release: str) -> RecordedLog:
    return msgspec.msgpack.decode(lzma.decompress(_path(release).read_bytes()), type=RecordedLog)


def save(release: str, log: RecordedLog) -> None:
    """Raises FileExistsError, because a recorded log must never change."""
    with _path(release).open("xb") as file:
        file.write(lzma.compress(msgspec.msgpack.encode(log), preset=9 | lzma.PRESET_EXTREME))


def _path(release: str) -> Path:
    return _FOLDER / f"{release}{_SUFFIX}"
