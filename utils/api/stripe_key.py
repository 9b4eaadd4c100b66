"""Recognises Stripe's secret keys. The launcher checks one before it stores it, and the shop before it uses it."""

import re

from utils.config import ConfigError


def check_key(key: str) -> None:
    """Raises ConfigError, which never quotes the key. An empty key passes, because it turns Stripe off."""
    if key and not re.fullmatch(r"[sr]k_(live|test)_[A-Za-z0-9_]+", key):
        found = "is a publishable key" if key.startswith("pk_") else "is not a Stripe key"
        raise ConfigError(f"STRIPE_SECRET_KEY {found}: use the secret key, which starts with sk_test_ or sk_live_")


def is_live_key(key: str) -> bool:
    return key.startswith(("sk_live_", "rk_live_"))
