"""Derives order ids, request fingerprints, and the hashes of customers and clients.

They are HMACs, so nobody without the secret can predict them or test a guess against them.
"""

import contextlib
import ipaddress
import re
import secrets
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from orchestrator.model.problems import KeyInvalid
from orchestrator.model.stages import payment_method_of
from utils.domain.keyed_hashes import customer_hash, keyed_hash

KEY_LENGTH_MAX: Final = 255
_IDEMPOTENCY_KEY = re.compile(r"[!-~]+")


class Client(msgspec.Struct, frozen=True):
    """Where a request came from."""

    address: str = ""
    # The request's Origin and Host headers, which have not been checked.
    origin: str = ""
    host: str = ""


class Identities:
    """Computes the keyed hashes that identify orders, requests, customers and clients.

    All orchestrators must have the same secret, and keep it across restarts.
    """

    def __init__(self, secret: str) -> None:
        self._secret = secret

    def order_id(self, idempotency_key: str | None) -> str:
        """Returns 32 hex digits, derived from the idempotency key or random if there is none. Raises KeyInvalid."""
        if idempotency_key is None:
            return secrets.token_hex(16)
        if len(idempotency_key) > KEY_LENGTH_MAX or not _IDEMPOTENCY_KEY.fullmatch(idempotency_key):
            raise KeyInvalid(f"Idempotency-Key should be 1 to {KEY_LENGTH_MAX} printable ASCII characters, no spaces")
        return keyed_hash(self._secret, "order id", idempotency_key.encode()).hex()[:32]

    def fingerprint(self, body: Mapping[str, Any]) -> bytes:
        """Returns a 32-byte hash of the body, excluding the CVV and, for a real payment method, all card and bank data.

        The hash reveals when an idempotency key is reused for a different order.
        """
        named = dict(body)
        if (method := payment_method_of(body)) and not method.is_simulated:
            named.pop("creditCard", None)
            named.pop("bankAccount", None)
        elif isinstance(card := named.get("creditCard"), dict):
            named["creditCard"] = {name: value for name, value in card.items() if name != "cvv"}
        return keyed_hash(self._secret, "fingerprint", msgspec.json.encode(named, order="sorted"))

    def customer_hash(self, contact: str) -> str:
        return customer_hash(self._secret, contact)

    def client_hash(self, address: str) -> str:
        """Returns 32 hexadecimal digits. An IPv6 client counts as its /64, in which it can use any address."""
        with contextlib.suppress(ValueError):
            ipv6 = ipaddress.IPv6Address(address)
            address = str(ipv6.ipv4_mapped or ipaddress.IPv6Network((int(ipv6), 64), strict=False))
        return keyed_hash(self._secret, "client", address.encode()).hex()[:32]
