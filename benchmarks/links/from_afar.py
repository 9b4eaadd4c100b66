"""Transfers between a shop and a distant client. Their time includes the client's connecting."""

import asyncio
import contextlib
import tempfile
from pathlib import Path
from typing import Final

from benchmarks.links import database
from benchmarks.links.link import Link
from benchmarks.links.transfer import Transfer
from bookstore.backup import create
from bookstore.launcher import postgres
from bookstore.launcher.system import POSTGRES
from bookstore.shop.connection import Shop
from bookstore.testing.running import RunningSystem
from orchestrator.catalogue.catalogue_follower import CatalogueFollower
from orchestrator.clients.database import BlockingDatabase
from tests.support.shop import WITHOUT_MODEL
from utils.cluster.topology import NODE_PREFIXES, PAYMENT
from utils.identity.permissions import DB_NODE, ORDER_QUEUE
from utils.rpc.blocking import BlockingRuntime

_BOOKS: Final = 1_000
_POLL_S: Final = 0.01


async def reader(mbit_per_s: float) -> Transfer:
    """The reader is the orchestrator's."""
    books, payload_bytes = database.book_list(_BOOKS)
    async with contextlib.AsyncExitStack() as stack:
        link = Link(stack, mbit_per_s)
        cluster = await stack.enter_async_context(database.running_cluster())
        with Shop(database_nodes=cluster.addresses) as shop:
            await asyncio.to_thread(database.import_books, shop, books)
        term = await database.term_of(cluster.addresses)

        async def load() -> None:
            follower.start()
            while follower.loaded is None:  # noqa: ASYNC110 - another thread changes it
                await asyncio.sleep(_POLL_S)

        async with link.from_afar(cluster.addresses):
            with contextlib.closing(BlockingRuntime()) as runtime:
                follower = CatalogueFollower(BlockingDatabase(runtime, cluster.addresses), samples=())
                seconds = await link.seconds_for(load(), payload_bytes)
                sent_bytes = link.sent_bytes
                await asyncio.to_thread(follower.close)
        elections = await database.term_of(cluster.addresses) - term
        return Transfer("a reader loads 1,000 books", payload_bytes, sent_bytes, seconds, elections)


async def book_import(mbit_per_s: float) -> Transfer:
    books, payload_bytes = database.book_list(_BOOKS)
    async with contextlib.AsyncExitStack() as stack:
        link = Link(stack, mbit_per_s)
        cluster = await stack.enter_async_context(database.running_cluster())
        term = await database.term_of(cluster.addresses)
        # In the worst case, a client tries the leader last.
        leader = await cluster.leader()
        leader_last = sorted(cluster.addresses, key=lambda node: node == leader)
        async with link.from_afar(cluster.addresses):
            with Shop(database_nodes=leader_last) as shop:
                seconds = await link.seconds_for(asyncio.to_thread(database.import_books, shop, books), payload_bytes)
        elections = await database.term_of(cluster.addresses) - term
        return Transfer("an import of 1,000 books from afar", payload_bytes, link.sent_bytes, seconds, elections)


async def backup(mbit_per_s: float) -> Transfer:
    """PostgreSQL is behind the link too."""
    async with contextlib.AsyncExitStack() as stack:
        link = Link(stack, mbit_per_s)
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bookstore-bench-")))
        system = stack.enter_context(RunningSystem(directory / "shop", WITHOUT_MODEL, is_empty=True))
        addresses = {name: [system.address(node) for node in system.state.nodes(name)] for name in NODE_PREFIXES}
        addresses[PAYMENT] = [system.address(PAYMENT)]
        await database.fill(addresses[DB_NODE], database.TEXT_BYTES_FOR_SNAPSHOT)
        relayed = await link.address_of(system.state.process(POSTGRES).port)
        database_url = postgres.database_url(system.data_directory, int(relayed.rpartition(":")[2]))
        source = create.Source(system.data_directory, addresses, database_url, sample_books="off")

        async def terms() -> int:
            return sum([await database.term_of(addresses[name]) for name in NODE_PREFIXES])

        terms_before = await terms()
        async with link.from_afar(address for nodes in addresses.values() for address in nodes):
            with Shop(queue_nodes=addresses[ORDER_QUEUE]) as shop:
                writing = asyncio.to_thread(create.back_up, source, directory / "shop.backup", shop=shop)
                seconds = await link.seconds_for(writing, database.STATE_BYTES)
        elections = await terms() - terms_before
        return Transfer("a backup of 8 MiB from afar", database.STATE_BYTES, link.sent_bytes, seconds, elections)


TRANSFERS = (reader, book_import, backup)
