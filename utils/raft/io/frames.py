"""Checksummed frames, the format of log and snapshot files. Each synced write to the log adds one frame.

    magic "RAFT" | length u32 | sequence u64 | CRC-32 of the payload u32 | CRC-32 of this header u32 | payload

All numbers are little-endian. Sequence numbers have no gaps. A frame is written only after the one before it is synced,
so a power cut can tear only the last frame. If a broken frame is followed by an intact one, it must have been corrupted
after it was synced. Such a frame may hold a vote or acknowledged entries, so the node must not start as if it had them.
"""

import re
import struct
import zlib
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

import msgspec

from utils.raft.errors import LogDamagedError
from utils.storage.formats import decode_header

_MAGIC = b"RAFT"
_HEADER = struct.Struct("<4sIQII")
HEADER_BYTES = _HEADER.size
_CHECKED_BYTES = HEADER_BYTES - 4
_NOT_ZERO = re.compile(rb"[^\0]")

_Header = TypeVar("_Header")


@dataclass(frozen=True)
class Frame:
    sequence: int
    payload: bytes
    # The position after the frame.
    end: int


@dataclass(frozen=True)
class Scan:
    """The result of reading a file: its intact frames, their end offset, and the size of any torn frame after them."""

    frames: tuple[Frame, ...]
    end: int
    torn_bytes: int


def encode_frame(sequence: int, payload: bytes) -> bytes:
    return encode_frame_header(sequence, payload) + payload


def encode_frame_header(sequence: int, payload: bytes) -> bytes:
    """Returns only the frame's header, so that a large payload can be written without copying it."""
    checked = _HEADER.pack(_MAGIC, len(payload), sequence, zlib.crc32(payload), 0)[:_CHECKED_BYTES]
    return checked + zlib.crc32(checked).to_bytes(4, "little")


def scan(path: str, data: bytes, start: int, first_sequence: int) -> Scan:
    """Reads frames from byte `start` of `data` up to the zero padding.

    Raises LogDamagedError, which names `path`, if a frame other than the last one is corrupt.
    """
    frames: list[Frame] = []
    position = start
    sequence = first_sequence
    while (frame := read_frame(data, position)) is not None and frame.sequence == sequence:
        frames.append(frame)
        position = frame.end
        sequence += 1
    if _NOT_ZERO.search(data, position) is None:
        return Scan(tuple(frames), position, torn_bytes=0)
    later = _find_frame(data, position)
    if later is not None:
        raise LogDamagedError(path, position, f"record {sequence} is broken, and record {later.sequence} follows")
    return Scan(tuple(frames), position, torn_bytes=len(data.rstrip(b"\0")) - position)


def _find_frame(data: bytes, start: int) -> Frame | None:
    """Returns the first intact frame that begins at or after byte `start`."""
    candidate = data.find(_MAGIC, start)
    while candidate >= 0:
        frame = read_frame(data, candidate)
        if frame is not None:
            return frame
        candidate = data.find(_MAGIC, candidate + 1)
    return None


def read_frame(data: bytes, position: int) -> Frame | None:
    """Returns None if no intact frame begins at byte `position`."""
    end = frame_end(data, position)
    if end is None:
        return None
    _, _, sequence, _, _ = _HEADER.unpack_from(data, position)
    return Frame(sequence, data[position + HEADER_BYTES : end], end)


def frame_end(data: bytes, position: int) -> int | None:
    """Checks the frame at byte `position` without copying it. Returns its end offset, or None if it is not intact."""
    if position + HEADER_BYTES > len(data):
        return None
    magic, length, _, payload_crc, header_crc = _HEADER.unpack_from(data, position)
    if magic != _MAGIC or zlib.crc32(data[position : position + _CHECKED_BYTES]) != header_crc:
        return None
    end: int = position + HEADER_BYTES + length
    payload = memoryview(data)[position + HEADER_BYTES : end]
    if end > len(data) or zlib.crc32(payload) != payload_crc:
        return None
    return end


def read_header(path: Path, data: bytes, kind: type[_Header], *, what: str, known: int) -> tuple[_Header, int]:
    """Returns a file's decoded first frame and its end offset. Raises LogDamagedError or FormatTooNewError."""
    frame = read_frame(data, 0)
    if frame is None:
        raise LogDamagedError(str(path), 0, "its header is broken")
    try:
        return decode_header(frame.payload, kind, what=what, known=known, path=str(path)), frame.end
    except msgspec.DecodeError as error:
        raise LogDamagedError(str(path), 0, f"its header cannot be read: {error}") from error
