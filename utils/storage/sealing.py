"""Encrypts personal data with the shop's keys (AES-256-GCM). Logs, snapshots and tables hold only the ciphertext."""

import hashlib
import hmac
import secrets
from collections.abc import Sequence
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

_VERSION: Final = b"\x01"
_NONCE_BYTES: Final = 12


class CannotOpenError(Exception):
    """No key can decrypt the data: its key was removed, or it was encrypted for another owner."""


class Sealer:
    def __init__(self, keys: Sequence[str]) -> None:
        """The first key encrypts, and all keys decrypt. A key can be any unguessable string."""
        self._ciphers = [AESGCM(hmac.digest(key.encode(), b"sealing", hashlib.sha256)) for key in keys]
        self._nonce_keys = [hmac.digest(key.encode(), b"nonces", hashlib.sha256) for key in keys]

    def seal(self, data: bytes, owner: str) -> bytes:
        """Encrypts `data` and binds it to `owner`, such as an order id. Decryption requires the same owner."""
        return self._seal(data, owner, secrets.token_bytes(_NONCE_BYTES))

    def seal_deterministically(self, data: bytes, owner: str) -> bytes:
        """Like `seal`, but equal data of one owner has equal ciphertext, because the nonce is a keyed hash of both."""
        message = hashlib.sha256(owner.encode()).digest() + data
        nonce = hmac.digest(self._nonce_keys[0], message, hashlib.sha256)[:_NONCE_BYTES]
        return self._seal(data, owner, nonce)

    def _seal(self, data: bytes, owner: str, nonce: bytes) -> bytes:
        return _VERSION + nonce + self._ciphers[0].encrypt(nonce, data, owner.encode())

    def open(self, sealed: bytes, owner: str) -> bytes:
        """Decrypts `sealed`, or raises CannotOpenError."""
        version = sealed[:1]
        nonce = sealed[1 : 1 + _NONCE_BYTES]
        data = sealed[1 + _NONCE_BYTES :]
        if version == _VERSION and len(nonce) == _NONCE_BYTES:
            for cipher in self._ciphers:
                try:
                    return cipher.decrypt(nonce, data, owner.encode())
                except InvalidTag:
                    continue
        raise CannotOpenError
