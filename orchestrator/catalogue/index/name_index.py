"""A compact multimap from names to row numbers. Each pair takes 12 bytes."""

import hashlib
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from typing import Final

# Each shard is a sorted array. With this many shards, an insertion into an index of a million pairs moves only a few
# kilobytes.
_SHARDS: Final = 1_024


class NameIndex:
    """Stores a 64-bit hash instead of each name. Not thread-safe.

    A dict would take ten times the memory, and would hold the GIL whenever it grows. With a million names, the
    probability of a hash collision in a lookup is below 1e-13.
    """

    def __init__(self) -> None:
        self._shards = [(array("Q"), array("I")) for _ in range(_SHARDS)]

    def add(self, name: str, row: int) -> None:
        digest, digests, rows = self._locate(name)
        position = bisect_right(digests, digest)
        digests.insert(position, digest)
        rows.insert(position, row)

    def remove(self, name: str, row: int) -> None:
        """The pair must be in the index."""
        digest, digests, rows = self._locate(name)
        position = rows.index(row, bisect_left(digests, digest), bisect_right(digests, digest))
        del digests[position], rows[position]

    def rows(self, name: str, limit: int) -> Sequence[int]:
        """Returns the first `limit` rows that were added with this name."""
        digest, digests, rows = self._locate(name)
        start = bisect_left(digests, digest)
        return rows[start : min(start + limit, bisect_right(digests, digest))]

    def _locate(self, name: str) -> "tuple[int, array[int], array[int]]":
        digest = int.from_bytes(hashlib.blake2b(name.encode(errors="surrogatepass"), digest_size=8).digest())
        return digest, *self._shards[digest % _SHARDS]
