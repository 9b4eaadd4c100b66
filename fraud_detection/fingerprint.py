"""Keyed hashes of customers, cards and accounts, which let the detector count them without storing them."""

import hashlib


class Fingerprints:
    def __init__(self, secret: str) -> None:
        self._key = hashlib.blake2b(secret.encode(errors="surrogateescape"), digest_size=32).digest()

    def of(self, kind: str, value: str) -> bytes:
        """Returns a 16-byte hash that ignores whitespace and case."""
        canonical = "".join(value.split()).casefold()
        return hashlib.blake2b(f"{kind}:{canonical}".encode(), key=self._key, digest_size=16).digest()
