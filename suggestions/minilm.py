"""The MiniLM models in numpy: BERT layers, mean pooling and L2 normalisation.

It concatenates the tokens of several texts and computes attention for each text separately, so it needs no padding or
attention mask. Set OPENBLAS_NUM_THREADS=1: on a busy machine, one thread per core is ten times slower.
"""

import hashlib
import json
from collections.abc import Sequence
from itertools import accumulate, pairwise
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray
from safetensors import safe_open
from tokenizers import Tokenizer

from suggestions.encoder import ENGLISH, EncoderError, Model

# One large matrix product is faster than several small ones.
TEXTS_PER_PASS: Final = 8
# The activation is computed for this many tokens at a time, so that its intermediate arrays fit in the CPU's cache.
_GELU_ROWS: Final = 16
_WORDS: Final = "embeddings.word_embeddings.weight"

Array = NDArray[np.float32]


def check_weights(file: Path, model: Model) -> None:
    """Raises EncoderError if the file is unreadable or has the wrong checksum."""
    try:
        with file.open("rb") as stream:
            actual = hashlib.file_digest(stream, "sha256").hexdigest()
    except OSError as error:
        raise EncoderError(f"{file} cannot be read: {error.strerror}") from error
    if actual != model.weights_sha256:
        raise EncoderError(f"{file} has the sha256 {actual}, not {model.weights_sha256}")


class MiniLmEncoder:
    """The English model loads in about 0.5 s and takes 100 MB. Encoding 60 words takes about 50 ms on one core."""

    def __init__(self, directory: Path, model: Model = ENGLISH) -> None:
        weights = directory / "model.safetensors"
        check_weights(weights, model)
        config = json.loads((directory / "config.json").read_bytes())
        self._heads: int = config["num_attention_heads"]
        self._layers: int = config["num_hidden_layers"]
        self._epsilon: float = config["layer_norm_eps"]
        self._tokenizer: Any = Tokenizer.from_file(str(directory / "tokenizer.json"))
        # Use the same token limit as sentence-transformers. The settings in tokenizer.json would pad or truncate every
        # text to 128 tokens.
        limit = json.loads((directory / "sentence_bert_config.json").read_bytes())["max_seq_length"]
        self._tokenizer.enable_truncation(limit)
        self._tokenizer.no_padding()
        with safe_open(str(weights), framework="numpy") as file:
            names = [name for name in file.keys() if name.startswith(("embeddings.", "encoder."))]  # noqa: SIM118 (no mapping)
            self._weights: dict[str, Any] = {name: file.get_tensor(name) for name in names if name != _WORDS}
        # Most of a model is the vectors of its words, of which a text needs few. They are read from the file on demand.
        self._words: Any = safe_open(str(weights), framework="numpy").get_slice(_WORDS)  # type: ignore[no-untyped-call]

    def encode(self, texts: Sequence[str]) -> list[list[float]]:
        """Several threads may call it concurrently."""
        groups = (texts[start : start + TEXTS_PER_PASS] for start in range(0, len(texts), TEXTS_PER_PASS))
        return [vector.tolist() for group in groups for vector in self._encode(group)]

    def _encode(self, texts: Sequence[str]) -> list[Array]:
        tokens = [self._tokenizer.encode(text).ids for text in texts]
        spans = [slice(start, end) for start, end in pairwise(accumulate(map(len, tokens), initial=0))]
        states = np.concatenate([self._embed(ids) for ids in tokens])
        for number in range(self._layers):
            layer = f"encoder.layer.{number}"
            parts = [self._dense(f"{layer}.attention.self.{part}", states) for part in ("query", "key", "value")]
            context = np.concatenate([self._attend(*(part[span] for part in parts)) for span in spans])
            attended = self._dense(f"{layer}.attention.output.dense", context)
            states = self._normalise(f"{layer}.attention.output.LayerNorm", states + attended)
            inner = self._dense(f"{layer}.intermediate.dense", states)
            for start in range(0, len(inner), _GELU_ROWS):
                inner[start : start + _GELU_ROWS] = _gelu(inner[start : start + _GELU_ROWS])
            states = self._normalise(f"{layer}.output.LayerNorm", states + self._dense(f"{layer}.output.dense", inner))
        means = [states[span].mean(axis=0) for span in spans]
        return [np.divide(mean, np.linalg.norm(mean), dtype=np.float32) for mean in means]

    def _embed(self, ids: Sequence[int]) -> Array:
        weights = self._weights
        words = np.concatenate([self._words[token : token + 1] for token in ids])
        positions = weights["embeddings.position_embeddings.weight"][: len(ids)]
        kind = weights["embeddings.token_type_embeddings.weight"][0]
        return self._normalise("embeddings.LayerNorm", words + positions + kind)

    def _attend(self, *query_key_value: Array) -> Array:
        length, width = query_key_value[0].shape
        query, key, value = (part.reshape(length, self._heads, -1).transpose(1, 0, 2) for part in query_key_value)
        scores = query @ key.transpose(0, 2, 1) / np.sqrt(np.float32(width // self._heads))
        # Subtract the maximum before the softmax, so that the exponential cannot overflow.
        weights = np.exp(scores - scores.max(axis=-1, keepdims=True))
        weights /= weights.sum(axis=-1, keepdims=True)
        context: Array = (weights @ value).transpose(1, 0, 2).reshape(length, width)
        return context

    def _dense(self, name: str, states: Array) -> Array:
        result: Array = states @ self._weights[f"{name}.weight"].T + self._weights[f"{name}.bias"]
        return result

    def _normalise(self, name: str, states: Array) -> Array:
        centred = states - states.mean(axis=-1, keepdims=True)
        variance = np.square(centred).mean(axis=-1, keepdims=True)
        unit = centred / np.sqrt(variance + np.float32(self._epsilon))
        result: Array = unit * self._weights[f"{name}.weight"] + self._weights[f"{name}.bias"]
        return result


def _gelu(values: Array) -> Array:
    """The exact GELU, which the model was trained with, rather than the tanh approximation."""
    result: Array = values * np.float32(0.5) * (np.float32(1) + erf(values * np.float32(np.sqrt(0.5))))
    return result


def erf(values: Array) -> Array:
    """The error function, accurate to 4e-7 (Abramowitz and Stegun, Handbook of Mathematical Functions, 7.1.26)."""
    size = np.abs(values)
    t = np.float32(1) / (np.float32(1) + np.float32(0.3275911) * size)
    series = np.zeros_like(t)
    for coefficient in (1.061405429, -1.453152027, 1.421413741, -0.284496736, 0.254829592):
        series = (series + np.float32(coefficient)) * t
    result: Array = np.copysign(np.float32(1) - series * np.exp(-np.square(size)), values)
    return result
