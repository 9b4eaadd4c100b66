"""Large transfers on slow links: an import, a node that catches up, and a reader of large pages.

Each must take at most twice its ideal time plus 2 s, and send at most 1.5 times its bytes. No leader may change.
"""

import asyncio
import base64
import contextlib
from collections.abc import AsyncIterator, Mapping
from typing import Final

from bookstore.shop.storage import _WRITE_TIMEOUT_S, READ_ALL_TIMEOUT_S
from tests.faults.system import faults
from tests.faults.system.guarantees import until_repaired
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.bandwidth import LinkSpeed
from tests.faults.system.world.system import DATABASE
from utils.db_client.client import DatabaseClient, Operation
from utils.db_client.keys import DETAILS_PREFIX, details_key
from utils.db_client.watch import Watcher
from utils.pb.database_pb2 import GetDatabaseStatusResponse
from utils.rpc.errors import DeadlineExceeded, Unavailable

Books = Mapping[str, str]
BATCH_BYTES: Final = 750_000
_CATALOGUE_BYTES: Final = 3_000_000
_DESCRIPTION_BYTES: Final = 3_000
# The catalogue is loaded in so many entries that a node with a small SNAPSHOT_ENTRIES compacts its log.
_BOOKS_PER_ENTRY: Final = 25
_SLOWDOWN_MAX: Final = 2.0
_EXTRA_S_MAX: Final = 2.0
_OVERHEAD_MAX: Final = 1.5
_POLL_S: Final = 0.1
_STATUS_TIMEOUT_S: Final = 1.0
# These events show that a transfer has met its limits.
IMPORT: Final = "AN IMPORT CROSSES A SLOW LINK"
CATCH_UP: Final = "A NODE CATCHES UP ON A SLOW LINK"
READ: Final = "A READER LOADS THE BOOKS ON A SLOW LINK"


def any_speed(shop: SimulatedShop) -> LinkSpeed:
    return LinkSpeed(
        mbit_per_s=shop.rng.choice((2, 2, 3, 5, 8, 20, 100)),
        delay_s=shop.rng.choice((0.0, 0.01, 0.05, 0.05)),
        buffer_bytes=shop.rng.choice((64, 256, 4_096)) * 1024,
    )


async def import_a_batch(shop: SimulatedShop, speed: LinkSpeed | None = None) -> None:
    speed = speed or any_speed(shop)
    books = new_books(shop, BATCH_BYTES)
    # The client finds the primary. A redirect would cost the batch's bytes once more.
    await store(shop, new_books(shop, _DESCRIPTION_BYTES))
    # The batch travels to the primary, and from there to all replicas concurrently.
    async with _within_limits(shop, IMPORT, speed, books, hops=min(2, len(shop.clusters[DATABASE]))):
        await store(shop, books)
        await until_replicated(shop)


async def catch_up(shop: SimulatedShop, speed: LinkSpeed | None = None) -> None:
    """A replica misses a whole catalogue. It needs a snapshot if the primary has compacted its log."""
    speed = speed or any_speed(shop)
    books = new_books(shop, _CATALOGUE_BYTES)
    node = shop.rng.choice(shop.followers(DATABASE))
    with shop.rng.choice((faults.dead, faults.silent))(node):
        if shop.rng.random() < 0.5:
            node.disk.delete()
        await _load(shop, books)
        await asyncio.sleep(shop.rng.uniform(1, 4))
    async with _within_limits(shop, CATCH_UP, speed, books):
        await until_replicated(shop)


async def read_the_books(shop: SimulatedShop, speed: LinkSpeed | None = None) -> None:
    speed = speed or any_speed(shop)
    books = new_books(shop, _CATALOGUE_BYTES)
    await _load(shop, books)
    await until_replicated(shop)
    for read in (_read_like_a_cache, _read_like_a_backup):
        async with _within_limits(shop, READ, speed, books):
            found = await shop.orchestrator.spawn(read(shop))
        assert found == books, "the reader has other books than were stored"


def new_books(shop: SimulatedShop, size_bytes: int) -> Books:
    keys = [details_key(shop.rng.randbytes(8).hex()) for _ in range(size_bytes // _DESCRIPTION_BYTES)]
    # A snapshot is compressed, which saves only a quarter of such a text.
    return {key: base64.b64encode(shop.rng.randbytes(_DESCRIPTION_BYTES * 3 // 4)).decode() for key in keys}


async def store(shop: SimulatedShop, books: Books) -> None:
    """Writes one transaction, as an import does, and repeats it until it is acknowledged."""
    operations = [Operation(key, put=description) for key, description in books.items()]
    while True:
        try:
            await shop.database.transact(operations, timeout_s=_WRITE_TIMEOUT_S)
        except (Unavailable, DeadlineExceeded) as error:
            shop.events.add("owner", "MUST IMPORT AGAIN", why=error.message)
            await asyncio.sleep(_POLL_S)
        else:
            return


async def check_stored(shop: SimulatedShop, books: Books) -> None:
    found = await _read_like_a_backup(shop)
    assert books.items() <= found.items(), "the database has lost books of an acknowledged import"


@contextlib.asynccontextmanager
async def _within_limits(
    shop: SimulatedShop, what: str, speed: LinkSpeed, books: Books, hops: int = 1
) -> AsyncIterator[None]:
    size_bytes = sum(len(key) + len(description) for key, description in books.items())
    ideal_s = hops * (speed.duration_s(size_bytes) + 2 * speed.delay_s)
    bytes_before = {name: shop.network.bytes_written_to(name) for name in shop.hosts}
    terms_before = _terms(shop)
    began_s = shop.now_s
    with faults.slow_network(shop, speed):
        async with shop.within(_SLOWDOWN_MAX * ideal_s + _EXTRA_S_MAX, f"{what.lower()}, ideally in {ideal_s:.1f} s"):
            yield
    most_bytes = max(shop.network.bytes_written_to(name) - before for name, before in bytes_before.items())
    overhead = most_bytes / size_bytes
    shop.events.add("simulator", what, took_s=round(shop.now_s - began_s, 2), ideal_s=ideal_s, overhead=overhead)
    assert overhead <= _OVERHEAD_MAX, f"{what.lower()}, and {overhead:.1f} times the bytes are sent"
    assert _terms(shop) == terms_before, f"{what.lower()}, and the terms change from {terms_before} to {_terms(shop)}"
    await until_repaired(shop)


def _terms(shop: SimulatedShop) -> dict[str, int]:
    return {cluster: shop.leader(cluster).leading_term for cluster in shop.raft_clusters}


async def _load(shop: SimulatedShop, books: Books) -> None:
    keys = list(books)
    for first in range(0, len(keys), _BOOKS_PER_ENTRY):
        await store(shop, {key: books[key] for key in keys[first : first + _BOOKS_PER_ENTRY]})


async def until_replicated(shop: SimulatedShop) -> None:
    """Waits until all database nodes have the same number of keys."""
    while True:
        statuses = (await shop.database.node_statuses(timeout_s=_STATUS_TIMEOUT_S)).values()
        counts = [status.keys for status in statuses if isinstance(status, GetDatabaseStatusResponse)]
        if len(counts) == len(statuses) and min(counts) == max(counts):
            return
        await asyncio.sleep(_POLL_S)


async def _read_like_a_cache(shop: SimulatedShop) -> dict[str, int | str]:
    found: dict[str, int | str] = {}
    async with contextlib.aclosing(DatabaseClient(shop.addresses(DATABASE))) as database:
        watcher = Watcher(database, [DETAILS_PREFIX])
        while watcher.fresh_at is None:
            with contextlib.suppress(Unavailable, DeadlineExceeded):
                async for changes in watcher.changes():
                    found |= {entry.key: entry.value for entry in changes.entries}
    return found


async def _read_like_a_backup(shop: SimulatedShop) -> dict[str, int | str]:
    async with contextlib.aclosing(DatabaseClient(shop.addresses(DATABASE))) as database:
        entries = await database.read_all(DETAILS_PREFIX, timeout_s=READ_ALL_TIMEOUT_S)
    return {entry.key: entry.value for entry in entries}
