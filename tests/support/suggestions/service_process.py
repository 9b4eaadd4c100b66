"""Runs suggestions as a subprocess, with two in-process peers that stand in for the other verification services."""

import asyncio
import functools
import json
import os
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass

from grpc_health.v1 import health_pb2, health_pb2_grpc

from suggestions.book_rows import text_of
from suggestions.book_writer import BookWriter
from suggestions.encoder import EncoderError
from suggestions.model import fetch
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async
from utils.catalogue import load_catalogue
from utils.pb import suggestions_pb2, suggestions_pb2_grpc, vector_clock_pb2, verification_pb2
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError
from utils.rpc.server import RpcServer
from utils.verification.events import FRAUD_DETECTION, TRANSACTION_VERIFICATION, events_of
from utils.verification.peer import Check, VerificationPeer

SERVING = health_pb2.HealthCheckResponse.SERVING
NOT_SERVING = health_pb2.HealthCheckResponse.NOT_SERVING
# Nothing listens on this address, so the service has no inventory data.
NOWHERE = "127.0.0.1:1"


@dataclass
class Service:
    """The process under test and its two peers, which approve every order."""

    process: asyncio.subprocess.Process
    channel: Channel
    peers: dict[str, str]
    verifications: dict[str, VerificationPeer]
    runs: int = 0

    async def suggest(
        self, *titles: str, customer_hash: str = "", without_model: bool = False
    ) -> suggestions_pb2.SuggestBooksResponse:
        """Runs an order through all events."""
        self.runs += 1
        start = verification_pb2.RunStart(
            run_id=verification_pb2.RunId(order_id=f"{self.runs:032x}", run=f"{self.runs:016x}"),
            clock=vector_clock_pb2.VectorClock(entries={"orchestrator": 1}),
            deadline_ms=5_000,
            peers=self.peers,
            without_model=without_model,
        )
        request = suggestions_pb2.SuggestBooksRequest(start=start, titles=titles, customer_hash=customer_hash, limit=3)
        others = [
            verification.perform(start, [Check(event, []) for event in events_of(service)])
            for service, verification in self.verifications.items()
        ]
        stub = suggestions_pb2_grpc.SuggestionsServiceStub(self.channel)
        performing = asyncio.gather(*others)
        response: suggestions_pb2.SuggestBooksResponse = await stub.SuggestBooks(request, timeout=6)
        await performing
        return response

    async def search(self, query: str, limit: int = 5) -> suggestions_pb2.SearchBooksResponse:
        stub = suggestions_pb2_grpc.DiscoveryServiceStub(self.channel)
        request = suggestions_pb2.SearchBooksRequest(query=query, limit=limit)
        response: suggestions_pb2.SearchBooksResponse = await stub.SearchBooks(request, timeout=5)
        return response

    async def recommend(self, *titles: str) -> suggestions_pb2.RecommendBooksResponse:
        stub = suggestions_pb2_grpc.DiscoveryServiceStub(self.channel)
        request = suggestions_pb2.RecommendBooksRequest(titles=titles, limit=3)
        response: suggestions_pb2.RecommendBooksResponse = await stub.RecommendBooks(request, timeout=5)
        return response

    async def eventually_healthy(self, status: int, part: str = "") -> None:
        """Waits until the health service reports `status`."""
        stub = health_pb2_grpc.HealthStub(self.channel)

        async def has_status() -> bool:
            try:
                return bool((await stub.Check(health_pb2.HealthCheckRequest(service=part), timeout=2)).status == status)
            except ServiceError:
                return False

        await eventually_async(has_status, f"the health status of {part!r} is {status}")


@functools.cache
def _model_directory() -> str:
    """Saves each service the subprocess that looks for the model. Some tests also pass without the model."""
    try:
        return str(fetch())
    except EncoderError:
        return ""


@asynccontextmanager
async def running(
    postgres: PostgresServer, db_nodes: Sequence[str] = (NOWHERE,), **settings: str
) -> AsyncIterator[Service]:
    environment = {
        **os.environ,
        "NODE_ID": "suggestions",
        "BIND_HOST": "127.0.0.1",
        "PORT": "0",
        "DATABASE_URL": postgres.dsn,
        "DB_NODES": ",".join(db_nodes),
        "EMBEDDER_DIR": _model_directory(),
        "OPENBLAS_NUM_THREADS": "1",
        **settings,
    }
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "suggestions", env=environment, stderr=asyncio.subprocess.PIPE
    )
    assert process.stderr is not None
    port = 0
    async with asyncio.timeout(30):
        while not port:
            line = await process.stderr.readline()
            assert line, "the service ended before it served"
            port = json.loads(line).get("port", 0)
    # Drain stderr, or the service would block once its log fills the pipe.
    draining = asyncio.create_task(process.stderr.read())
    verifications = {name: VerificationPeer(name) for name in (TRANSACTION_VERIFICATION, FRAUD_DETECTION)}
    servers = {name: RpcServer("127.0.0.1:0", node_id=name) for name in verifications}
    for name, server in servers.items():
        verifications[name].add_to(server)
        await server.start()
    peers = {name: f"127.0.0.1:{server.port}" for name, server in servers.items()}
    channel = Channel(f"127.0.0.1:{port}")
    try:
        yield Service(process, channel, {**peers, "suggestions": channel.address}, verifications)
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()
        await draining
        await channel.close()
        for verification in verifications.values():
            await verification.close()
        for server in servers.values():
            await server.stop(0)


async def store_vectors(postgres: PostgresServer, vectors: Mapping[str, Sequence[float]]) -> None:
    """Stores vectors by title, as if a previous run of the service had computed them."""
    catalogue = load_catalogue()
    books = [book for book in catalogue if book.title in vectors]
    writer = BookWriter(postgres.dsn)
    await writer.open()
    await writer.create_tables()
    await writer.write_books(catalogue)
    await writer.save_vectors({book.book_id: text_of(book) for book in books}, [vectors[book.title] for book in books])
    await writer.close()
