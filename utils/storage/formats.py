"""Versioned encoding of stored data: one version byte, followed by msgpack.

Data without a version byte starts with a msgpack map or array (0x80 or higher), and counts as version 1. A program
writes its own version, reads all earlier ones, and refuses later ones. docs/reference/formats.md has the rules for
changing a format.
"""

from typing import Any, Final, Generic, TypeVar

import msgspec

_WITHOUT_VERSION_MIN: Final = 0x80
VERSION_WITHOUT_BYTE: Final = 1

T = TypeVar("T")


class FormatTooNewError(Exception):
    """The data was written by a later version of the program, and has been left unchanged."""

    def __init__(self, what: str, version: int, known: int, where: str = "") -> None:
        """`where` names the file or table that holds the data."""
        super().__init__(
            f"{where or what}: {what} of format {version} cannot be read; this program knows formats up to {known}. "
            "A later version of the program wrote it: start that one again (docs/reference/formats.md)"
        )
        self.what = what
        self.version = version
        self.known = known

    def at(self, where: str) -> "FormatTooNewError":
        return FormatTooNewError(self.what, self.version, self.known, where)


class ForeignFormatError(FormatTooNewError):
    """The data was written with the shop and this program has none, or the reverse. It has been left unchanged.

    This program would lose a part of that data, so it treats it as it treats a later version's.
    """

    def __init__(self, what: str, cause: str, where: str = "") -> None:
        Exception.__init__(self, f"{where or what}: {what} cannot be read, because {cause}")
        self.what = what
        self.cause = cause

    def at(self, where: str) -> "ForeignFormatError":
        return ForeignFormatError(self.what, self.cause, where)


class _Version(msgspec.Struct):
    version: int


def decode_header(payload: bytes, kind: type[T], *, what: str, known: int, path: str) -> T:
    """Decodes a file header, which must have a `version` field. Raises FormatTooNewError or msgspec.DecodeError."""
    version = msgspec.msgpack.decode(payload, type=_Version).version
    if version > known:
        raise FormatTooNewError(what, version, known, path)
    return msgspec.msgpack.decode(payload, type=kind)


class Format(Generic[T]):
    def __init__(self, what: str, kind: Any, *, version: int) -> None:
        """`what` is the name used in error messages, and `kind` is the type of the values to encode.

        `version` is the format version that `encode` writes by default.
        """
        assert VERSION_WITHOUT_BYTE < version < _WITHOUT_VERSION_MIN
        self.what = what
        self.kind = kind
        self.version = version
        self._encoder = msgspec.msgpack.Encoder()
        self._decoder: msgspec.msgpack.Decoder[T] = msgspec.msgpack.Decoder(kind)

    def encode(self, value: T, *, version: int | None = None) -> bytes:
        """The encoding is deterministic: equal values give equal bytes.

        If the value uses no newer features, pass an earlier `version` so that nodes that have not been upgraded yet can
        still read the data.
        """
        return bytes((version or self.version,)) + self._encoder.encode(value)

    def decode(self, data: bytes) -> T:
        """Raises FormatTooNewError for a later version, and msgspec.DecodeError for malformed data."""
        version = data[0] if data else VERSION_WITHOUT_BYTE
        if version >= _WITHOUT_VERSION_MIN:
            return self._decoder.decode(data)
        if version > self.version:
            raise FormatTooNewError(self.what, version, self.version)
        return self._decoder.decode(memoryview(data)[1:])
