import asyncio

from utils.rpc.blocking import BlockingRuntime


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
