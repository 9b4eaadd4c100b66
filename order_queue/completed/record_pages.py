"""Keeps many order records in little memory, in compressed pages behind a write-back cache.

Neighbouring orders share their field names and event histories, so a page compresses to about 40 %. A single record
would barely shrink, at four times the cost. A snapshot reuses the compressed pages, so it has almost nothing to encode.
"""

import zlib
from collections.abc import Iterator
from typing import Final

import msgspec

from utils.domain.order_record import OrderRecord

# A page takes new records until it has this size, which is about 20 orders.
PAGE_BYTES: Final = 32 * 1024
# Most reads and changes concern the latest thousand orders, which therefore stay uncompressed.
CACHED_PAGES_MAX: Final = 64

# Encoded records by order id.
OpenPage = dict[str, bytes]
# A page is either open or compressed.
Page = OpenPage | bytes

_encode: Final = msgspec.msgpack.Encoder().encode
_decode_page: Final = msgspec.msgpack.Decoder(OpenPage).decode


class RecordHead(msgspec.Struct, frozen=True, gc=False):
    """The number of a record's page, and those of its fields that are needed without opening the page."""

    page: int
    position: int
    ended_index: int
    changed_index: int


class RecordPages:
    """Order records by id, in the order of their insertion. Not thread-safe, because even a read changes the cache."""

    def __init__(self, record_type: type[OrderRecord]) -> None:
        self.decode_record = msgspec.msgpack.Decoder(record_type).decode
        self.heads: dict[str, RecordHead] = {}
        self.compressed_bytes = 0
        # All pages by number, oldest first. A changed page is open until it leaves the cache.
        self._pages: dict[int, Page] = {}
        # The least recently used page comes first.
        self._cache: dict[int, OpenPage] = {}
        self._last_page = 0
        self._last_page_bytes = 0

    def get(self, order_id: str) -> OrderRecord:
        """Raises KeyError."""
        page = self._read(self.heads[order_id].page)
        return self.decode_record(page[order_id])

    def put(self, record: OrderRecord) -> None:
        """Adds a record at the end, or replaces the order's earlier record in its place."""
        encoded = _encode(record)
        head = self.heads.get(record.order_id)
        number = self._allocate(len(encoded)) if head is None else head.page
        self._edit(number)[record.order_id] = encoded
        self._set_head(record, number)

    def remove(self, order_id: str) -> RecordHead:
        """Raises KeyError."""
        head = self.heads.pop(order_id)
        page = self._edit(head.page)
        del page[order_id]
        if not page:
            del self._pages[head.page]
            del self._cache[head.page]
        return head

    def capture(self) -> list[Page]:
        """Returns a copy of the pages, which later changes do not affect."""
        return [page if isinstance(page, bytes) else page.copy() for page in self._pages.values()]

    def append_page(self, data: bytes) -> list[OrderRecord]:
        """Adds a compressed page from a snapshot, and returns its records."""
        self._last_page += 1
        self._last_page_bytes = PAGE_BYTES
        self._pages[self._last_page] = data
        self.compressed_bytes += len(data)
        records = [self.decode_record(encoded) for encoded in opened(data).values()]
        for record in records:
            self._set_head(record, self._last_page)
        return records

    def _set_head(self, record: OrderRecord, page: int) -> None:
        self.heads[record.order_id] = RecordHead(page, record.position, record.ended_index, record.changed_index)

    def _allocate(self, size_bytes: int) -> int:
        """Returns the number of the page for a new record."""
        if self._last_page_bytes >= PAGE_BYTES or self._last_page not in self._pages:
            self._last_page += 1
            self._last_page_bytes = 0
            self._pages[self._last_page] = {}
        self._last_page_bytes += size_bytes
        return self._last_page

    def _read(self, number: int) -> OpenPage:
        page = self._cache.pop(number, None) or opened(self._pages[number])
        self._cache[number] = page
        if len(self._cache) > CACHED_PAGES_MAX:
            self._close(next(iter(self._cache)))
        return page

    def _edit(self, number: int) -> OpenPage:
        page = self._read(number)
        stored = self._pages[number]
        if isinstance(stored, bytes):
            self.compressed_bytes -= len(stored)
            self._pages[number] = page
        return page

    def _close(self, number: int) -> None:
        page = self._cache.pop(number)
        if self._pages[number] is page:
            data = compressed(page)
            self._pages[number] = data
            self.compressed_bytes += len(data)


def opened(page: Page) -> OpenPage:
    return _decode_page(zlib.decompress(page)) if isinstance(page, bytes) else page


def compressed(page: Page) -> bytes:
    return page if isinstance(page, bytes) else zlib.compress(_encode(page), level=1)


def encoded_records(pages: list[Page]) -> Iterator[bytes]:
    for page in pages:
        yield from opened(page).values()
