"""Each page that is opened gets the orders in doubt, without titles, until none of them is left."""

import asyncio
from unittest import mock

import pytest

from lab import earlier_state
from lab.board import Board
from lab.scenarios.events import happened
from tests.support.two_phase_commit.builders import attempt, order_id
from utils.pb.in_doubt_pb2 import AttemptInDoubt
from utils.rpc.errors import Unavailable
from utils.runtime.tasks import background
from utils.two_phase_commit.convert import attempt_to_proto


def held(order: int) -> AttemptInDoubt:
    return AttemptInDoubt(attempt=attempt_to_proto(attempt(order=order)), position=3, holds='{"Emma": 2, "Dune": 1}')


async def test_the_orders_of_a_late_participant_are_followed_until_they_end(monkeypatch: pytest.MonkeyPatch) -> None:
    # The recording has the messages of order 2, which arrives later.
    responses = [Unavailable("it is paused"), [held(1)], [held(1), held(2)], [held(2)]]
    monkeypatch.setattr(earlier_state, "list_in_doubt", mock.AsyncMock(side_effect=responses))
    monkeypatch.setattr(earlier_state, "POLL_INTERVAL_S", 0)
    board = Board()
    await earlier_state.load_in_doubt(board.timeline, "database", ["127.0.0.1:1"])
    first = {"order_id": order_id(1), "order_number": "000-037", "epoch": 1, "attempt": 1, "books": 3}
    assert [event["fields"]["orders"] for event in board.timeline.events] == [[first], []]


async def test_a_second_page_gets_them_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(earlier_state, "list_in_doubt", mock.AsyncMock(return_value=[held(1)]))
    board, is_loaded = Board(), happened("in doubt loaded")
    async with asyncio.timeout(20), background(earlier_state.load_for_each_page(board, {}, {"database": []})):
        first = await board.timeline.first(is_loaded, after=0)
        with board.pages:
            second = await board.timeline.first(is_loaded, after=first["number"])
    assert second["fields"] == first["fields"]
