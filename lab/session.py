"""Watches the bookstore while a lab page is open, and ends faults and order streams when the last page closes."""

import asyncio
import contextlib
import socket
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

import httpx2
import uvicorn

from lab.app import Views, lab_app
from lab.board import Audience, Board
from lab.clusters import watch_if_etcd, watch_queue
from lab.customers import Customers
from lab.earlier_state import load_for_each_page
from lab.experiments import Experiments
from lab.faults.injector import Faults
from lab.promises import Promises
from utils.clocks import history
from utils.cluster.topology import ORCHESTRATOR, PAYMENT, cluster_of
from utils.db_client.client import DatabaseClient
from utils.runtime.retries import keep_running
from utils.runtime.tasks import Tasks, background

_CLUSTERS: Final = ("order_queue", "order_executor", "db_node")
# Once no lab page has been open for this long, the lab ends all faults, stops placing orders and stops recording. The
# delay allows for a page reload.
RELOAD_GRACE_S: Final = 3.0

Watch = Callable[[], Coroutine[Any, Any, None]]


async def run(
    board: Board, faults: Faults, listening: socket.socket, token: str, *, watches: Sequence[Watch] = ()
) -> None:
    """Serves the page until SIGTERM. `watches` are extra tasks that run only while a page is open."""
    addresses = {name: process.address for name, process in faults.processes.items()}
    clusters = {
        cluster: {name: address for name, address in addresses.items() if cluster_of(name) == cluster}
        for cluster in _CLUSTERS
    }
    board.put("clusters", {cluster: list(nodes) for cluster, nodes in clusters.items()})
    database = DatabaseClient(list(clusters["db_node"].values()))
    shop_url = f"http://{addresses[ORCHESTRATOR]}"
    customers = Customers(shop_url, database, lambda: board.put("customers", customers.summary()), board.timeline)
    board.put("customers", customers.summary())
    promises = Promises(board, customers, database, addresses[PAYMENT])
    nodes = {name: address for members in clusters.values() for name, address in members.items()}
    participants = {history.DATABASE: list(clusters["db_node"].values()), history.PAYMENT: [addresses[PAYMENT]]}
    watches = [
        board.timeline.run,
        *_etcd_watches(board, clusters),
        lambda: watch_queue(board, clusters["order_queue"].values()),
        lambda: load_for_each_page(board, nodes, participants),
        promises.run,
        *watches,
    ]
    async with httpx2.AsyncClient(base_url=shop_url, trust_env=False) as shop:
        experiments = Experiments(board, faults, customers, clusters, promises)

        def leave() -> None:
            experiments.stop()
            faults.heal()
            customers.stop_stream()

        app = lab_app(token, Views(board, faults, customers, experiments, shop))
        server = uvicorn.Server(
            uvicorn.Config(app, log_config=None, access_log=False, lifespan="off", timeout_graceful_shutdown=1)
        )
        # A cancellation must not reach the server, which would then leave its connections open.
        tasks = Tasks()
        serving = tasks.start(server.serve(sockets=[listening]))

        async def stop_serving() -> None:
            server.should_exit = True
            await asyncio.shield(serving)

        # A slow step is cancelled again (utils.runtime.tasks), and the remaining steps must still run.
        async with contextlib.AsyncExitStack() as stack:
            for close in (database.close, stop_serving, customers.close, experiments.close):
                stack.push_async_callback(close)
            async with background(_watch_while_open(board.pages, watches, leave)):
                await tasks.wait()


def _etcd_watches(board: Board, clusters: Mapping[str, Mapping[str, str]]) -> Iterator[Watch]:
    for nodes in clusters.values():
        for name, address in nodes.items():
            yield partial(watch_if_etcd, board.timeline, name, address)


async def _watch_while_open(pages: Audience, watches: Sequence[Watch], leave: Callable[[], None]) -> None:
    """Runs the `watches` tasks while a page is open. Ends them and calls `leave` RELOAD_GRACE_S after the last one."""
    while True:
        await pages.some.wait()
        watching = Tasks()
        for watch in watches:
            watching.start(keep_running(watch))
        try:
            with contextlib.suppress(TimeoutError):
                while True:
                    await pages.none.wait()
                    async with asyncio.timeout(RELOAD_GRACE_S):
                        await pages.some.wait()
            leave()
        finally:
            await watching.close()
