"""Computes the vectors of books in a process of its own, so that orders and searches do not wait for it.

`python -m suggestions.vectors FOLDER` reads texts as a JSON array, and writes their vectors as another. FOLDER has the
model's files.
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
# Between sessions. With 19, a busy machine would not compute at all.
SESSION_NICENESS: Final = 10


async def compute_vectors(model: Path, texts: Sequence[str]) -> list[list[float]]:
    """Returns a vector for each text. Raises EncoderError."""
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "suggestions.vectors", str(model),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        # See _yield_to_others.
        start_new_session=True,
    )  # fmt: skip
    try:
        vectors, trouble = await process.communicate(msgspec.json.encode(texts))
    except asyncio.CancelledError:
        process.kill()
        raise
    if process.returncode:
        raise EncoderError(trouble.decode().strip() or f"the encoder ended with status {process.returncode}")
    return msgspec.json.decode(vectors, type=list[list[float]])


def _yield_to_others() -> None:
    """Takes only the processor time that nobody else wants."""
    os.nice(NICENESS)
    portability.set_session_niceness(SESSION_NICENESS)


if __name__ == "__main__":
    _yield_to_others()
    try:
        encoder = MiniLmEncoder(Path(sys.argv[1]))
    except EncoderError as cause:
        raise SystemExit(str(cause)) from None
    asked = msgspec.json.decode(sys.stdin.buffer.read(), type=list[str])
    sys.stdout.buffer.write(msgspec.json.encode(encoder.encode(asked)))
