"""Settings for generative AI, inherited by the config of each service that uses it."""

from dataclasses import dataclass
from typing import Final

from utils.config import variable

# The model's share of the time until an order's deadline. The rest is for the work before and after the prompt.
AI_SHARE: Final = 0.75
NEEDS_CHOICE: Final = "a live shop sends its customers' orders to Google only with GOOGLE_IN_LIVE_SHOP=on"


@dataclass(frozen=True, kw_only=True)
class LiveShopAiConfig:
    """The owner's choice. The orchestrator applies it to each order, and the services that have the key explain it."""

    # With "on", a live shop sends Google details of each order. The key alone is not enough, because it may have been
    # set for another program. With "off", `status` does not warn of the unused key.
    google_in_live_shop: str = variable("GOOGLE_IN_LIVE_SHOP", default="", choices=("on", "off"))

    @property
    def live_shop_uses_model(self) -> bool:
        return self.google_in_live_shop == "on"


@dataclass(frozen=True, kw_only=True)
class GenerativeAiConfig(LiveShopAiConfig):
    # Generative AI is disabled without a key.
    google_api_key: str = variable("GOOGLE_API_KEY", default="", secret=True)
    # Set this URL to send calls to a proxy or a fake server. If it is empty, calls go to Google.
    google_api_base_url: str = variable("GOOGLE_API_BASE_URL", default="")
    # The default is Google's alias for its newest small, fast model.
    google_model: str = variable("GOOGLE_MODEL", default="gemini-flash-lite-latest")
    # The longest time that an order waits for the model. If you raise it, raise VERIFICATION_TIMEOUT_S in proportion.
    ai_timeout_s: float = variable("AI_TIMEOUT_S", default=3.0, minimum=0.05, maximum=30)
    # At most this many calls to the model run concurrently. Further orders proceed without the model.
    ai_calls_max: int = variable("AI_CALLS_MAX", default=64, minimum=1, maximum=256)
