"""A backup's connections to the services and to PostgreSQL.

Each handshake takes several round trips. So they all begin together, and continue while the backup checks the shop.
"""

import asyncio
import contextlib
import itertools
from collections.abc import Mapping, Sequence
from typing import Self

from bookstore.backup import tables
from utils.identity.permissions import ORDER_QUEUE
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.storage.postgres import Connection


class Connections:
    """Use it from one event loop. A failure to connect is raised when the connection is used."""

    def __init__(self, addresses: Mapping[str, Sequence[str]], database_url: str, queue: BackupServiceStub) -> None:
        """`addresses` has each service's nodes. `queue` is the caller's stub, whose channel knows the leader."""
        self._database_url = database_url
        # `postgres` or `close` awaits this task.
        self._first_session: asyncio.Task[Connection] | None = asyncio.create_task(  # noqa: TID251
            tables.open_session(database_url)
        )
        # The clusters' channels share these connections, so that no handshake delays a redirect or the queue's pause.
        self._nodes = [Channel(address) for address in itertools.chain(*addresses.values())]
        for node in self._nodes:
            node.ping()
        self._clusters = {name: ClusterChannel(nodes) for name, nodes in addresses.items() if name != ORDER_QUEUE}
        self.stubs = {name: BackupServiceStub(cluster) for name, cluster in self._clusters.items()}
        self.stubs[ORDER_QUEUE] = queue

    @classmethod
    async def open(cls, addresses: Mapping[str, Sequence[str]], database_url: str, queue: BackupServiceStub) -> Self:
        """Creates the object on the running loop, and waits for no handshake."""
        return cls(addresses, database_url, queue)

    def postgres(self) -> contextlib.AbstractAsyncContextManager[Connection]:
        """Gives each attempt a session of its own, as `tables.using` does."""
        first, self._first_session = self._first_session, None
        return tables.using(first or tables.open_session(self._database_url))

    async def close(self) -> None:
        if self._first_session is not None:
            self._first_session.cancel()
            (unused,) = await asyncio.gather(self._first_session, return_exceptions=True)
            if isinstance(unused, Connection):
                await unused.close()
        await asyncio.gather(*(node.close() for node in self._nodes))
        await asyncio.gather(*(cluster.close() for cluster in self._clusters.values()))
