"""Tells whose backup a file is, so that a shop replaces and removes only its own.

A shop is identified by the fingerprint of its `order_id_key`, which a restore, a move and an upgrade all keep. A plain
backup contains that key. The shop cannot read an encrypted one, so that gets a label in its unencrypted header.

age has no field for a label, but its header has a 32-bit tag of each SSH key for which the file is encrypted. The label
is therefore one more recipient: an SSH public key that is a hash of the fingerprint, so that nobody has its secret key.
"""

import base64
import contextlib
import enum
import hashlib
import itertools
from pathlib import Path
from typing import Any, Final

import pyrage

from bookstore.backup import archive
from bookstore.errors import InvalidInputError
from utils.cluster.witnesses import fingerprint

ORDER_ID_KEY: Final = "secrets/order_id_key"
# RFC 8709: the type and the key, each after its length.
_SSH_KEY_PREFIX: Final = b"\0\0\0\x0bssh-ed25519\0\0\0\x20"
_SSH_STANZA: Final = b"\n-> ssh-ed25519 "
_HEADER_END: Final = b"\n---"
_HEADER_BYTES_MAX: Final = 64 * 1024


class Ownership(enum.Enum):
    THIS_SHOP = enum.auto()
    OTHER_SHOP = enum.auto()
    # The file is encrypted and has no label, like those of release 1.5 and earlier.
    UNKNOWN = enum.auto()
    NOT_A_BACKUP = enum.auto()


def shop_id(data_directory: Path) -> str:
    """Raises OSError."""
    return fingerprint((data_directory / ORDER_ID_KEY).read_text())


def label(shop: str) -> Any:
    """Returns the age recipient that marks an encrypted backup as that of the shop with this id."""
    return _recipient(_ssh_key(shop))


def owner_of(path: Path, shop: str) -> Ownership:
    """Reads only the start of the file. `shop` is this shop's id. Raises OSError."""
    if archive.is_encrypted(path):
        return _owner_by_label(path, shop)
    with contextlib.suppress(InvalidInputError), archive.reading(path, identities=()) as (_, parts):
        for name, pieces in parts:
            if name == ORDER_ID_KEY:
                key = next(pieces).decode(errors="replace")
                return Ownership.THIS_SHOP if fingerprint(key) == shop else Ownership.OTHER_SHOP
    return Ownership.NOT_A_BACKUP


def _owner_by_label(path: Path, shop: str) -> Ownership:
    with path.open("rb") as file:
        header = file.read(_HEADER_BYTES_MAX).partition(_HEADER_END)[0]
    if _SSH_STANZA not in header:
        return Ownership.UNKNOWN
    tag = base64.b64encode(hashlib.sha256(_ssh_key(shop)).digest()[:4]).rstrip(b"=")
    return Ownership.THIS_SHOP if _SSH_STANZA + tag in header else Ownership.OTHER_SHOP


def _ssh_key(shop: str) -> bytes:
    """Tries hashes until one is a point on the curve, as every second one is."""
    hashes = (hashlib.sha256(f"backup label {shop} {attempt}".encode()).digest() for attempt in itertools.count())
    return next(filter(_is_valid, (_SSH_KEY_PREFIX + point for point in hashes)))


def _is_valid(ssh_key: bytes) -> bool:
    try:
        _recipient(ssh_key)
    except pyrage.RecipientError:
        return False
    return True


def _recipient(ssh_key: bytes) -> Any:
    return pyrage.ssh.Recipient.from_str(f"ssh-ed25519 {base64.b64encode(ssh_key).decode()}")
