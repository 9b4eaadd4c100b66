"""Book search, recommendations and cover images, from the suggestions service."""

from collections.abc import Sequence
from typing import Final

import msgspec

from utils.cluster.topology import split_addresses
from utils.domain.order import Book
from utils.pb import covers_pb2, covers_pb2_grpc, suggestions_pb2 as pb, suggestions_pb2_grpc
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.replicas import ReplicaChannel
from utils.wire.convert import book_from_proto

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
    # Why each of the first books is recommended. The others only fill the list.
    reasons: tuple[str, ...] = ()

    @property
    def reasons_by_id(self) -> dict[str, str]:
        return {book.book_id: reason for book, reason in zip(self.books, self.reasons, strict=False)}


class SuggestionsClient:
    """The client of the suggestions service, for search, recommendations and covers.

    All calls block for a bounded time and raise `utils.rpc.errors.ServiceError`.
    """

    def __init__(self, runtime: BlockingRuntime, address: str) -> None:
        self._runtime = runtime
        channel = runtime.open(ReplicaChannel, split_addresses(address))
        self._discovery = suggestions_pb2_grpc.DiscoveryServiceStub(channel)
        self._covers = covers_pb2_grpc.CoverServiceStub(channel)

    def search(self, query: str, limit: int) -> FoundBooks:
        request = pb.SearchBooksRequest(query=query, limit=limit)
        response = self._runtime.run(self._discovery.SearchBooks(request, timeout=TIMEOUT_S))
        return FoundBooks(tuple(book_from_proto(book) for book in response.books), response.ranking)

    def recommend(self, keys: Sequence[str], limit: int) -> RecommendedBooks:
        request = pb.RecommendBooksRequest(titles=keys, limit=limit)
        response = self._runtime.run(self._discovery.RecommendBooks(request, timeout=TIMEOUT_S))
        return RecommendedBooks(tuple(map(book_from_proto, response.books)), response.source, tuple(response.reasons))

    def image(self, digest: str) -> bytes:
        """Raises NotFound if no cover has this digest."""
        request = covers_pb2.GetCoverRequest(digest=digest)
        image: bytes = self._runtime.run(self._covers.GetCover(request, timeout=TIMEOUT_S)).image
        return image
