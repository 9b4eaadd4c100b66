"""Settings of fraud detection."""

import re
from dataclasses import dataclass

from utils.config import ConfigError, variable
from utils.generative_ai.config import GenerativeAiConfig


@dataclass(frozen=True, kw_only=True)
class FraudDetectionConfig(GenerativeAiConfig):
    node_id: str = variable("NODE_ID", default="fraud_detection")
    bind_host: str = variable("BIND_HOST", default="127.0.0.1")
    port: int = variable("PORT", default=50051, minimum=1, maximum=65_535)
    # Customers and cards are hashed with this key. If the key is empty, the process generates a random key.
    fraud_key: str = variable("FRAUD_KEY", default="", secret=True)
    # An order is rejected at FRAUD_REJECT_SCORE or above, and flagged for manual review from FRAUD_REVIEW_SCORE.
    fraud_reject_score: int = variable("FRAUD_REJECT_SCORE", default=80, minimum=1, maximum=100)
    fraud_review_score: int = variable("FRAUD_REVIEW_SCORE", default=60, minimum=1, maximum=100)
    # The most that the generative model can add to the score. Even with a higher setting, the model's share stays below
    # FRAUD_REJECT_SCORE.
    fraud_ai_weight_max: int = variable("FRAUD_AI_WEIGHT_MAX", default=30, minimum=0, maximum=50)
    # An order for this many copies of one title is rejected.
    fraud_copies_max: int = variable("FRAUD_COPIES_MAX", default=100, minimum=2)
    # Maps card number prefixes of up to 8 digits to the issuer's country, as in "423456=EE,512345=DE". Such BIN lists
    # are commercial, so none is included. Without a list, only bank accounts have a known country.
    fraud_card_countries: tuple[str, ...] = variable("FRAUD_CARD_COUNTRIES", default=())
    fraud_window_s: float = variable("FRAUD_WINDOW_S", default=60.0, minimum=1, maximum=86_400)
    # The velocity check counts the orders within FRAUD_WINDOW_S. It tracks at most FRAUD_WINDOW_KEYS_MAX customers, and
    # as many cards and accounts. The least recently seen entry is evicted first.
    fraud_window_keys_max: int = variable("FRAUD_WINDOW_KEYS_MAX", default=20_000, minimum=1)
    # A card stays linked for FRAUD_LINK_WINDOW_S to the contact and the address that used it. At most
    # FRAUD_LINK_KEYS_MAX contacts and addresses are tracked.
    fraud_link_window_s: float = variable("FRAUD_LINK_WINDOW_S", default=86_400.0, minimum=1, maximum=604_800)
    fraud_link_keys_max: int = variable("FRAUD_LINK_KEYS_MAX", default=10_000, minimum=1)

    def __post_init__(self) -> None:
        """Raises ConfigError."""
        if not all(re.fullmatch("[0-9]{1,8}=[A-Z]{2}", pair) for pair in self.fraud_card_countries):
            raise ConfigError("FRAUD_CARD_COUNTRIES must be a comma-separated list such as 423456=EE")
