"""Serves the lab's page with data that the test provides, and records the page's requests."""

import asyncio
import socket
from collections.abc import Iterable, Iterator
from typing import Any, cast

import httpx2
import pytest
import uvicorn

from lab.app import Views, lab_app
from lab.board import Board
from lab.faults.fault import Fault
from utils.cluster.topology import ProcessState
from utils.observe.recording import Event
from utils.rpc.blocking import BlockingRuntime

TOKEN = "secret"
CLUSTERS = {
    "order_queue": ["order_queue_1", "order_queue_2", "order_queue_3"],
    "order_executor": ["order_executor_1", "order_executor_2", "order_executor_3"],
    "db_node": ["db-node1", "db-node2", "db-node3"],
}


class FakeLab:
    """`requests` lists the actions that the page requested, in order."""

    def __init__(self, trace: dict[str, Any]) -> None:
        self.requests: list[Fault | str] = []
        self.board = Board()
        self.actions = ("majority",)
        self.processes = {"order_queue_1": ProcessState("order_queue_1", 15071, 4711, healthy=True, restarts=0)}
        self._runtime = BlockingRuntime()
        self._listening = socket.create_server(("127.0.0.1", 0))
        self.port = self._listening.getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}/{TOKEN}/"
        shop = httpx2.AsyncClient(
            base_url="http://shop", transport=httpx2.MockTransport(lambda _: httpx2.Response(200, json=trace))
        )
        # This object stands in for Faults, Customers and Experiments.
        itself = cast("Any", self)
        app = lab_app(TOKEN, Views(self.board, itself, itself, itself, shop))
        self._server = uvicorn.Server(uvicorn.Config(app, log_config=None, lifespan="off", timeout_graceful_shutdown=1))
        self._serving = self._runtime.submit(self._server.serve(sockets=[self._listening]))

    def close(self) -> None:
        self._server.should_exit = True
        self._serving.result()
        self._runtime.run(_end_others())
        self._runtime.close()

    def put(self, parts: dict[str, Any]) -> None:
        """Adds `parts` to the board, which is the state that the lab's page displays."""

        async def put() -> None:
            for name, value in parts.items():
                self.board.put(name, value)

        self._runtime.run(put())

    def record(self, events: Iterable[Event]) -> None:
        """Adds `events` to the lab's timeline, as if the processes had recorded them."""

        async def record() -> None:
            for event in events:
                self.board.timeline.add(event)

        self._runtime.run(record())

    def begin(self, fault: Fault) -> None:
        self.requests.append(fault)

    def heal(self) -> None:
        self.requests.append("heal")

    async def order(self) -> None:
        self.requests.append("order")

    async def contest(self) -> None:
        self.requests.append("contest")

    def stream(self) -> None:
        self.requests.append("stream")

    def start(self, name: str) -> None:
        self.requests.append(name)

    def stop(self) -> None:
        """Stands in for `Experiments.stop`."""

    def stop_stream(self) -> None:
        self.requests.append("stop")


async def _end_others() -> None:
    """Cancels the tasks that libraries have left running."""
    others = asyncio.all_tasks() - {asyncio.current_task()}
    for task in others:
        task.cancel()
    await asyncio.gather(*others, return_exceptions=True)


@pytest.fixture
def trace() -> dict[str, Any]:
    return {}


@pytest.fixture
def lab(trace: dict[str, Any]) -> Iterator[FakeLab]:
    lab = FakeLab(trace)
    yield lab
    lab.close()
