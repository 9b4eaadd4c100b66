"""Implements the gRPC services SuggestionsService, DiscoveryService and SearchIndexService."""

import asyncio
import re
from collections.abc import Sequence
from typing import Final

from suggestions.indexer import Indexer
from suggestions.postgres import StoreUnavailableError
from suggestions.recommender import Recommender, Suggestions
from suggestions.searcher import Searcher
from utils.domain.order import ITEMS_MAX, TITLE_LENGTH_MAX
from utils.observe.logging import get_logger
from utils.pb import suggestions_pb2 as pb, suggestions_pb2_grpc as pb_grpc
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument, Unavailable
from utils.verification.events import Event
from utils.verification.peer import Check, VerificationPeer
from utils.verification.runs import LocalRun
from utils.verification.wire import outcome_to_proto
from utils.wire.convert import book_to_proto

log = get_logger()

SUGGESTIONS_MAX: Final = 20
FOUND_MAX: Final = 50
QUERY_LENGTH_MAX: Final = 200
_CUSTOMER_HASH: Final = re.compile(r"([0-9a-f]{32})?")


class SuggestionsServicer(pb_grpc.SuggestionsServiceServicer):
    """Event F: suggests books for an order that has passed all checks."""

    def __init__(self, verification: VerificationPeer, recommender: Recommender) -> None:
        self._verification = verification
        self._recommender = recommender

    async def SuggestBooks(self, request: pb.SuggestBooksRequest, context: CallContext) -> pb.SuggestBooksResponse:
        order_id = request.start.run_id.order_id
        log.info("request received", method="SuggestBooks", order_id=order_id)
        _check_request(request.titles, request.limit)
        if not _CUSTOMER_HASH.fullmatch(request.customer_hash):
            raise InvalidArgument("customer_hash must have 32 hexadecimal digits")
        suggestions: Suggestions | None = None

        async def suggest(run: LocalRun) -> None:
            nonlocal suggestions
            # A prompt costs money, so it waits for a valid form. Without a model, the news of C arrives with that of E.
            await run.wait_for(Event.C)
            suggestions = await self._recommender.suggest(
                request.titles,
                request.limit,
                customer_hash=request.customer_hash,
                deadline=_deadline(run, request.wait_ms),
                without_model=request.start.without_model,
            )

        outcome = await self._verification.perform(request.start, [Check(Event.F, prepare=suggest)])
        response = pb.SuggestBooksResponse(outcome=outcome_to_proto(outcome))
        if not outcome.stopped:
            assert suggestions is not None, "event F has happened without suggestions"
            response.books.extend(map(book_to_proto, suggestions.books))
            response.source = suggestions.source
            log.info("books suggested", order_id=order_id, books=len(suggestions.books), source=suggestions.source)
        return response


class DiscoveryServicer(pb_grpc.DiscoveryServiceServicer):
    """Serves search and recommendations to visitors before checkout."""

    def __init__(self, recommender: Recommender, searcher: Searcher) -> None:
        self._recommender = recommender
        self._searcher = searcher

    async def RecommendBooks(
        self, request: pb.RecommendBooksRequest, context: CallContext
    ) -> pb.RecommendBooksResponse:
        _check_request(request.titles, request.limit)
        deadline = asyncio.get_running_loop().time() + context.time_remaining()
        suggestions = await self._recommender.recommend(request.titles, request.limit, deadline=deadline)
        return pb.RecommendBooksResponse(
            books=map(book_to_proto, suggestions.books), source=suggestions.source, reasons=suggestions.reasons
        )

    async def SearchBooks(self, request: pb.SearchBooksRequest, context: CallContext) -> pb.SearchBooksResponse:
        if not request.query.strip() or len(request.query) > QUERY_LENGTH_MAX or "\0" in request.query:
            raise InvalidArgument(f"query must have 1 to {QUERY_LENGTH_MAX} characters, not only spaces, and no NUL")
        if request.limit > FOUND_MAX:
            raise InvalidArgument(f"limit must be at most {FOUND_MAX}")
        try:
            found = await self._searcher.search(request.query, request.limit)
        except StoreUnavailableError as error:
            raise Unavailable("search is temporarily unavailable") from error
        return pb.SearchBooksResponse(books=map(book_to_proto, found.books), ranking=found.ranking)


class SearchIndexServicer(pb_grpc.SearchIndexServiceServicer):
    """Lets `books progress` tell an empty backlog from one that has not seen the latest import yet."""

    def __init__(self, indexer: Indexer) -> None:
        self._indexer = indexer

    async def CatchUp(self, request: pb.CatchUpRequest, context: CallContext) -> pb.CatchUpResponse:
        return pb.CatchUpResponse(has_caught_up=await self._indexer.catch_up())


def _deadline(run: LocalRun, wait_ms: int) -> float:
    """Returns when the orchestrator stops waiting for event F, in event loop time."""
    assert run.deadline is not None
    if run.uses_model or not wait_ms:
        return run.deadline
    return min(run.deadline, asyncio.get_running_loop().time() + wait_ms / 1_000)


def _check_request(titles: Sequence[str], limit: int) -> None:
    """Raises InvalidArgument."""
    if len(titles) > ITEMS_MAX or any(len(title) > TITLE_LENGTH_MAX or "\0" in title for title in titles):
        raise InvalidArgument(f"at most {ITEMS_MAX} titles of {TITLE_LENGTH_MAX} characters, and no NUL")
    if limit > SUGGESTIONS_MAX:
        raise InvalidArgument(f"limit must be at most {SUGGESTIONS_MAX}")
