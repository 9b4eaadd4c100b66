"""The interface of the encoders, which turn texts into vectors."""

from collections.abc import Sequence
from typing import Final, Protocol

# The model's name is part of every stored vector's key, because vectors of different models cannot be compared.
MODEL: Final = "all-MiniLM-L6-v2"
DIMENSIONS: Final = 384


class EncoderError(Exception):
    """The model cannot be loaded, for example because a file is missing or has the wrong checksum."""


class Encoder(Protocol):
    def encode(self, texts: Sequence[str]) -> list[list[float]]:
        """Returns a unit vector for each text, in order. Blocks the calling thread."""
