"""Transfers between the nodes of a cluster. All their messages share one slow link."""

import asyncio
import contextlib

from benchmarks.links import database
from benchmarks.links.link import Link
from benchmarks.links.transfer import Transfer
from bookstore.shop.books import imports
from bookstore.shop.connection import Shop


async def snapshot(mbit_per_s: float) -> Transfer:
    return await _follower_returns("a snapshot of 8 MiB", mbit_per_s, is_compacted=True)


async def entries(mbit_per_s: float) -> Transfer:
    return await _follower_returns("catching up by 8 MiB of entries", mbit_per_s, is_compacted=False)


async def batch(mbit_per_s: float) -> Transfer:
    """The transfer ends when both followers have applied the batch."""
    books, size_bytes = database.book_list(250)
    async with contextlib.AsyncExitStack() as stack:
        link = Link(stack, mbit_per_s)
        cluster = await stack.enter_async_context(database.running_cluster(link))
        shop = stack.enter_context(Shop(database_nodes=cluster.addresses))
        preview = await asyncio.to_thread(imports.preview_import, shop, books)

        async def replicate() -> None:
            await asyncio.to_thread(imports.apply_import, shop, preview)
            index = (await database.status_of(await cluster.leader())).commit_index
            await asyncio.gather(*(database.until_applied(node, index) for node in cluster.addresses))

        term = await database.term_of(cluster.addresses)
        payload_bytes = (len(cluster.addresses) - 1) * size_bytes
        link.throttle()
        seconds = await link.seconds_for(replicate(), payload_bytes)
        elections = await database.term_of(cluster.addresses) - term
        return Transfer("an import's batch of 750 KB", payload_bytes, link.sent_bytes, seconds, elections)


async def _follower_returns(name: str, mbit_per_s: float, *, is_compacted: bool) -> Transfer:
    async with contextlib.AsyncExitStack() as stack:
        link = Link(stack, mbit_per_s)
        cluster = await stack.enter_async_context(database.running_cluster(link))
        leader = await cluster.leader()
        follower = next(node for node in cluster.addresses if node != leader)
        others = [node for node in cluster.addresses if node != follower]
        await cluster.stop(follower)
        await database.fill(others, database.TEXT_BYTES_FOR_SNAPSHOT if is_compacted else database.STATE_BYTES)
        if is_compacted:
            await asyncio.gather(*map(database.take_snapshot, others))
        before = await database.status_of(await cluster.leader())

        link.throttle()
        await cluster.start(follower)
        seconds = await link.seconds_for(database.until_applied(follower, before.commit_index), database.STATE_BYTES)
        elections = await database.term_of(cluster.addresses) - before.term
        return Transfer(name, database.STATE_BYTES, link.sent_bytes, seconds, elections)


TRANSFERS = (snapshot, entries, batch)
