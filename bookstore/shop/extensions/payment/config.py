"""Settings of the payment providers."""

import re
from dataclasses import dataclass

from utils.api.stripe_key import check_key, is_live_key
from utils.config import ConfigError, variable


@dataclass(frozen=True, kw_only=True)
class StripeConfig:
    """Without a key, the shop cannot use Stripe."""

    secret_key: str = variable("STRIPE_SECRET_KEY", default="", secret=True)  # It starts with "sk_" or "rk_".
    # Where requests to Stripe are sent, together with the key. Only tests change it.
    api_base: str | None = variable("STRIPE_API_BASE", default=None)

    def __post_init__(self) -> None:
        check_key(self.key)
        if self.api_base and not re.fullmatch(r"https?://[^\s/@]+/?", self.api_base):
            raise ConfigError("STRIPE_API_BASE must be an address without a path, such as http://127.0.0.1:12111")

    @property
    def key(self) -> str:
        return self.secret_key.strip()

    @property
    def is_live(self) -> bool:
        return is_live_key(self.key)
