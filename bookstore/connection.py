"""A blocking, thread-safe connection to a running checkout."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any, Final, NoReturn, ParamSpec, Protocol, Self, TypeVar

from bookstore import errors
from utils.cluster.witnesses import ABSTAINS, problem_of
from utils.db_client.client import DatabaseClient
from utils.pb import (
    archive_pb2_grpc,
    backup_pb2_grpc,
    order_queue_pb2_grpc,
    stuck_order_pb2_grpc,
    upgrade_pb2_grpc,
    witness_pb2,
    witness_pb2_grpc,
)
from utils.rpc.blocking import BlockingRuntime, Closable
from utils.rpc.channel import StubChannel, UnaryMethod
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.rpc.transport import Credentials

TIMEOUT_S: Final = 10.0
_ERRORS: Final = {
    "invalid_argument": errors.InvalidInputError,
    "not_found": errors.NotFoundError,
    "failed_precondition": errors.RefusedError,
    "unavailable": errors.UnavailableError,
    "deadline_exceeded": errors.UnavailableError,
}
_P = ParamSpec("_P")
_T = TypeVar("_T")
_Opened = TypeVar("_Opened", bound=Closable)
_Page = TypeVar("_Page", bound="_PagedResponse")


class _PagedResponse(Protocol):
    @property
    def next(self) -> int | str: ...


def not_configured(argument: str) -> errors.NotConfiguredError:
    return errors.NotConfiguredError(f"this operation needs a Shop that was created with {argument}", argument=argument)


def _missing(argument: str) -> Any:
    """Returns a stand-in for the client of a service whose address was not given. Any use raises NotConfiguredError."""

    class MissingClient:
        def __getattr__(self, _: str) -> NoReturn:
            raise not_configured(argument)

    return MissingClient()


def stub_of(kind: Callable[[StubChannel], _T], channel: StubChannel | None, argument: str) -> _T:
    return kind(channel) if channel else _missing(argument)


class ClusterConnection:
    """A connection to the database and the order queue, for the code that operates a cluster. Thread-safe.

    Addresses are host:port. A call to a service whose addresses were not passed raises NotConfiguredError.
    `credentials` default to the process's TLS credentials.
    """

    def __init__(
        self,
        *,
        database_nodes: Sequence[str] = (),
        queue_nodes: Sequence[str] = (),
        credentials: Credentials | None = None,
    ) -> None:
        self.credentials = credentials
        self.has_queue = bool(queue_nodes)
        self._runtime = BlockingRuntime()

        self.database: DatabaseClient = self._open(DatabaseClient, database_nodes) or _missing("database_nodes")

        self._queue_channel = self._open(ClusterChannel, queue_nodes)
        self.queue = self.queue_stub(order_queue_pb2_grpc.OrderQueueServiceStub)
        self.pending = self.queue_stub(stuck_order_pb2_grpc.PendingOrderServiceStub)
        self.archive = self.queue_stub(archive_pb2_grpc.ArchiveServiceStub)
        self.backups = self.queue_stub(backup_pb2_grpc.BackupServiceStub)
        self.upgrades = self.queue_stub(upgrade_pb2_grpc.UpgradeServiceStub)
        self.cross_check = self.queue_stub(witness_pb2_grpc.CrossCheckServiceStub)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._runtime.run(self._cancel_calls())
        self._runtime.close()

    def run(self, call: Callable[_P, Awaitable[_T]], *arguments: _P.args, **options: _P.kwargs) -> _T:
        """Runs an async client call on the connection's event loop and waits for its result. Raises ShopError."""

        async def on_loop() -> _T:
            return await call(*arguments, **options)

        try:
            return self._runtime.run(on_loop())
        except ServiceError as error:
            raise _ERRORS.get(error.code, errors.ShopError)(error.message, code=error.code) from error

    def pages(self, call: UnaryMethod[_T, _Page], request: _T, cursor: str, timeout_s: float) -> Iterator[_Page]:
        """Yields each page of a listing. `cursor` names the request's field that takes the `next` of a page."""
        while (page := self.run(call, request, timeout=timeout_s)).next:
            yield page
            setattr(request, cursor, page.next)
        yield page

    def require_intact(self, key: str, *, fresh: bool = False, timeout_s: float = TIMEOUT_S) -> None:
        """Raises ShopError if a store has lost data, or if `key` is not the fingerprint of the shop's ORDER_ID_KEY."""
        try:
            request = witness_pb2.CrossCheckRequest(fresh=fresh, key=key)
            verdict = self.run(self.cross_check.CrossCheck, request, timeout=timeout_s)
        except errors.ShopError as error:
            if isinstance(error.__cause__, ABSTAINS):
                return
            raise
        if problem := problem_of(verdict):
            # Without a finding, the queue only waits for a witness, so a retry can succeed.
            raise (errors.RefusedError if verdict.findings else errors.UnavailableError)(problem)

    def queue_stub(self, kind: Callable[[StubChannel], _T]) -> _T:
        return stub_of(kind, self._queue_channel, "queue_nodes")

    def _open(self, kind: Callable[..., _Opened], addresses: Sequence[str]) -> _Opened | None:
        """Opens a channel or client on the event loop, until `close`. Returns None if there are no addresses."""
        return self._runtime.open(kind, addresses, credentials=self.credentials) if addresses else None

    async def _cancel_calls(self) -> None:
        # Cancel any calls that are still in flight, as after Ctrl-C. Otherwise they would retry on closed channels.
        calls = asyncio.all_tasks() - {asyncio.current_task()}
        for task in calls:
            task.cancel()
        await asyncio.gather(*calls, return_exceptions=True)
