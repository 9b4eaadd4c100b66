"""HMACs with the shop's secret. The orchestrator stores a customer's hash in the order, and the shop searches by it."""

import hashlib
import hmac


def keyed_hash(secret: str, purpose: str, data: bytes) -> bytes:
    # `hmac.digest` releases the GIL even for a few bytes, which costs a busy orchestrator two thread switches.
    return hmac.new(secret.encode(), purpose.encode() + b"\0" + data, hashlib.sha256).digest()


def customer_hash(secret: str, contact: str) -> str:
    """Returns 32 hexadecimal digits. `contact` is an email address or a telephone number."""
    return keyed_hash(secret, "customer", contact.strip().lower().encode()).hex()[:32]
