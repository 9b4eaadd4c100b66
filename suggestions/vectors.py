"""Computes book vectors in a separate process, so that indexing does not delay orders and searches.

`python -m suggestions.vectors FOLDER` reads a JSON array of texts from stdin and writes their vectors to stdout. FOLDER
contains the model files.
"""

import asyncio
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from suggestions.encoder import EncoderError
from suggestions.minilm import MiniLmEncoder
from utils import portability

NICENESS: Final = 19
# The niceness of this process's session relative to other sessions. At 19, indexing would starve on a busy machine.
SESSION_NICENESS: Final = 10


async def compute_vectors(model: Path, texts: Sequence[str]) -> list[list[float]]:
    """Returns a vector for each text. Raises EncoderError."""
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "suggestions.vectors", str(model),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        # A separate session lets _lower_priority set the session's niceness without affecting the service.
        start_new_session=True,
    )  # fmt: skip
    try:
        vectors, stderr = await process.communicate(msgspec.json.encode(texts))
    except asyncio.CancelledError:
        process.kill()
        raise
    if process.returncode:
        raise EncoderError(stderr.decode().strip() or f"the encoder exited with status {process.returncode}")
    return msgspec.json.decode(vectors, type=list[list[float]])


def _lower_priority() -> None:
    """Lowers the CPU priority, so that indexing runs mostly on idle cores."""
    os.nice(NICENESS)
    portability.set_session_niceness(SESSION_NICENESS)


if __name__ == "__main__":
    _lower_priority()
    try:
        encoder = MiniLmEncoder(Path(sys.argv[1]))
    except EncoderError as cause:
        raise SystemExit(str(cause)) from None
    inputs = msgspec.json.decode(sys.stdin.buffer.read(), type=list[str])
    sys.stdout.buffer.write(msgspec.json.encode(encoder.encode(inputs)))
