"""all-MiniLM-L6-v2 on torch. Only the container image of the suggestions service includes torch."""

from collections.abc import Sequence
from importlib import import_module
from pathlib import Path

from suggestions.encoder import ENGLISH, EncoderError
from suggestions.minilm import check_weights


class SentenceTransformersEncoder:
    """Loading takes 10 to 20 s the first time."""

    def __init__(self, directory: Path) -> None:
        check_weights(directory / "model.safetensors", ENGLISH)
        try:
            sentence_transformers = import_module("sentence_transformers")
        except ImportError as error:
            raise EncoderError(f"sentence-transformers cannot be imported: {error}") from error
        self._model = sentence_transformers.SentenceTransformer(str(directory), device="cpu")

    def encode(self, texts: Sequence[str]) -> list[list[float]]:
        vectors = self._model.encode(list(texts), normalize_embeddings=True, show_progress_bar=False)
        return [vector.tolist() for vector in vectors]
