"""Compressed pages behave like a dictionary of records."""

import random

import pytest

from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.completed import record_pages
from order_queue.completed.record_pages import RecordPages, compressed, encoded_records
from tests.support.order_queue.words import order_id
from utils.domain.order_result import OrderState


def test_pages_and_their_earlier_captures_match_a_dictionary(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(record_pages, "PAGE_BYTES", 250)
    monkeypatch.setattr(record_pages, "CACHED_PAGES_MAX", 2)
    chance = random.Random(1)
    pages = RecordPages(ShopRecord)
    expected: dict[str, ShopRecord] = {}
    for step in range(1_000):
        captured = pages.capture()
        before = list(expected.values())
        assert pages.compressed_bytes == sum(len(page) for page in captured if isinstance(page, bytes))
        assert sum(isinstance(page, dict) for page in captured) <= 2
        assert len(captured) <= len(expected)
        if step % 100 == 0:
            pages = RecordPages(ShopRecord)
            for page in captured:
                pages.append_page(compressed(page))

        chosen = order_id(chance.randrange(30))
        action = chance.choice(("put", "get", "remove")) if chosen in expected else "put"
        if action == "put":
            expected[chosen] = ShopRecord(chosen, OrderState.APPROVED, step, b"")
            pages.put(expected[chosen])
        elif action == "get":
            assert pages.get(chosen) == expected[chosen]
        else:
            assert pages.remove(chosen).position == expected.pop(chosen).position

        assert list(pages.heads) == list(expected)
        assert list(map(pages.decode_record, encoded_records(captured))) == before
