"""`python -m suggestions.model` downloads all-MiniLM-L6-v2 from the model hub and prints its directory.

The hub's client caches the files, so later calls need no network.
"""

from pathlib import Path
from typing import Final

from huggingface_hub import hf_hub_download, try_to_load_from_cache

from suggestions.encoder import EncoderError

REPOSITORY: Final = "sentence-transformers/all-MiniLM-L6-v2"
REVISION: Final = "1110a243fdf4706b3f48f1d95db1a4f5529b4d41"
# The built-in encoder needs only the first four files. The other six are for sentence-transformers.
FILES: Final = (
    "model.safetensors",
    "config.json",
    "tokenizer.json",
    "sentence_bert_config.json",
    "modules.json",
    "config_sentence_transformers.json",
    "tokenizer_config.json",
    "special_tokens_map.json",
    "vocab.txt",
    "1_Pooling/config.json",
)


def fetch() -> Path:
    """Returns the directory of the model files, downloading any that are not cached. Raises EncoderError."""
    try:
        paths = [_cached(name) or hf_hub_download(REPOSITORY, name, revision=REVISION) for name in FILES]
    except Exception as error:  # the hub client's errors have no common base class
        raise EncoderError(f"{REPOSITORY} cannot be downloaded from the model hub: {error}") from error
    return Path(paths[0]).parent


def _cached(name: str) -> str | None:
    """Returns the path of a cached file, or None. hf_hub_download would contact the hub even for a cached file."""
    path = try_to_load_from_cache(REPOSITORY, name, revision=REVISION)
    return path if isinstance(path, str) else None


if __name__ == "__main__":
    try:
        print(fetch())
    except EncoderError as cause:
        raise SystemExit(str(cause)) from None
