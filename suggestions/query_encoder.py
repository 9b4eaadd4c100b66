"""Loads the encoder in the background, and encodes search queries as vectors."""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Final

from suggestions.cache import ReadThroughCache
from suggestions.encoder import ENGLISH, Encoder, EncoderError, Model
from suggestions.subprocess_errors import report_failure
from utils.observe.logging import get_logger
from utils.runtime.retries import Backoff, retry

log = get_logger()

# The queue is short so that no search waits long: texts are encoded one at a time, in 45 to 70 ms each.
IN_FLIGHT_MAX: Final = 4
# How long a search waits for its vector. After a timeout, the vector is still computed and cached.
WAIT_S_MAX: Final = 0.5
# A cached vector takes about 12 kB.
VECTORS_CACHED_MAX: Final = 1_024
FETCH_RETRY_S: Final = 60.0


async def find_model(chosen: str, model: Model = ENGLISH) -> Path:
    """Returns the model directory: `chosen` if it is set. Otherwise downloads the model, retrying until it succeeds."""
    if chosen:
        return Path(chosen)

    def report(error: EncoderError, _failures: int) -> None:
        log.warning("the model download failed: using full-text search", cause=str(error), again_s=FETCH_RETRY_S)

    backoff = Backoff(first_s=FETCH_RETRY_S, longest_s=FETCH_RETRY_S, jitter=0)
    return await retry(partial(_download, model), on=EncoderError, backoff=backoff, on_failure=report)


async def _download(model: Model) -> Path:
    # Download in a subprocess, because a thread cannot be cancelled.
    fetching = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        "suggestions.model",
        model.name,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    try:
        folder, stderr = await fetching.communicate()
    except asyncio.CancelledError:
        fetching.kill()
        # Close the pipes. This returns promptly, because the process was killed.
        await fetching.communicate()
        raise
    if fetching.returncode:
        raise EncoderError(report_failure(stderr))
    return Path(folder.decode().strip())


def open_encoder(kind: str, directory: Path, model: Model = ENGLISH) -> Encoder:
    """Loads the model from its directory. Raises EncoderError."""
    # Imported lazily, because a process that never encodes a text needs neither numpy nor torch.
    if model.uses_torch(kind):
        from suggestions.sentence_transformers_encoder import SentenceTransformersEncoder  # noqa: PLC0415

        return SentenceTransformersEncoder(directory)
    from suggestions.minilm import MiniLmEncoder  # noqa: PLC0415

    return MiniLmEncoder(directory, model)


class EncoderBusyError(Exception):
    """The encoder is not loaded yet, or is overloaded."""


class QueryEncoder:
    """Loads and encodes in a worker thread, so that it never blocks the event loop. Use it from a single loop."""

    def __init__(self, find_model: Callable[[], Awaitable[Path]], open_encoder: Callable[[Path], Encoder]) -> None:
        self._find_model = find_model
        self._open_encoder = open_encoder
        self._encoder: Encoder | None = None
        self._load_error: EncoderError | None = None
        self._loading = asyncio.Lock()
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="query encoder")
        self._vectors = ReadThroughCache(self._encode, entries_max=VECTORS_CACHED_MAX)
        self._in_flight = 0

    @property
    def is_loaded(self) -> bool:
        return self._encoder is not None

    async def load(self) -> Encoder:
        """Returns the encoder, which is loaded only once. Raises EncoderError."""
        async with self._loading:
            if self._load_error is not None:
                raise self._load_error
            return self._encoder or await self._load()

    async def vector_of(self, text: str) -> list[float]:
        """Raises EncoderBusyError."""
        try:
            async with asyncio.timeout(WAIT_S_MAX):
                return await self._vectors.get(text)
        except TimeoutError:
            raise EncoderBusyError(f"no vector within {WAIT_S_MAX} s") from None

    async def close(self) -> None:
        """Shuts down without waiting for the text that is being encoded."""
        await self._vectors.close()
        self._thread.shutdown(wait=False, cancel_futures=True)

    async def _load(self) -> Encoder:
        model = await self._find_model()
        loop = asyncio.get_running_loop()
        started_at = loop.time()
        try:
            self._encoder = await loop.run_in_executor(self._thread, self._open_encoder, model)
        except EncoderError as error:
            self._load_error = error
            log.error("the encoder cannot be loaded: using full-text search", cause=str(error))  # noqa: TRY400 no bug
            raise
        log.info("the encoder is loaded", duration_s=round(loop.time() - started_at, 1))
        return self._encoder

    async def _encode(self, text: str) -> list[float]:
        if self._encoder is None:
            raise EncoderBusyError("the encoder is not loaded")
        if self._in_flight >= IN_FLIGHT_MAX:
            raise EncoderBusyError(f"{self._in_flight} texts are being encoded")
        self._in_flight += 1
        try:
            (vector,) = await asyncio.get_running_loop().run_in_executor(self._thread, self._encoder.encode, [text])
        finally:
            self._in_flight -= 1
        return vector
