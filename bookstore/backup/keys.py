"""The keys of encrypted backups, in the formats of age (https://age-encryption.org).

A backup needs only the public key, so the secret key can stay away from the shop's machine.
"""

import contextlib
import sys
from pathlib import Path
from typing import Any, Final

import pyrage

from bookstore.errors import InvalidInputError
from utils.storage.durable_files import create_file

_IDENTITY_PREFIX: Final = "AGE-SECRET-KEY-"
_FILE_BYTES_MAX: Final = 64 * 1024


def create_key(path: Path) -> str:
    """Writes a new secret key as age-keygen does, and returns its public key. Raises OSError if the file exists."""
    identity = pyrage.x25519.Identity.generate()
    create_file(path, [f"# public key: {identity.to_public()}\n{identity}\n".encode()])
    return str(identity.to_public())


def parse_recipients(text: str) -> list[Any]:
    """Parses public keys that are separated by commas or spaces. Raises InvalidInputError."""
    try:
        return [pyrage.x25519.Recipient.from_str(key) for key in text.replace(",", " ").split()]
    except pyrage.RecipientError:
        # The text is not repeated, because it may be a secret key.
        raise InvalidInputError("a public key starts with age1 and has 62 characters", argument="encrypt_to") from None


def is_key_file(path: Path) -> bool:
    """Raises OSError."""
    with path.open("rb") as file:
        lines = file.read(_FILE_BYTES_MAX).decode(errors="replace").splitlines()
    without_comments = (line for line in lines if line and not line.startswith("#"))
    return next(without_comments, "").startswith(_IDENTITY_PREFIX)


def read_identities(path: Path) -> list[Any]:
    """Reads the secret keys in a key file. The path "-" means standard input. Raises InvalidInputError or OSError."""
    with contextlib.nullcontext(sys.stdin.buffer) if path == Path("-") else path.open("rb") as file:
        words = file.read(_FILE_BYTES_MAX).decode(errors="replace").split()
    with contextlib.suppress(pyrage.IdentityError):
        if keys := [pyrage.x25519.Identity.from_str(word) for word in words if word.startswith(_IDENTITY_PREFIX)]:
            return keys
    raise InvalidInputError(f"{path} has no valid secret key", argument="identity")
