from dataclasses import dataclass

from suggestions.encoder import ENGLISH, MODELS
from utils.config import variable
from utils.generative_ai.config import GenerativeAiConfig


@dataclass(frozen=True, kw_only=True)
class SuggestionsConfig(GenerativeAiConfig):
    node_id: str = variable("NODE_ID", default="suggestions")
    bind_host: str = variable("BIND_HOST", default="127.0.0.1")
    port: int = variable("PORT", default=50053, minimum=0, maximum=65535)
    database_url: str = variable("DATABASE_URL", secret=True)
    # host:port of each database node. The service reads the catalogue and the inventory from them.
    db_nodes: tuple[str, ...] = variable("DB_NODES")
    # The library that embeds books and search queries. Both produce the same vectors, so stored ones stay valid after a
    # change. sentence-transformers requires torch.
    embedder: str = variable("EMBEDDER", default="numpy", choices=("numpy", "sentence-transformers"))
    # Choose the multilingual model (480 MB instead of 90 MB) if most books are not in English. It always uses numpy.
    embedder_model: str = variable("EMBEDDER_MODEL", default=ENGLISH.name, choices=tuple(MODELS))
    # The directory of the model files. If it is empty, they are downloaded once from Hugging Face, or HF_ENDPOINT.
    embedder_dir: str = variable("EMBEDDER_DIR", default="")
