"""The embedding models, and the interface of the encoders that run them to turn texts into vectors."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

DIMENSIONS: Final = 384
# The numpy encoder needs only the first group. sentence-transformers needs both.
_NUMPY_FILES: Final = ("model.safetensors", "config.json", "tokenizer.json", "sentence_bert_config.json")
_TORCH_FILES: Final = (
    "modules.json",
    "config_sentence_transformers.json",
    "tokenizer_config.json",
    "special_tokens_map.json",
    "vocab.txt",
    "1_Pooling/config.json",
)


@dataclass(frozen=True, kw_only=True)
class Model:
    # The name is part of every stored vector's key, because vectors of different models cannot be compared.
    name: str
    # The weights are pinned, because different ones would invalidate the stored vectors.
    revision: str
    weights_sha256: str
    # A search omits the books whose cosine distance from the query exceeds this. A lower value would lose good matches,
    # and a higher one would add books to off-topic queries such as "garden hose".
    distance_max: float
    runs_on_torch: bool

    @property
    def repository(self) -> str:
        return f"sentence-transformers/{self.name}"

    @property
    def files(self) -> tuple[str, ...]:
        return _NUMPY_FILES + _TORCH_FILES if self.runs_on_torch else _NUMPY_FILES

    def uses_torch(self, embedder: str) -> bool:
        """Returns True if sentence-transformers runs this model, given the value of EMBEDDER."""
        return embedder == "sentence-transformers" and self.runs_on_torch


ENGLISH: Final = Model(
    name="all-MiniLM-L6-v2",
    revision="1110a243fdf4706b3f48f1d95db1a4f5529b4d41",
    weights_sha256="53aa51172d142c89d9012cce15ae4d6cc0ca6895895114379cacb4fab128d9db",
    distance_max=0.8,
    runs_on_torch=True,
)
MULTILINGUAL: Final = Model(
    name="paraphrase-multilingual-MiniLM-L12-v2",
    revision="e8f8c211226b894fcb81acc59f3b34ba3efd5f42",
    weights_sha256="eaa086f0ffee582aeb45b36e34cdd1fe2d6de2bef61f8a559a1bbc9bd955917b",
    distance_max=0.7,
    # The numpy encoder leaves the 380 MB of word embeddings on disk, which keeps the service within its memory limit.
    runs_on_torch=False,
)
MODELS: Final = {model.name: model for model in (ENGLISH, MULTILINGUAL)}
MODEL: Final = ENGLISH.name


class EncoderError(Exception):
    """The model cannot be loaded, for example because a file is missing or has the wrong checksum."""


class Encoder(Protocol):
    def encode(self, texts: Sequence[str]) -> list[list[float]]:
        """Returns a unit vector for each text, in order. Blocks the calling thread."""
