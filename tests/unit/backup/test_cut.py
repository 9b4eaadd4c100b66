"""The order in which a backup captures the services."""

import asyncio
from collections.abc import Iterator
from typing import Any
from unittest import mock

import pytest

from bookstore.backup.cut import Cut, take_cut
from utils.pb import backup_pb2 as pb
from utils.rpc.errors import FailedPrecondition, Unavailable

QUEUE, EXECUTORS, DATABASE, PAYMENT = "order_queue", "order_executor", "db_node", "payment-service"


class Service:
    """Each capture has the next of `states`, and fails if there is none."""

    def __init__(self, name: str, states: Iterator[str], calls: list[str]) -> None:
        self._name, self._states, self._calls = name, states, calls

    async def CaptureState(self, _: Any, **__: float) -> pb.CaptureStateResponse:
        self._calls.append(self._name)
        if (state := next(self._states, None)) is None:
            raise Unavailable("it is down")
        return pb.CaptureStateResponse(capture_id=state)

    async def ReadCapture(self, request: pb.ReadCaptureRequest, **_: float) -> pb.ReadCaptureResponse:
        state = request.capture_id.encode()
        return pb.ReadCaptureResponse(data=state[request.offset :], size_bytes=len(state))

    async def ResumeWork(self, _: Any, **__: float) -> None:
        self._calls.append("resume")


async def cut_of(states: dict[str, str], calls: list[str]) -> Cut:
    stubs = {name: Service(name, iter(states[name]), calls) for name in states}
    with mock.patch("bookstore.backup.tables.take_snapshot", side_effect=lambda _: calls.append("postgres")):
        return await take_cut(stubs, mock.Mock())


async def test_the_participants_are_captured_again_if_an_order_was_decided_meanwhile() -> None:
    calls: list[str] = []
    cut = await cut_of({DATABASE: "12", QUEUE: "1", EXECUTORS: "abb", PAYMENT: "12"}, calls)
    assert calls == [QUEUE, EXECUTORS, *[DATABASE, PAYMENT, EXECUTORS, "postgres"] * 2, "resume"]
    assert (cut.decisions, cut.captures[DATABASE].capture_id, cut.captures[PAYMENT].capture_id) == (b"b", "2", "2")


async def test_the_participants_are_captured_concurrently_and_only_between_the_decision_logs() -> None:
    calls: list[str] = []
    capture = Service.CaptureState

    async def capture_slowly(service: Service, request: Any, **options: float) -> pb.CaptureStateResponse:
        response = await capture(service, request, **options)
        await asyncio.sleep(0)
        calls.append("done")
        return response

    with mock.patch.object(Service, "CaptureState", capture_slowly):
        await cut_of({DATABASE: "1", QUEUE: "1", EXECUTORS: "aa", PAYMENT: "1"}, calls)
    participants = [DATABASE, PAYMENT, "done", "done"]
    assert calls == [QUEUE, "done", EXECUTORS, "done", *participants, EXECUTORS, "postgres", "done", "resume"]


async def test_the_queue_resumes_if_a_service_cannot_be_captured() -> None:
    calls: list[str] = []
    with pytest.raises(Unavailable, match="payment-service: it is down"):
        await cut_of({DATABASE: "1", QUEUE: "1", EXECUTORS: "a", PAYMENT: ""}, calls)
    assert calls[-1] == "resume"


async def test_an_interrupted_pause_is_worth_another_attempt() -> None:
    interrupted = mock.patch.object(Service, "ResumeWork", side_effect=FailedPrecondition("the leader has changed"))
    with interrupted, pytest.raises(Unavailable, match="the leader has changed"):
        await cut_of({QUEUE: "1", EXECUTORS: "aa"}, [])
