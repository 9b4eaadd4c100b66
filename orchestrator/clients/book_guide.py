"""Book search and recommendations, from the suggestions service."""

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from utils.cluster.topology import split_addresses
from utils.domain.order import Book
from utils.pb import suggestions_pb2 as pb, suggestions_pb2_grpc
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.convert import book_from_proto
from utils.rpc.replicas import ReplicaChannel

# This timeout is longer than the suggestions service's own timeouts for its text encoder and PostgreSQL.
TIMEOUT_S: Final = 2.0


class FoundBooks(msgspec.Struct, frozen=True):
    """Search results, best match first. `ranking` is "semantic" or "full-text"."""

    books: tuple[Book, ...]
    ranking: str


class RecommendedBooks(msgspec.Struct, frozen=True):
    """Recommendations, best match first. `source` is "vectors" or "static"."""

    books: tuple[Book, ...]
    source: str


class BookGuideClient:
    """Both calls block for a bounded time and raise `utils.rpc.errors.ServiceError`."""

    def __init__(self, runtime: BlockingRuntime, address: str) -> None:
        self._runtime = runtime
        runtime.run(self._open(address))

    async def _open(self, address: str) -> None:
        self._channel = ReplicaChannel(split_addresses(address))
        self._stub: Any = suggestions_pb2_grpc.DiscoveryServiceStub(self._channel)  # type: ignore[arg-type]

    def search(self, query: str, limit: int) -> FoundBooks:
        request = pb.SearchBooksRequest(query=query, limit=limit)
        response = self._runtime.run(self._stub.SearchBooks(request, timeout=TIMEOUT_S))
        return FoundBooks(tuple(book_from_proto(book) for book in response.books), response.ranking)

    def recommend(self, keys: Sequence[str], limit: int) -> RecommendedBooks:
        request = pb.RecommendBooksRequest(titles=keys, limit=limit)
        response = self._runtime.run(self._stub.RecommendBooks(request, timeout=TIMEOUT_S))
        return RecommendedBooks(tuple(book_from_proto(book) for book in response.books), response.source)

    def close(self) -> None:
        self._runtime.run(self._channel.close())
