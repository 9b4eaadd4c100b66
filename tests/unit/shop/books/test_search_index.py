"""`books progress` ends as soon as the suggestions service has seen the whole catalogue and has no backlog."""

from types import SimpleNamespace
from unittest import mock

import pytest

from bookstore.shop.books import search_index
from bookstore.shop.connection import Shop
from bookstore.shop.errors import UnavailableError
from utils.observe.counters import BOOKS_WITHOUT_VECTOR
from utils.pb.introspection_pb2 import GetCountersResponse
from utils.pb.suggestions_pb2 import CatchUpResponse
from utils.rpc.errors import Unavailable, Unimplemented

BEHIND, CAUGHT_UP = CatchUpResponse(), CatchUpResponse(has_caught_up=True)


def wait(backlogs, catch_ups):
    """Returns the reported progress and the pauses. The arguments are the service's responses."""
    counters = [GetCountersResponse(counters={BOOKS_WITHOUT_VECTOR: left}) for left in backlogs]
    progress, pauses = [], []
    with Shop() as shop, mock.patch.object(search_index, "time", SimpleNamespace(sleep=pauses.append)):
        shop.suggestions = SimpleNamespace(GetCounters=mock.AsyncMock(side_effect=counters))
        shop.search_index = SimpleNamespace(CatchUp=mock.AsyncMock(side_effect=catch_ups))
        search_index.wait_until_indexed(shop, lambda *report: progress.append(report))
    return progress, pauses


def test_a_complete_index_needs_no_wait():
    assert wait([0, 0], [CAUGHT_UP]) == ([], [])


def test_books_that_the_service_had_not_seen_are_awaited():
    assert wait([0, 0, 5, 2, 0], [BEHIND, CAUGHT_UP]) == ([(0, 5), (3, 5)], [1, 1])


def test_the_previous_release_gets_time_to_see_new_books():
    assert wait([0, 5, 0], [Unimplemented("not served here")]) == ([(0, 5)], [5, 1])


def test_an_outage_is_not_taken_for_a_complete_index():
    with pytest.raises(UnavailableError, match="PostgreSQL"):
        wait([0], [Unavailable("PostgreSQL is unavailable")])
