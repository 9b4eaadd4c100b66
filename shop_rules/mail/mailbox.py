"""Decides whether a text is one email address."""

import re
import unicodedata
from typing import Final

import idna

# RFC 5322's dot-atom, with the non-ASCII characters of RFC 6532. It has no character that could separate two addresses.
_ATOM: Final = r"[A-Za-z0-9!#$%&'*+/=?^_`{|}~\u00a1-\U0010ffff-]+"
_LOCAL_PART: Final = re.compile(rf"{_ATOM}(\.{_ATOM})*")
_LENGTH_MAX: Final = 254


def mailbox(text: str) -> str | None:
    """Returns the address with its domain in ASCII, or None unless the text is exactly one address."""
    local_part, _, domain = unicodedata.normalize("NFC", text.strip()).partition("@")
    if not (_LOCAL_PART.fullmatch(local_part) and local_part.isprintable()):
        return None
    try:
        # Python's own codec implements IDNA 2003, which turns straße.example into another owner's strasse.example.
        address = f"{local_part}@{idna.encode(domain.removesuffix('.'), uts46=True).decode()}"
    except UnicodeError:
        return None
    return address if len(address.encode()) <= _LENGTH_MAX else None
