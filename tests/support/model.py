"""Provides the real embedding model, downloaded from the model hub."""

import functools
from pathlib import Path

import httpx
from huggingface_hub import constants

from suggestions.encoder import ENGLISH, EncoderError
from suggestions.minilm import MiniLmEncoder
from suggestions.model import _cached, fetch
from tests.support.needs import skip_without


@functools.cache
def _fetched() -> Path | EncoderError:
    """Remembers a failure too, so that only one test waits for the hub."""
    try:
        if not all(_cached(ENGLISH, name) for name in ENGLISH.files):
            # The hub's client would retry for minutes behind a firewall that drops packets.
            httpx.head(constants.ENDPOINT, timeout=10)
        return fetch()
    except httpx.TransportError as error:
        return EncoderError(f"the model hub is unreachable: {error}")
    except EncoderError as error:
        return error


def model_files() -> Path:
    outcome = _fetched()
    if isinstance(outcome, EncoderError):
        skip_without("hub", str(outcome))
    return outcome


@functools.cache
def encoder() -> MiniLmEncoder:
    return MiniLmEncoder(model_files())
