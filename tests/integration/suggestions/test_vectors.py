"""The worker process keeps its model between batches, runs at the lowest priority, and reports why it failed."""

from dataclasses import replace
from functools import partial
from pathlib import Path

import psutil
import psycopg
import pytest

from suggestions.encoder import ENGLISH, MULTILINGUAL, EncoderError
from suggestions.query_encoder import _download, find_model
from suggestions.vectors import NICENESS, VectorWorker, thread_count
from tests.support import model
from tests.support.postgres import PostgresServer
from tests.support.suggestions.service_process import SERVING, running
from utils.catalogue import load_catalogue
from utils.observe import bugs

# Only the container image has the real library, which tests/deploy/compose_variants/test_models.py uses.
FAKE_LIBRARY = """
import numpy

class SentenceTransformer:
    def __init__(self, directory, device):
        pass

    def encode(self, texts, **options):
        return numpy.ones((len(texts), 384))
"""


async def test_one_process_serves_all_batches_until_it_dies_or_is_closed() -> None:
    texts = [f"volume {number}" for number in range(20)]
    others = set(psutil.Process().children())
    worker = VectorWorker(partial(find_model, str(model.model_files())))
    try:
        vectors = await worker.encode(texts)
        (process,) = set(psutil.Process().children()) - others
        assert vectors == [pytest.approx(vector, abs=1e-6) for vector in model.encoder().encode(texts)]
        assert len(await worker.encode(["whales"])) == 1
        assert (set(psutil.Process().children()) - others, process.nice()) == ({process}, NICENESS)
        process.kill()
        with pytest.raises(EncoderError, match="exited with status -9"):
            await worker.encode(["whales"])
        assert len(await worker.encode(["whales"])) == 1
    finally:
        await worker.close()
    assert set(psutil.Process().children()) <= others


async def test_the_service_embeds_books_with_the_chosen_library(postgres: PostgresServer, tmp_path: Path) -> None:
    (tmp_path / "sentence_transformers.py").write_text(FAKE_LIBRARY)
    async with running(
        postgres, EMBEDDER="sentence-transformers", EMBEDDER_DIR=str(model.model_files()), PYTHONPATH=str(tmp_path)
    ) as service:
        await service.eventually_healthy(SERVING, "semantic-search")
    with psycopg.connect(postgres.dsn) as connection:
        stored = connection.execute("SELECT embedding::real[], count(*) FROM book_embeddings GROUP BY 1").fetchall()
    assert stored == [([1.0] * 384, len(load_catalogue()))]


def test_only_a_worker_with_torch_is_slow_to_start() -> None:
    find_files = partial(find_model, "")
    assert VectorWorker(find_files, ENGLISH, "sentence-transformers").is_slow_to_start
    assert not VectorWorker(find_files, MULTILINGUAL, "sentence-transformers").is_slow_to_start
    assert not VectorWorker(find_files).is_slow_to_start


async def test_a_missing_model_is_named(tmp_path: Path) -> None:
    with pytest.raises(EncoderError, match=r"status 1\. .*model\.safetensors cannot be read"):
        await VectorWorker(partial(find_model, str(tmp_path))).encode(["whales " * 20_000])
    assert bugs.problems() == []


async def test_a_bug_in_the_worker_or_the_download_is_a_problem_of_the_service(tmp_path: Path) -> None:
    unknown = replace(ENGLISH, name="typo")
    with pytest.raises(EncoderError, match=r"KeyError: 'typo' \(suggestions/vectors.py:\d+\)$"):
        await VectorWorker(partial(find_model, str(tmp_path)), unknown).encode(["whales"])
    with pytest.raises(EncoderError):
        await _download(unknown)
    assert [problem.partition(":")[0] for problem in bugs.problems()] == [
        "raised an unexpected KeyError at suggestions/vectors.py",
        "raised an unexpected KeyError at suggestions/model.py",
    ]


@pytest.mark.parametrize(
    ("cores", "quota", "threads"),
    [(2, None, 2), (64, "max 100000", 4), (8, "100000 100000", 1), (8, "300000 100000", 2)],
)
def test_threads_use_all_cores_but_spare_a_cpu_quota(
    tmp_path: Path, cores: int, quota: str | None, threads: int
) -> None:
    if quota is not None:
        (tmp_path / "cpu.max").write_text(quota)
    assert thread_count(cores, tmp_path / "cpu.max") == threads
