"""Packs a large snapshot as compressed parts, each preceded by its length.

Packing runs in a thread beside the event loop. One msgpack call for a whole snapshot would hold the GIL long enough to
cause an election. In contrast, zlib and `bytes.join` release the GIL.
"""

import struct
import zlib
from collections.abc import Iterable, Iterator
from typing import Final

_LENGTH: Final = struct.Struct(">I")


def pack(prefix: bytes, parts: Iterable[bytes]) -> bytes:
    pieces = [prefix]
    for part in parts:
        compressed = zlib.compress(part, level=1)
        pieces += (_LENGTH.pack(len(compressed)), compressed)
    return b"".join(pieces)


def unpack(prefix: bytes, data: bytes) -> Iterator[bytes]:
    position = len(prefix)
    while position < len(data):
        start = position + _LENGTH.size
        position = start + _LENGTH.unpack_from(data, position)[0]
        yield zlib.decompress(data[start:position])
