"""The backup file: a tar archive, compressed with gzip and optionally encrypted with age.

The archive is written and read as a stream, so it needs little memory, and no unencrypted data reaches a disk. A tar
member's size must be known in advance, so each part is a sequence of members: `order_queue/000000` and so on. The first
part is the manifest, and the last part has the SHA-256 of every other part.
"""

import contextlib
import fcntl
import gzip
import hashlib
import io
import itertools
import os
import tarfile
import zlib
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import IO, Any, Final

import msgspec
import pyrage

from bookstore.errors import InvalidInputError, RefusedError
from utils.runtime import portability
from utils.storage.durable_files import sync_directory

VERSION: Final = 1
PIECE_BYTES: Final = 1024 * 1024
_MANIFEST: Final = "manifest.json"
_CHECKSUMS: Final = "checksums.json"
_AGE_PREFIX: Final = b"age-encryption.org/"
_DAMAGE: Final = (tarfile.TarError, gzip.BadGzipFile, EOFError, zlib.error, msgspec.DecodeError)


class Position(msgspec.Struct, frozen=True):
    """The last log index that a cluster's snapshot covers, and the term of the cluster's leader."""

    index: int
    term: int


class ArchivedTable(msgspec.Struct, frozen=True):
    schema_version: int
    columns: tuple[str, ...]


class Manifest(msgspec.Struct, frozen=True, kw_only=True):
    """Each key of `clusters`, `journals` and `tables` is the name of a part."""

    version: int = VERSION
    created_at: datetime
    # The shop's SAMPLE_BOOKS setting.
    sample_books: str
    clusters: dict[str, Position]
    # The file name of each participant's journal.
    journals: dict[str, str]
    tables: dict[str, ArchivedTable]


class _Version(msgspec.Struct):
    version: int


class ArchiveWriter:
    def __init__(self, tar: tarfile.TarFile) -> None:
        self._tar = tar
        self._name = ""
        self._buffer = bytearray()
        self._members = 0
        self._digests: dict[str, Any] = {}

    def add(self, name: str, data: bytes | memoryview) -> None:
        """Appends `data` to the part `name`. A part ends when the next one begins."""
        if name != self._name:
            self._flush()
            self._name, self._members, self._digests[name] = name, 0, hashlib.sha256()
        self._buffer += data
        while len(self._buffer) > PIECE_BYTES:
            self._flush()

    def finish(self) -> None:
        self._flush()
        checksums = {name: digest.hexdigest() for name, digest in self._digests.items()}
        self._add_member(f"{_CHECKSUMS}/000000", msgspec.json.encode(checksums))

    def _flush(self) -> None:
        if self._name:
            piece = bytes(self._buffer[:PIECE_BYTES])
            del self._buffer[:PIECE_BYTES]
            self._digests[self._name].update(piece)
            self._add_member(f"{self._name}/{self._members:06d}", piece)
            self._members += 1

    def _add_member(self, name: str, data: bytes) -> None:
        member = tarfile.TarInfo(name)
        member.size, member.mode = len(data), 0o600
        self._tar.addfile(member, io.BytesIO(data))


@contextlib.contextmanager
def replacing(path: Path, partial: Path) -> Iterator[IO[bytes]]:
    """Yields the file `partial`, and renames it to `path` if the block succeeds. Raises RefusedError or OSError."""
    if path.exists() and not path.is_file():
        raise RefusedError(f"{path} is not a regular file: name the file to write")
    with open(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600), "wb") as file:  # noqa: PTH123
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            # The lock's previous holder may have renamed the file since it was opened, and it is then a good archive.
            is_ours = os.path.samestat(os.fstat(file.fileno()), partial.stat())
        except (BlockingIOError, FileNotFoundError):
            is_ours = False
        if not is_ours:
            raise RefusedError(f"another backup is writing {partial}")
        try:
            file.truncate()
            yield file
            file.flush()
            portability.sync(file.fileno())
            partial.rename(path)
        except BaseException:
            partial.unlink(missing_ok=True)
            raise
    sync_directory(path.parent)


class _GzipWriter(io.RawIOBase):
    """A gzip stream. After a failed write, GzipFile would keep its buffer, and print a traceback when collected."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        # Adding 16 selects gzip's header and checksum.
        self._compressor = zlib.compressobj(level=1, wbits=zlib.MAX_WBITS + 16)

    def write(self, data: Any) -> int:
        self._file.write(self._compressor.compress(data))
        return len(data)

    def finish(self) -> None:
        self._file.write(self._compressor.flush())


@contextlib.contextmanager
def writing(file: IO[bytes], manifest: Manifest, recipients: Sequence[Any]) -> Iterator[ArchiveWriter]:
    """Encrypts the archive if there are `recipients`, which are age public keys. Raises OSError."""
    with contextlib.ExitStack() as stack:
        if recipients:
            encrypted = file
            file = stack.enter_context(_pipe("wb", lambda plain: _encrypt(plain, encrypted, recipients)))
        compressed = _GzipWriter(file)
        with tarfile.open(fileobj=compressed, mode="w|") as tar:
            writer = ArchiveWriter(tar)
            writer.add(_MANIFEST, msgspec.json.encode(manifest))
            yield writer
            writer.finish()
        compressed.finish()


def is_encrypted(path: Path) -> bool:
    """Raises OSError."""
    with path.open("rb") as file:
        return file.read(len(_AGE_PREFIX)) == _AGE_PREFIX


def is_backup(path: Path) -> bool:
    """Returns True for any file that is encrypted with age, too. Raises OSError."""
    with contextlib.suppress(InvalidInputError), reading(path, identities=()):
        return True
    return is_encrypted(path)


@contextlib.contextmanager
def reading(path: Path, identities: Sequence[Any]) -> Iterator[tuple[Manifest, Iterator[tuple[str, Iterator[bytes]]]]]:
    """Yields the manifest, and the name and the pieces of each other part. `identities` are age secret keys.

    The checksums are compared after the last part. Raises InvalidInputError or OSError.
    """
    try:
        with contextlib.ExitStack() as stack:
            stored = stack.enter_context(path.open("rb"))
            file: IO[bytes] = stored
            if stored.peek().startswith(_AGE_PREFIX):
                if not identities:
                    raise InvalidInputError(f"{path} is encrypted: name the file with its key", argument="identity")
                file = stack.enter_context(_pipe("rb", lambda plain: _decrypt(stored, plain, identities)))
            pieces = _pieces(stack.enter_context(gzip.GzipFile(fileobj=file, mode="rb")))
            name, data = next(pieces, ("", b""))
            if name != _MANIFEST:
                raise tarfile.ReadError("it has no manifest")
            if (version := msgspec.json.decode(data, type=_Version).version) > VERSION:
                raise InvalidInputError(f"{path} has format {version}: restore it with a later version of the program")
            parts = itertools.groupby(pieces, lambda piece: piece[0])
            yield (
                msgspec.json.decode(data, type=Manifest),
                ((name, (data for _, data in group)) for name, group in parts),
            )
    except _DAMAGE as error:
        raise InvalidInputError(f"{path} is damaged, or is not a backup of a bookstore: {error}") from error


def _pieces(file: gzip.GzipFile) -> Iterator[tuple[str, bytes]]:
    digests: dict[str, Any] = {}
    checksums = None
    with tarfile.open(fileobj=file, mode="r|") as tar:
        for member in tar:
            if not member.isfile() or member.size > PIECE_BYTES or (content := tar.extractfile(member)) is None:
                raise tarfile.ReadError("it has an unexpected member")
            name, data = member.name.rpartition("/")[0], content.read()
            if name == _CHECKSUMS:
                checksums = msgspec.json.decode(data)
            else:
                digests.setdefault(name, hashlib.sha256()).update(data)
                yield name, data
    # gzip and age verify their last bytes only when those are read.
    while file.read(PIECE_BYTES):
        pass
    if digests and checksums != {name: digest.hexdigest() for name, digest in digests.items()}:
        raise tarfile.ReadError("its checksums do not match")


def _encrypt(plain: IO[bytes], encrypted: IO[bytes], recipients: Sequence[Any]) -> None:
    try:
        pyrage.encrypt_io(plain, encrypted, list(recipients))
    except pyrage.EncryptError as error:
        raise OSError(str(error)) from error


def _decrypt(encrypted: IO[bytes], plain: IO[bytes], identities: Sequence[Any]) -> None:
    try:
        pyrage.decrypt_io(encrypted, plain, list(identities))
    except (pyrage.DecryptError, OSError) as error:
        raise InvalidInputError(f"the backup is damaged, or was encrypted with another key: {error}") from error


@contextlib.contextmanager
def _pipe(mode: str, other_end: Callable[[IO[bytes]], None]) -> Iterator[IO[bytes]]:
    """Yields one end of a pipe, and serves the other end in a thread, because pyrage processes a stream in one call."""
    reader, writer = os.pipe()
    ours, theirs, their_mode = (writer, reader, "rb") if mode == "wb" else (reader, writer, "wb")

    def serve() -> None:
        with os.fdopen(theirs, their_mode) as file:
            other_end(file)

    with ThreadPoolExecutor(1) as thread:
        serving = thread.submit(serve)
        with os.fdopen(ours, mode) as file:
            try:
                yield file
                file.flush()
            except (BrokenPipeError, *_DAMAGE):
                # If the thread closed its end early, its error is the cause.
                with contextlib.suppress(BrokenPipeError):
                    file.close()
                serving.result()
                raise
        serving.result()
