"""Computes and stores the vectors of the books in the backlog."""

import asyncio
from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from suggestions.backlog import Backlog
from suggestions.book_writer import BookWriter
from suggestions.encoder import EncoderError
from suggestions.postgres import StoreUnavailableError
from suggestions.vectors import VectorWorker
from utils.observe.logging import get_logger
from utils.runtime.retries import Backoff, retry

log = get_logger()

# A batch takes about 2 s of CPU time, which is the most that a restart can lose.
VECTORS_PER_BATCH: Final = 64
# The worker keeps running for this long after the backlog empties, because an import may soon add more books.
# A worker that is slow to start is never stopped, or each edited book would load torch again.
WORKER_IDLE_S_MAX: Final = 10.0
STORE_RETRY_S: Final = 1.0
ENCODER_RETRY_S: Final = 60.0


@dataclass
class Vectoriser:
    """Runs independently of the indexer, so a change to the catalogue never interrupts a batch."""

    writer: BookWriter
    backlog: Backlog
    worker: VectorWorker
    id_of: Callable[[str], str]
    sold_out: Callable[[], Container[str]]
    # Called when the last missing vector has been stored, so that caches can be invalidated.
    on_changes: Callable[[], None]

    async def run(self) -> None:
        """Runs until it is cancelled."""
        try:
            while True:
                await self._wait_for_books()
                await self._empty_backlog()
                self.on_changes()
        finally:
            await self.worker.close()

    async def _wait_for_books(self) -> None:
        try:
            async with asyncio.timeout(WORKER_IDLE_S_MAX):
                await self.backlog.has_books.wait()
        except TimeoutError:
            if not self.worker.is_slow_to_start:
                await self.worker.close()
            await self.backlog.has_books.wait()

    async def _empty_backlog(self) -> None:
        loop = asyncio.get_running_loop()
        started_at, computed = loop.time(), 0
        log.info("computing vectors", books=len(self.backlog))
        while self.backlog:
            try:
                with self.backlog.batch(VECTORS_PER_BATCH, self.sold_out()) as keys:
                    computed += await self._compute(keys)
            except StoreUnavailableError:
                # Nothing is logged here, because the indexer already logs the outage.
                await asyncio.sleep(STORE_RETRY_S)
            except EncoderError as error:
                log.warning("vectors cannot be computed: using full-text search", cause=str(error))
                await asyncio.sleep(ENCODER_RETRY_S)
        log.info("vectors are stored", books=computed, duration_s=round(loop.time() - started_at, 1))

    async def _compute(self, keys: Sequence[str]) -> int:
        """Returns the number of stored vectors. Raises StoreUnavailableError, EncoderError."""
        # Check the queued books again. Some may have been removed, or another replica may have stored their vectors.
        texts = await self.writer.texts_without_vector(map(self.id_of, keys))
        if texts:
            # Encode each distinct text once, because copies of the same book often have identical texts.
            distinct = list(dict.fromkeys(texts.values()))
            vectors = dict(zip(distinct, await self.worker.encode(distinct), strict=True))
            await self._save(texts, [vectors[text] for text in texts.values()])
        return len(texts)

    async def _save(self, texts: Mapping[str, str], vectors: Sequence[Sequence[float]]) -> None:
        """Retries until PostgreSQL is available, so that no computed vector is lost."""

        def report(error: StoreUnavailableError, failures: int) -> None:
            if failures == 1:
                log.warning("vectors cannot be stored yet", cause=str(error))

        save = partial(self.writer.save_vectors, texts, vectors)
        await retry(save, on=StoreUnavailableError, backoff=Backoff(longest_s=STORE_RETRY_S), on_failure=report)
