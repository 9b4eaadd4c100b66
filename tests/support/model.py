"""Provides the real embedding model, downloaded from the model hub."""

import functools
from pathlib import Path

from suggestions.encoder import EncoderError
from suggestions.minilm import MiniLmEncoder
from suggestions.model import fetch
from tests.support.needs import skip_without


def model_files() -> Path:
    try:
        return fetch()
    except EncoderError as error:
        skip_without("hub", str(error))


@functools.cache
def encoder() -> MiniLmEncoder:
    return MiniLmEncoder(model_files())
