"""Cuts a stream's large batches into fragments, so that both ends can tell a slow link from a dead one.

gRPC delivers a message only once all of it has arrived. Until then, the receiver hears nothing and cannot respond, so
a timeout would restart a large transfer for ever. Each fragment shows that bytes are still moving.
"""

from collections.abc import Iterator

from utils.pb.fragment_pb2 import Fragment
from utils.rpc.transport import MESSAGE_BYTES_MAX

# A link of 2 Mbit/s carries a fragment of calls in a quarter of a second.
CALL_FRAGMENT_BYTES = 64 * 1024


def needs_fragments(size_bytes: int, whole_bytes_max: int) -> bool:
    """A batch above gRPC's limit stays whole, so that gRPC refuses it before it is sent."""
    return whole_bytes_max < size_bytes <= MESSAGE_BYTES_MAX


def fragments_of(data: bytes, fragment_bytes: int) -> Iterator[Fragment]:
    for start in range(0, len(data), fragment_bytes):
        end = start + fragment_bytes
        yield Fragment(data=data[start:end], is_last=end >= len(data))


class Reassembly:
    """Joins the fragments that arrive on one stream."""

    def __init__(self) -> None:
        self._data = bytearray()

    def add(self, fragment: Fragment) -> bytes | None:
        """Returns the serialized batch once it is complete. Raises ValueError if it exceeds MESSAGE_BYTES_MAX."""
        self._data += fragment.data
        if len(self._data) > MESSAGE_BYTES_MAX:
            raise ValueError(f"the fragments of a batch have more than {MESSAGE_BYTES_MAX} bytes")
        if not fragment.is_last:
            return None
        data = bytes(self._data)
        self._data.clear()
        return data
