"""The secret by which the processes of `make up` recognise each other's HTTP requests.

Their addresses cannot do that, because a local visitor and a tunnel connect from loopback, too.
"""

import hmac
from collections.abc import Iterable
from pathlib import Path
from typing import Final

HEADER: Final = b"launcher-token"


def header_from(token_file: str) -> dict[bytes, bytes]:
    """Returns the header for a request, or none without a file. Raises OSError."""
    return {HEADER: Path(token_file).read_bytes()} if token_file else {}


def is_in(headers: Iterable[tuple[bytes, bytes]], token: str) -> bool:
    """`headers` are in ASGI's form. An empty token matches no request."""
    return bool(token) and hmac.compare_digest(dict(headers).get(HEADER, b""), token.encode())
