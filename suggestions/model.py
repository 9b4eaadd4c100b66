"""`python -m suggestions.model [NAME]` downloads an embedding model from the model hub and prints its directory.

The hub's client caches the files, so later calls need no network.
"""

import sys
from pathlib import Path
from typing import Final

from huggingface_hub import constants, hf_hub_download, try_to_load_from_cache

from suggestions.encoder import ENGLISH, MODELS, EncoderError, Model

# Users of a mirror set HF_HUB_ETAG_TIMEOUT to decades, but httpx2 raises an OverflowError beyond 24 days.
_TIMEOUT_MAX_S: Final = 86_400


def fetch(model: Model = ENGLISH) -> Path:
    """Returns the directory of the model files, downloading any that are not cached. Raises EncoderError."""
    constants.HF_HUB_ETAG_TIMEOUT = min(constants.HF_HUB_ETAG_TIMEOUT, _TIMEOUT_MAX_S)
    try:
        paths = [
            _cached(model, name) or hf_hub_download(model.repository, name, revision=model.revision)
            for name in model.files
        ]
    except Exception as error:  # the hub client's errors have no common base class
        raise EncoderError(f"{model.repository} cannot be downloaded from the model hub: {error}") from error
    return Path(paths[0]).parent


def _cached(model: Model, name: str) -> str | None:
    """Returns the path of a cached file, or None. hf_hub_download would contact the hub even for a cached file."""
    path = try_to_load_from_cache(model.repository, name, revision=model.revision)
    return path if isinstance(path, str) else None


if __name__ == "__main__":
    try:
        print(fetch(MODELS[sys.argv[1]] if sys.argv[1:] else ENGLISH))
    except EncoderError as cause:
        raise SystemExit(str(cause)) from None
