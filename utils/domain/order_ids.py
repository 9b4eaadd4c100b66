"""A compact set of order ids. For example, the queue uses one to remember which orders it has evicted."""

import re
from array import array
from bisect import bisect_left
from collections.abc import Iterable

# Only the first 16 hexadecimal digits (eight bytes) of an id are kept. Ids are keyed hashes or random, so two orders
# collide with a probability of 2**-64.
_DIGITS = 16
# The ids are spread over many small sorted arrays to keep insertions cheap: on average, an insertion shifts half of its
# array.
_BUCKET_DIGITS = 3

# msgpack begins a string of 32 bytes with these two bytes.
_ENCODED_ID = re.compile(rb"\xd9\x20([0-9a-f]{32})")


def order_ids_in(commands: Iterable[bytes]) -> list[str]:
    """Returns the ids that encoded commands name in any field, so that no table of the commands is needed."""
    return [order_id.decode() for order_id in dict.fromkeys(_ENCODED_ID.findall(b"".join(commands)))]


class OrderIds:
    def __init__(self, dump: bytes = b"") -> None:
        """Restores a set from the output of `dump()`. Raises ValueError if the bytes are truncated."""
        self._buckets: dict[int, array[int]] = {}
        # The keys of the buckets that a capture may still read. Such a bucket is copied before it changes.
        self._shared: set[int] = set()
        ids = array("Q")
        ids.frombytes(dump)
        start = 0
        while start < len(ids):
            key = _first_digits(ids[start])
            end = bisect_left(ids, key + 1, lo=start, key=_first_digits)
            self._buckets[key] = ids[start:end]
            start = end
        self._count = len(ids)

    def add(self, order_id: str) -> None:
        number = int(order_id[:_DIGITS], 16)
        bucket = self._bucket(number)
        at = bisect_left(bucket, number)
        if at == len(bucket) or bucket[at] != number:
            bucket.insert(at, number)
            self._count += 1

    def discard(self, order_id: str) -> None:
        number = int(order_id[:_DIGITS], 16)
        if order_id in self:
            bucket = self._bucket(number)
            del bucket[bisect_left(bucket, number)]
            self._count -= 1

    def dump(self) -> bytes:
        """Serializes the set. Equal sets give equal bytes on machines with the same byte order."""
        return b"".join(self._buckets[first_digits].tobytes() for first_digits in sorted(self._buckets))

    def capture(self) -> "list[array[int]]":
        """Returns the pieces of `dump()` without copying them. Later changes do not affect them."""
        self._shared = set(self._buckets)
        return [self._buckets[key] for key in sorted(self._buckets)]

    def __contains__(self, order_id: str) -> bool:
        number = int(order_id[:_DIGITS], 16)
        bucket = self._buckets.get(_first_digits(number), ())
        at = bisect_left(bucket, number)
        return at < len(bucket) and bucket[at] == number

    def __len__(self) -> int:
        return self._count

    def _bucket(self, number: int) -> "array[int]":
        key = _first_digits(number)
        if key in self._shared:
            self._shared.remove(key)
            self._buckets[key] = self._buckets[key][:]
        return self._buckets.setdefault(key, array("Q"))


def _first_digits(number: int) -> int:
    return number >> 4 * (_DIGITS - _BUCKET_DIGITS)
