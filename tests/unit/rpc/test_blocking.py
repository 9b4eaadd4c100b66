import asyncio
import threading
from contextlib import closing
from contextvars import ContextVar, copy_context

from tests.support.waiting import TIMEOUT_S
from utils.rpc.blocking import BlockingRuntime, PreparedCall


class Client:
    def __init__(self, name: str, closed: list[str]) -> None:
        self._name, self._closed = name, closed
        self._loop = asyncio.get_running_loop()

    async def close(self) -> None:
        assert asyncio.get_running_loop() is self._loop
        self._closed.append(self._name)


def test_a_runtime_creates_clients_on_its_loop_and_closes_the_newest_first() -> None:
    runtime, closed = BlockingRuntime(), []
    assert isinstance(runtime.open(Client, "first", closed), Client)
    runtime.open(Client, "second", closed=closed)
    assert not closed
    runtime.close()
    assert closed == ["second", "first"]


def test_each_prepared_call_has_its_own_context_and_outcome() -> None:
    divisor: ContextVar[int] = ContextVar("divisor")

    async def divide() -> float:
        return 6 / divisor.get()

    def prepare(value: int) -> PreparedCall[float]:
        divisor.set(value)
        return PreparedCall(divide())

    calls = [copy_context().run(prepare, value) for value in (2, 0, 3)]
    with closing(BlockingRuntime()) as runtime:
        runtime.submit_all(calls)
        assert (calls[0].result(TIMEOUT_S), calls[2].result(TIMEOUT_S)) == (3, 2)
        assert isinstance(calls[1].exception(TIMEOUT_S), ZeroDivisionError)


def test_cancelling_a_prepared_call_cancels_its_coroutine_or_keeps_it_from_starting() -> None:
    begun = {"early": threading.Event(), "late": threading.Event()}
    ended = threading.Event()

    async def hang(name: str) -> None:
        begun[name].set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    early, late = PreparedCall(hang("early")), PreparedCall(hang("late"))
    with closing(BlockingRuntime()) as runtime:
        early.cancel()
        runtime.submit_all([early, late])
        assert begun["late"].wait(TIMEOUT_S)
        late.cancel()
        assert ended.wait(TIMEOUT_S)
    assert not begun["early"].is_set()
