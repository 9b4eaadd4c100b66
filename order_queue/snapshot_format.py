"""The two layouts of the queue's snapshots (docs/reference/formats.md).

- A flat snapshot is one `QueueState`. A small state is written like this.
- A paged snapshot is a sequence of compressed parts: the `QueueState` without its collections, slices of those, and the
  pages of completed orders. One msgpack call for a large state would hold the GIL long enough to cause an election.
"""

import enum
import io
import itertools
import struct
import zlib
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, TypeVar

import msgspec
from msgspec.structs import replace

from order_queue.completed.record_pages import Page, compressed, encoded_records
from utils.domain.order_record import OrderRecord
from utils.storage.format_levels import NEWEST_LEVEL
from utils.storage.formats import Format, FormatTooNewError

_T = TypeVar("_T")
_State = TypeVar("_State", bound="QueueState")


# A shop's snapshot has more fields, such as its last invoice number, which this class must not drop.
class QueueState(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The replicated state, as a flat snapshot stores it."""

    # The records of the pending orders, sorted by position.
    pending: Sequence[OrderRecord]
    # The encoded records of completed orders, in the sequence in which they completed or were reloaded from PostgreSQL.
    ended: list[bytes]
    # A (log index, order id) pair for each change that may not have been written to PostgreSQL yet.
    unrecorded: list[tuple[int, str]]
    # The ids of evicted orders, from OrderIds.dump.
    forgotten: bytes
    # See the attributes of QueueMachine.
    format: int
    skipped: int


SNAPSHOT: Format[QueueState] = Format("a snapshot of the order queue", QueueState, version=NEWEST_LEVEL)

# Nodes of these versions can read a layout until the log has a newer command. Only such a command sets `skipped`.
_FLAT_SINCE: Final = 14
_PAGED_SINCE: Final = 16
# This follows the version byte of a paged snapshot. No msgpack value begins with it.
_PAGED_MARK: Final = b"\xc1"
# A part's kind and length.
_PART_HEADER: Final = struct.Struct(">BI")
_PENDING_PER_PART: Final = 50
_UNRECORDED_PER_PART: Final = 1_000


class _Part(enum.IntEnum):
    STATE = 0
    PENDING = 1
    UNRECORDED = 2
    EVICTED = 3
    PAGE = 4


@dataclass(frozen=True)
class CapturedState:
    """A copy of the state, which any thread may encode. The other fields hold what `state` leaves empty."""

    state: QueueState
    pages: list[Page]
    # Log indexes by order id.
    unrecorded: dict[str, int]
    evicted: "list[array[int]]"

    def encode_flat(self) -> bytes:
        state = replace(
            self.state,
            ended=list(encoded_records(self.pages)),
            unrecorded=list(self._unrecorded_pairs()),
            forgotten=b"".join(self.evicted),
        )
        return SNAPSHOT.encode(state, version=max(_FLAT_SINCE, state.format))

    def encode_paged(self) -> bytes:
        output = io.BytesIO()
        output.write(bytes([max(_PAGED_SINCE, self.state.format)]) + _PAGED_MARK)
        for kind, data in self._parts():
            output.write(_PART_HEADER.pack(kind, len(data)))
            output.write(data)
        return output.getvalue()

    def contents(self, decode_record: Callable[[bytes], OrderRecord]) -> Iterator[object]:
        """Yields the state for a digest. Records are decoded, because a page keeps the bytes of its own release."""
        yield replace(self.state, pending=[])
        yield from self.state.pending
        # Their sequence decides which orders are evicted next.
        yield from enumerate(map(decode_record, encoded_records(self.pages)))
        yield from self.unrecorded.items()
        # A snapshot drops empty buckets.
        yield from (ids.tolist() for ids in self.evicted if ids)

    def _parts(self) -> Iterator[tuple[_Part, bytes]]:
        yield _Part.STATE, _pack(replace(self.state, pending=[]))
        for records in _batches(self.state.pending, _PENDING_PER_PART):
            yield _Part.PENDING, _pack(records)
        for pairs in _batches(self._unrecorded_pairs(), _UNRECORDED_PER_PART):
            yield _Part.UNRECORDED, _pack(pairs)
        # The ids are random, so they do not compress.
        for ids in self.evicted:
            yield _Part.EVICTED, ids.tobytes()
        for page in self.pages:
            yield _Part.PAGE, compressed(page)

    def _unrecorded_pairs(self) -> Iterator[tuple[int, str]]:
        return ((index, order_id) for order_id, index in self.unrecorded.items())


def is_paged(snapshot: bytes) -> bool:
    return snapshot[1:2] == _PAGED_MARK


def decode(
    snapshot: bytes, state_format: Format[_State], record_type: type[OrderRecord]
) -> tuple[_State, Iterable[bytes]]:
    """Returns the state, and the compressed pages whose records it lacks. Raises FormatTooNewError."""
    if not is_paged(snapshot):
        return state_format.decode(snapshot), ()
    if snapshot[0] > SNAPSHOT.version:
        raise FormatTooNewError(SNAPSHOT.what, snapshot[0], SNAPSHOT.version)
    parts = _split(memoryview(snapshot)[2:])
    state: _State = _unpack(parts[_Part.STATE][0], state_format.kind)
    pending: list[OrderRecord] = []
    for part in parts[_Part.PENDING]:
        pending += _unpack(part, list[record_type])  # type: ignore[valid-type]
    for part in parts[_Part.UNRECORDED]:
        state.unrecorded.extend(_unpack(part, list[tuple[int, str]]))
    # The pages are copied lazily, so that the caller can first free its old ones.
    pages = map(bytes, parts[_Part.PAGE])
    return replace(state, pending=pending, forgotten=b"".join(parts[_Part.EVICTED])), pages


def _split(data: memoryview) -> dict[_Part, list[memoryview]]:
    parts: dict[_Part, list[memoryview]] = {kind: [] for kind in _Part}
    while data:
        kind, length = _PART_HEADER.unpack_from(data)
        end = _PART_HEADER.size + length
        parts[kind].append(data[_PART_HEADER.size : end])
        data = data[end:]
    return parts


def _pack(value: object) -> bytes:
    return zlib.compress(msgspec.msgpack.encode(value), level=1)


def _unpack(part: memoryview, kind: type[_T]) -> _T:
    return msgspec.msgpack.decode(zlib.decompress(part), type=kind)


def _batches(items: Iterable[_T], size: int) -> Iterator[list[_T]]:
    remaining = iter(items)
    while batch := list(itertools.islice(remaining, size)):
        yield batch
