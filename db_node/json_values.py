"""Reads the JSON values that the database itself needs. A client may have written any text to their keys."""

import re
from itertools import accumulate
from typing import Final, TypeVar

import msgspec

from utils.db_client.keys import DETAILS_PREFIX, IDENTITY_KEY, refusal_of_plain_write
from utils.domain.order import TITLE_LENGTH_MAX
from utils.domain.shop_identity import ShopIdentity

_T = TypeVar("_T")
# The decoder recurses. Its own limit depends on the stack and on Python's version, so replicas would disagree about it.
_READ_DEPTH_MAX: Final = 32
# Releases up to 1.4 decode a book's details at any depth, and crash near Python's recursion limit of 1,000.
_RELEASED_DEPTH_MAX: Final = 900
# A string matches as a whole, even without its closing quote, so that only the brackets outside strings count.
_TOKEN: Final = re.compile(r'"(?:[^"\\]+|\\.)*"?|[][{}]')
_STEPS: Final = {"[": 1, "{": 1, "]": -1, "}": -1}


class _Details(msgspec.Struct):
    title: str = ""


def title_in(details: str) -> str:
    """Returns a title that the queue can store, or "" if the details have none or are unreadable."""
    decoded = _decode(details, _Details)
    return decoded.title.replace("\0", "")[:TITLE_LENGTH_MAX] if decoded else ""


def is_identity(text: str) -> bool:
    return _decode(text, ShopIdentity) is not None


def is_live_identity(text: str) -> bool:
    decoded = _decode(text, ShopIdentity)
    return decoded is not None and decoded.is_live


def accepted_losses_in(identity: str) -> dict[str, int]:
    """Returns the queue's position at each store's last accepted loss, or none if the identity is unreadable."""
    decoded = _decode(identity, ShopIdentity)
    return decoded.accepted if decoded else {}


def why_refused(key: str, text: str) -> str:
    """Returns "" unless a client's write of the text would stop the shop, or crash a replica of an earlier release."""
    if key.startswith(DETAILS_PREFIX) and _depth(text) > _RELEASED_DEPTH_MAX:
        return f"{key} holds JSON that is nested at most {_RELEASED_DEPTH_MAX} deep"
    # The queue writes the identity through the witness, so not even a client's transaction may.
    if key == IDENTITY_KEY:
        return refusal_of_plain_write(key)
    return ""


def _decode(text: str, kind: type[_T]) -> _T | None:
    if _depth(text) > _READ_DEPTH_MAX:
        return None
    try:
        return msgspec.json.decode(text, type=kind)
    except msgspec.DecodeError:
        return None


def _depth(text: str) -> int:
    """Returns how deep a JSON object is nested. The decoder refuses any other text at its first character."""
    if not text.lstrip().startswith("{"):
        return 0
    return max(accumulate(_STEPS.get(token, 0) for token in _TOKEN.findall(text)))
