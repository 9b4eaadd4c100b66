"""Defines the digest and the size limit of a stored cover image (docs/develop/shop.md)."""

import hashlib
import re
from typing import Final

COVER_BYTES_MAX: Final = 512 * 1024
DIGEST: Final = re.compile(r"[0-9a-f]{64}")
# The health-check entry of suggestions that is NOT_SERVING while PostgreSQL lacks the image of a book's cover.
ALL_COVERS: Final = "all-covers"


def digest_of(image: bytes) -> str:
    return hashlib.sha256(image).hexdigest()
