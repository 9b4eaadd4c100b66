"""Defines the digest and the size limit of a stored cover image. docs/covers.md describes how covers are stored."""

import hashlib
import re
from typing import Final

COVER_BYTES_MAX: Final = 512 * 1024
DIGEST: Final = re.compile(r"[0-9a-f]{64}")


def digest_of(image: bytes) -> str:
    return hashlib.sha256(image).hexdigest()
