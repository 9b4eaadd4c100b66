"""Decides whether a text is one email address. Forms accept only what the mailer can send to."""

import re
import unicodedata
from typing import Final

import idna

# RFC 5322's dot-atom, with the non-ASCII characters of RFC 6532. It has no character that could separate two addresses.
# The class lists the other characters, because a range over all of Unicode takes milliseconds to compile.
_ATOM: Final = r'[^\x00-\x20"(),.:;<>@\[\\\]\x7f-\xa0]+'
_LOCAL_PART: Final = re.compile(rf"{_ATOM}(\.{_ATOM})*")
_LENGTH_MAX: Final = 254
_TOP_LEVEL_DOMAIN: Final = re.compile(r"\.[^.@\s]{2,}\Z")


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


def is_email(text: str) -> bool:
    """Returns whether the text is a mailbox on the internet. In a form, "ann@example" is a typo, not a local host."""
    return mailbox(text) is not None and _TOP_LEVEL_DOMAIN.search(text) is not None
