"""What a scenario works with: the simulated hosts, the customers, and the owner's real commands."""

import argparse
import asyncio
import contextlib
import io
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any, Final

from bookstore.cli import cluster as cluster_command
from bookstore.launcher.health import PROBE_TIMEOUT_S
from bookstore.operation.advice import advise
from bookstore.shop.checks.dates import future_dates
from tests.faults.system.customers import STOCK, Customers
from tests.faults.system.world.patches import OUTPUT
from tests.faults.system.world.postgres import POSTGRES
from tests.faults.system.world.system import DATABASE, QUEUE, System
from utils.cluster.node_status import ask_each, is_serving
from utils.cluster.upgrades import CHECK_TIMEOUT_S, active_level
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import stock_key
from utils.pb.upgrade_pb2_grpc import UpgradeServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError

_POLL_S: Final = 0.05
_START_S_MAX: Final = 30.0


class CommandFailed(AssertionError):
    """A command has exited with this message."""


class SimulatedShop(System):
    """A simulated system with its clients."""

    customers: Customers
    database: DatabaseClient
    # A scenario sets this after `upgrade finish`.
    has_finished_upgrade = False

    async def open(self) -> None:
        """Starts every process, stocks the books, and sells the first one."""
        self.events.add("simulator", "OPENS THE SHOP", setup=self.setup)
        self.orchestrator.start()
        for node in self.nodes:
            self.loop.schedule(self.rng.randint(0, 300_000), node.start)
        assert self.orchestrator.process is not None
        self.customers = self.orchestrator.process.context.run(Customers, self)
        self.database = DatabaseClient(self.configured_addresses(DATABASE))
        stock = {stock_key(title): copies for title, copies in STOCK.items()}
        async with self.within(_START_S_MAX, "the new shop sells"):
            await self.database.write_all(stock, timeout_s=_START_S_MAX)
            await self.customers.buy()

    @contextlib.asynccontextmanager
    async def within(self, limit_s: float, what: str) -> AsyncIterator[None]:
        """Fails the run if the block takes longer than `limit_s`."""
        try:
            async with asyncio.timeout(limit_s):
                yield
        except TimeoutError:
            raise AssertionError(f"not within {limit_s:.0f} s: {what}\nstatus: {await self.status()}") from None

    async def until(self, condition: Callable[[], object], what: str, limit_s: float = 10.0) -> None:
        async with self.within(limit_s, what):
            while not condition():  # noqa: ASYNC110 the time is virtual
                await asyncio.sleep(_POLL_S)

    @contextlib.asynccontextmanager
    async def stub(self, stub_type: Callable[[Any], Any], cluster: str) -> AsyncIterator[Any]:
        """Yields a generated stub that calls the cluster's leader."""
        async with contextlib.aclosing(ClusterChannel(self.addresses(cluster))) as channel:
            yield stub_type(channel)

    async def format_level(self) -> int:
        async with self.stub(UpgradeServiceStub, QUEUE) as queue:
            return await active_level(queue, timeout_s=CHECK_TIMEOUT_S)

    async def status(self) -> str:
        """Returns the unhealthy processes and the warnings that `bookstore status` would show, one on each line."""
        addresses = {cluster: self.addresses(cluster) for cluster in self.clusters}
        unhealthy, warnings = await asyncio.gather(self.unhealthy(), advise(addresses, about_queue=future_dates))
        lines = [f"{name} is not healthy." for name in unhealthy] + [warning.text for warning in warnings]
        self.events.add("owner", "RUNS status", output=lines)
        return "\n".join(lines)

    async def unhealthy(self) -> list[str]:
        """Returns the processes that fail the launcher's health check."""
        nodes = self.nodes
        results = await ask_each([node.address for node in nodes], partial(is_serving, timeout_s=PROBE_TIMEOUT_S))
        names = [node.name for node, result in zip(nodes, results, strict=True) if result is not True]
        link = (self.terminal.name, POSTGRES)
        if self.network.is_unanswered(*link) or self.network.is_reset(*link):
            names.append(POSTGRES)
        return names

    async def cluster(self, *words: str) -> str:
        """Runs `bookstore cluster WORDS`, and returns its output. Raises CommandFailed."""
        parser = argparse.ArgumentParser()
        cluster_command.add_parser(parser.add_subparsers())
        arguments = parser.parse_args(["cluster", *words])
        self.events.add("owner", f"RUNS cluster {' '.join(words)}")
        output = io.StringIO()
        token = OUTPUT.set(output)
        try:
            await cluster_command.act(self.addresses(arguments.cluster), arguments, queue=self.addresses(QUEUE))
        except (SystemExit, ServiceError) as error:
            output.write(str(error))
            raise CommandFailed(f"`cluster {' '.join(words)}` failed: {error}") from None
        finally:
            OUTPUT.reset(token)
            self.events.add("owner", "READS", command=" ".join(words), output=output.getvalue().splitlines())
        return output.getvalue()
