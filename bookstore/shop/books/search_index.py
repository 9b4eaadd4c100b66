"""Waits for semantic search, which indexes new books in the background."""

import time
from collections.abc import Callable
from typing import Final

from bookstore.connection import TIMEOUT_S
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from utils.cluster.witnesses import ABSTAINS
from utils.observe.counters import BOOKS_WITHOUT_VECTOR
from utils.pb.introspection_pb2 import GetCountersRequest
from utils.pb.suggestions_pb2 import CatchUpRequest

_POLL_INTERVAL_S: Final = 1.0
# The suggestions service of release 2.0 cannot be asked to catch up, but it detects new books within this time.
_DETECTION_DELAY_S: Final = 5.0


def wait_until_indexed(shop: Shop, on_progress: Callable[[int, int], None] = lambda _done, _total: None) -> None:
    """Blocks until semantic search has indexed every book, and reports (done, total) while it waits.

    Raises UnavailableError if the service cannot read the catalogue or reach PostgreSQL.
    """
    has_caught_up = False
    total = 0
    while (left := _books_without_vector(shop)) or not has_caught_up:
        if left:
            total = max(total, left)
            on_progress(total - left, total)
            time.sleep(_POLL_INTERVAL_S)
        else:
            # The backlog is also empty if the service has not seen the new books yet.
            has_caught_up = _catch_up(shop)


def _books_without_vector(shop: Shop) -> int:
    counters = shop.run(shop.suggestions.GetCounters, GetCountersRequest(), timeout=TIMEOUT_S).counters
    return int(counters.get(BOOKS_WITHOUT_VECTOR, 0))


def _catch_up(shop: Shop) -> bool:
    try:
        return shop.run(shop.search_index.CatchUp, CatchUpRequest(), timeout=TIMEOUT_S).has_caught_up
    except ShopError as error:
        if not isinstance(error.__cause__, ABSTAINS):
            raise
    time.sleep(_DETECTION_DELAY_S)
    return True
