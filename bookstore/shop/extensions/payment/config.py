"""Settings of the payment providers."""

import re
from dataclasses import dataclass

from utils.config import ConfigError, variable


@dataclass(frozen=True, kw_only=True)
class StripeConfig:
    """Without a key, the shop cannot use Stripe."""

    secret_key: str = variable("STRIPE_SECRET_KEY", default="", secret=True)  # It starts with "sk_" or "rk_".
    # Where requests to Stripe are sent, together with the key. Only tests change it.
    api_base: str | None = variable("STRIPE_API_BASE", default=None)

    def __post_init__(self) -> None:
        if self.key and not re.fullmatch(r"[sr]k_(live|test)_[A-Za-z0-9_]+", self.key):
            found = "is a publishable key" if self.key.startswith("pk_") else "is not a Stripe key"
            raise ConfigError(f"STRIPE_SECRET_KEY {found}: use the secret key, which starts with sk_test_ or sk_live_")
        if self.api_base and not re.fullmatch(r"https?://[^\s/@]+/?", self.api_base):
            raise ConfigError("STRIPE_API_BASE must be an address without a path, such as http://127.0.0.1:12111")

    @property
    def key(self) -> str:
        return self.secret_key.strip()

    @property
    def is_live(self) -> bool:
        return self.key.startswith(("sk_live_", "rk_live_"))
