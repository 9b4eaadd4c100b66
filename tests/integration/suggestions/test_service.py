"""Tests the suggestions service as a real process.

The service must wait for the other five verification events before it suggests books. It must also survive PostgreSQL
outages and report its health.
"""

import asyncio
import os
import signal
import sys
from pathlib import Path
from typing import Any

import httpx
import numpy as np
import pytest

from bookstore.launcher.ports import reserve_ports
from suggestions.book_rows import text_of
from suggestions.encoder import DIMENSIONS
from suggestions.ranking import SUBJECT_BONUS
from tests.support.model import encoder
from tests.support.postgres import PostgresServer
from tests.support.suggestions.service_process import NOT_SERVING, SERVING, running, store_vectors
from tests.support.waiting import eventually_async
from utils.catalogue import load_catalogue
from utils.pb import suggestions_pb2, suggestions_pb2_grpc, verification_pb2
from utils.rpc.errors import InvalidArgument
from utils.verification.events import CAUSAL_ORDER, CLOCK_OF

FINAL_CLOCK = {"orchestrator": 1, **CLOCK_OF[CAUSAL_ORDER[-1]].entries}


async def test_books_come_from_vectors_after_every_other_event(postgres: PostgresServer) -> None:
    catalogue = load_catalogue()
    position = {book.title: index for index, book in enumerate(catalogue)}
    # Start with random vectors, then move the books in the basket close to "Solaris".
    vectors = np.random.default_rng(1).normal(size=(len(catalogue), DIMENSIONS))
    vectors /= np.linalg.norm(vectors, axis=1, keepdims=True)
    missing = position["Solaris"]
    vectors[missing] = encoder().encode([text_of(catalogue[missing])])[0]
    basket = [position["Dune"], position["Foundation"]]
    vectors[basket] += vectors[missing]
    scores = vectors @ vectors[basket].mean(axis=0)
    scores /= np.linalg.norm(vectors[basket].mean(axis=0))
    subjects = {subject for index in basket for subject in catalogue[index].subjects}
    scores += [SUBJECT_BONUS * (not subjects.isdisjoint(book.subjects)) for book in catalogue]
    # The author of "Foundation" has this other book.
    scores[position["I, Robot"]] = np.inf
    scores[basket] = -np.inf
    nearest = [catalogue[index].title for index in np.argsort(-scores)[:3]]
    assert nearest[:2] == ["I, Robot", "Solaris"]

    stored = {book.title: vector for book, vector in zip(catalogue, vectors.tolist(), strict=True)}
    del stored["Solaris"]
    await store_vectors(postgres, stored)

    # This service looks for the model itself.
    async with running(postgres, EMBEDDER_DIR="") as service:
        await service.eventually_healthy(SERVING)

        async def with_the_nearest() -> Any:
            response = await service.suggest("Dune", "Foundation")
            return response if [book.title for book in response.books] == nearest else None

        response = await eventually_async(with_the_nearest, "the missing vector is computed", 60)
        assert response.source == "vectors"
        assert dict(response.outcome.clock.entries) == FINAL_CLOCK
        assert list(response.outcome.events) == [verification_pb2.EVENT_F]
        assert not response.outcome.stopped


async def test_an_outage_fails_the_health_check_but_not_suggestions(postgres: PostgresServer) -> None:
    postgres.stop()
    [port] = reserve_ports(1)
    async with (
        running(postgres, HEALTH_PORT=str(port)) as service,
        httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}", trust_env=False) as probe,
    ):

        async def is_ready() -> bool:
            return (await probe.get("/readyz")).is_success

        await service.eventually_healthy(NOT_SERVING)
        await eventually_async(is_ready, "the service is ready without PostgreSQL")
        assert (await probe.get("/readyz?full")).status_code == 503
        response = await service.suggest("Dune")
        assert (response.source, len(response.books)) == ("static", 3)
        assert dict(response.outcome.clock.entries) == FINAL_CLOCK
        postgres.start()
        await service.eventually_healthy(SERVING)
        postgres.stop()
        await service.eventually_healthy(NOT_SERVING)
        assert len((await service.suggest("Emma")).books) == 3


async def test_a_cached_basket_gets_the_same_books_during_an_outage(postgres: PostgresServer) -> None:
    vectors = np.random.default_rng(1).normal(size=(len(load_catalogue()), DIMENSIONS)).tolist()
    await store_vectors(postgres, {book.title: vector for book, vector in zip(load_catalogue(), vectors, strict=True)})
    async with running(postgres) as service:
        await service.eventually_healthy(SERVING, "semantic-search")
        before = await service.recommend("Dune")
        assert before.source == "vectors"
        postgres.stop()
        await service.eventually_healthy(NOT_SERVING)
        assert await service.recommend("Dune") == before


async def test_malformed_requests_are_refused(postgres: PostgresServer) -> None:
    async with running(postgres) as service:
        stub = suggestions_pb2_grpc.SuggestionsServiceStub(service.channel)
        for request in (
            suggestions_pb2.SuggestBooksRequest(titles=["Dune"], limit=3),
            suggestions_pb2.SuggestBooksRequest(titles=["x" * 201]),
            suggestions_pb2.SuggestBooksRequest(titles=["Dune"] * 101),
            suggestions_pb2.SuggestBooksRequest(titles=["Dune\0"]),
            suggestions_pb2.SuggestBooksRequest(limit=21),
            suggestions_pb2.SuggestBooksRequest(customer_hash="ada@example.com"),
        ):
            with pytest.raises(InvalidArgument):
                await stub.SuggestBooks(request, timeout=5)


@pytest.mark.parametrize("paused", [False, True], ids=["database answers", "database hangs"])
async def test_signal_ends_the_process_cleanly(postgres: PostgresServer, paused: bool) -> None:
    async with running(postgres) as service:
        await service.eventually_healthy(SERVING)
        if paused:
            postgres.pause()
        service.process.send_signal(signal.SIGTERM)
        try:
            async with asyncio.timeout(8):
                assert await service.process.wait() == 0
        finally:
            if paused:
                postgres.resume()


async def test_signal_ends_the_process_while_the_model_is_loading(postgres: PostgresServer, tmp_path: Path) -> None:
    weights = tmp_path / "model.safetensors"
    os.mkfifo(weights)
    async with running(postgres, EMBEDDER_DIR=str(tmp_path)) as service:
        # Opening the pipe waits for the service to open it. The service then waits for the weights.
        with await asyncio.to_thread(weights.open, "wb"):
            service.process.send_signal(signal.SIGTERM)
            async with asyncio.timeout(30):
                assert await service.process.wait() == 0


async def test_missing_variable_is_named() -> None:
    environment = {name: value for name, value in os.environ.items() if name != "DATABASE_URL"}
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "suggestions", env=environment, stderr=asyncio.subprocess.PIPE
    )
    _, stderr = await process.communicate()
    assert process.returncode == 2
    assert b"DATABASE_URL is not set" in stderr
