"""Computes book vectors in a separate process, so that indexing does not delay orders and searches.

`python -m suggestions.vectors FOLDER MODEL [EMBEDDER]` reads JSON arrays of texts from stdin, one per line, and writes
a line with their vectors to stdout. FOLDER contains the files of the named model. The process exits at the end of its
input.

| the worker | what happens |
|---|---|
| is loading, or gets little CPU time | The books wait, without a timeout. Searches find them by their words. |
| is killed, or cannot load its model or library | The vectoriser logs why, and starts another worker a minute later. |
| has a bug | The same, and `up` and `status` show the exception and its place. |
"""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from suggestions.encoder import ENGLISH, MODELS, EncoderError, Model
from suggestions.minilm import TEXTS_PER_PASS
from suggestions.query_encoder import open_encoder
from suggestions.subprocess_errors import report_failure
from utils.runtime import portability

NICENESS: Final = 19
# The scheduling priority (niceness) of the worker's Linux session relative to other sessions. It is less than 19,
# because at 19 indexing would get almost no CPU time on a busy machine.
SESSION_NICENESS: Final = 10
# The threads share one copy of the model, but each thread adds up to 50 MB of memory.
THREADS_MAX: Final = 4
_CPU_QUOTA: Final = Path("/sys/fs/cgroup/cpu.max")
_LINE_BYTES_MAX: Final = 2**24


class VectorWorker:
    """Starts the worker process on demand, and keeps the model loaded until `close`. Use this object from one task."""

    def __init__(
        self, find_model: Callable[[], Awaitable[Path]], model: Model = ENGLISH, embedder: str = "numpy"
    ) -> None:
        self._find_model = find_model
        self._model = model
        self._embedder = embedder
        self.is_slow_to_start = model.uses_torch(embedder)
        self._process: asyncio.subprocess.Process | None = None

    async def encode(self, texts: Sequence[str]) -> list[list[float]]:
        """Returns a vector for each text. Raises EncoderError. After a cancellation, call `close`."""
        process = self._process = self._process or await self._start()
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(msgspec.json.encode(texts) + b"\n")
        line = await process.stdout.readline()
        if not line.endswith(b"\n"):
            _, stderr = await process.communicate()
            self._process = None
            cause = report_failure(stderr)
            raise EncoderError(f"the encoder exited with status {process.returncode}. {cause}".strip())
        return msgspec.json.decode(line, type=list[list[float]])

    async def close(self) -> None:
        """Ends the process, which frees the model's memory. A later call of `encode` starts another one."""
        process, self._process = self._process, None
        if process is not None:
            with suppress(ProcessLookupError):
                process.kill()
            await process.communicate()

    async def _start(self) -> asyncio.subprocess.Process:
        folder = await self._find_model()
        return await asyncio.create_subprocess_exec(
            sys.executable, "-m", "suggestions.vectors", str(folder), self._model.name, self._embedder,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            limit=_LINE_BYTES_MAX,
            # A separate session lets _lower_priority set the session's niceness without affecting the service.
            start_new_session=True,
        )  # fmt: skip


def thread_count(cores: int, quota_file: Path = _CPU_QUOTA) -> int:
    """Leaves one core of the container's CPU quota free, since exhausting the quota would throttle the service too."""
    # Without a quota, the file is missing or starts with "max".
    with suppress(OSError, ValueError):
        quota_us, period_us = map(int, quota_file.read_text().split())
        cores = min(cores, quota_us // period_us - 1)
    return max(1, min(cores, THREADS_MAX))


def _lower_priority() -> None:
    """Lowers the CPU priority, so that indexing runs mostly on idle cores. Later threads inherit the priority."""
    os.nice(NICENESS)
    portability.set_session_niceness(SESSION_NICENESS)


def _serve(folder: str, model_name: str, embedder: str = "numpy") -> None:
    model = MODELS[model_name]
    encoder = open_encoder(embedder, Path(folder), model)
    # The tokenizer of sentence-transformers is not thread-safe, and torch has its own threads (OMP_NUM_THREADS).
    count = 1 if model.uses_torch(embedder) else thread_count(os.cpu_count() or 1)
    with ThreadPoolExecutor(count) as threads:
        for line in sys.stdin.buffer:
            texts = msgspec.json.decode(line, type=list[str])
            groups = (texts[start : start + TEXTS_PER_PASS] for start in range(0, len(texts), TEXTS_PER_PASS))
            vectors = [vector for group in threads.map(encoder.encode, groups) for vector in group]
            sys.stdout.buffer.write(msgspec.json.encode(vectors) + b"\n")
            sys.stdout.buffer.flush()


if __name__ == "__main__":
    _lower_priority()
    try:
        _serve(*sys.argv[1:])
    except EncoderError as cause:
        raise SystemExit(str(cause)) from None
