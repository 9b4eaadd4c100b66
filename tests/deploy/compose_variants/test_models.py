"""With the default settings of Compose, sentence-transformers embeds the books, and Google's slow model chooses."""

import inspect
import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

from orchestrator.clients.verification import SUGGESTIONS_MAX
from suggestions.recommender import CANDIDATES
from tests.deploy.compose.customers import DB_NODES, bookstore, checkout
from tests.support import fake_generative_ai
from tests.support.compose import ORCHESTRATOR_URL, READY_TIMEOUT_S, Compose, docker, docker_is_there, docker_logs
from tests.support.needs import skip_without
from tests.support.waiting import eventually
from utils.catalogue import load_catalogue

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

TITLE = "A Year among the Whales"
# A book with only a title gives no reason to suggest another, but a sample book has enough candidates.
SAMPLE_TITLE = "The Great Gatsby"
GOOGLE_PORT = 8099

# The images contain no tests, so this script includes the fake's source. It runs until its input ends.
SLOW_GOOGLE = f"""{inspect.getsource(fake_generative_ai)}
import sys

async def serve():
    fake = FakeGenerativeAi()
    fake.reply = like_a_model(1.5)
    async with await asyncio.start_server(fake._accept, "127.0.0.1", {GOOGLE_PORT}):
        print("listening", flush=True)
        await asyncio.to_thread(sys.stdin.read)

asyncio.run(serve())
"""

# The two libraries round differently. A book that was embedded alone has exactly the vector of the one that did it.
LIBRARIES_WITH_THE_STORED_VECTOR = """
import pathlib, sys
import numpy, psycopg
from suggestions.book_rows import text_of
from suggestions.minilm import MiniLmEncoder
from suggestions.model import fetch
from sentence_transformers import SentenceTransformer

query = "SELECT books.*, embedding::real[] FROM books JOIN book_embeddings USING (book_id) WHERE title = %s"
url = pathlib.Path("/run/secrets/database_url").read_text().strip()
with psycopg.connect(url, row_factory=psycopg.rows.namedtuple_row) as connection:
    book = connection.execute(query, sys.argv[1:]).fetchone()
vectors = {
    "numpy": MiniLmEncoder(fetch()).encode([text_of(book)]),
    "sentence-transformers": SentenceTransformer(str(fetch())).encode([text_of(book)], normalize_embeddings=True),
}
print(*(name for name, vector in vectors.items() if (numpy.float32(vector) == numpy.float32(book.embedding)).all()))
"""


@pytest.fixture
def compose(monkeypatch: pytest.MonkeyPatch) -> Iterator[Compose]:
    if not docker_is_there():
        skip_without("docker", "no Docker engine is available")
    monkeypatch.setenv("GOOGLE_API_KEY", "the-key-of-a-test")
    monkeypatch.setenv("GOOGLE_API_BASE_URL", f"http://127.0.0.1:{GOOGLE_PORT}")
    with (
        Compose() as compose,
        slow_google_in(compose.container("fraud_detection")),
        slow_google_in(compose.container("suggestions")),
    ):
        yield compose


@contextmanager
def slow_google_in(container: str) -> Iterator[None]:
    command = ["docker", "exec", "--interactive", container, "python", "-c", SLOW_GOOGLE]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as fake:
        assert fake.stdout is not None
        assert fake.stdout.readline() == "listening\n"
        yield


def logged(container: str, event: str) -> list[dict[str, Any]]:
    return [line for line in map(json.loads, docker_logs(container)) if line["event"] == event]


def worker_after_embedding(container: str, books: int) -> str:
    """Waits until the service has computed this many vectors since it started, and returns its worker's process id."""

    def computed() -> int:
        return sum(line["books"] for line in logged(container, "vectors are stored"))

    eventually(lambda: computed() == books, f"{books} books are embedded", READY_TIMEOUT_S, pause_s_min=1)
    processes = docker("top", container, "-o", "pid,args").splitlines()
    (worker,) = (process for process in processes if "-m suggestions.vectors" in process)
    return worker.split()[0]


def nearest_by_vectors() -> list[dict[str, str]]:
    query = {"title": SAMPLE_TITLE, "limit": str(CANDIDATES)}
    body = httpx.get(f"{ORCHESTRATOR_URL}/books/recommendations", params=query, trust_env=False).json()
    books = body["books"] if body.get("source") == "vectors" else []
    # An order does not store the reasons.
    return [{field: value for field, value in book.items() if field != "reason"} for book in books]


def test_an_order_shows_the_models_choice_among_books_that_sentence_transformers_embedded(
    compose: Compose, tmp_path: Path
) -> None:
    suggestions = compose.container("suggestions")
    samples = len(load_catalogue())
    worker = worker_after_embedding(suggestions, samples)

    (tmp_path / "books.csv").write_text(f"Title,Price,Copies\n{TITLE},12.50,3\n")
    bookstore("books", "--nodes", DB_NODES, "import", str(tmp_path / "books.csv"), "--yes")
    # One process has embedded every book, so the new book's vector shows which library embedded the samples too.
    assert worker_after_embedding(suggestions, samples + 1) == worker
    # This third copy of torch gets its own container, so that it does not count against the service's memory.
    script = ("python", "-c", LIBRARIES_WITH_THE_STORED_VECTOR, TITLE)
    assert compose("run", "--rm", "--no-deps", "-T", "suggestions", *script).split() == ["sentence-transformers"]

    order: dict[str, Any] = checkout(SAMPLE_TITLE)

    assert order["status"] == "Order Approved"
    candidates = eventually(nearest_by_vectors, "pgvector finds the nearest books")
    assert len(candidates) == CANDIDATES
    # The fake prefers the last candidates, and the fallback would take the first.
    assert order["suggestedBooks"] == candidates[::-1][:SUGGESTIONS_MAX]
    # An order's lines are written in batches.
    fraud_detection = compose.container("fraud_detection")
    (assessment,) = eventually(lambda: logged(fraud_detection, "order assessed"), "the assessment is logged")
    assert "second_opinion" in assessment["signals"]
