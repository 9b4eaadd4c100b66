"""Texts as the clients of release 1.1 stored them, which must still open."""

from typing import TypeVar

from utils.domain.personal import with_personal_texts
from utils.storage.sealed_texts import seal_text
from utils.storage.sealing import Sealer

_T = TypeVar("_T")


def seal_texts(change: _T, order_id: str, sealer: Sealer) -> _T:
    """Encrypts the `Personal` texts with the addresses' key."""
    return with_personal_texts(change, lambda text: seal_text(text, order_id, sealer))
