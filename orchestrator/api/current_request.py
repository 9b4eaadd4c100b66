"""Reads the JSON body and the Prefer header of the request that Flask is handling."""

import re
from typing import Any, Final

from flask import request
from werkzeug.http import parse_dict_header, parse_list_header, parse_options_header

from orchestrator.model import problems
from orchestrator.web.json_body import decode_object

WAIT_S_MAX: Final = 20
_MEDIA_TYPES: Final = ("application/json", "text/plain", "")
# The JSON decoder detects which of these encodings the body uses.
_CHARSETS: Final = ("utf-8", "utf8", "us-ascii", "utf-16", "utf-16le", "utf-16be")
_WAIT = re.compile(r"[0-9]{1,9}")


def request_body() -> dict[str, Any]:
    """Raises UnsupportedMediaType, BodyInvalid."""
    if request.mimetype not in _MEDIA_TYPES:
        raise problems.UnsupportedMediaType("The body should be application/json (or text/plain that holds JSON).")
    if request.mimetype_params.get("charset", "utf-8").lower() not in _CHARSETS:
        raise problems.UnsupportedMediaType("The body should be in UTF-8.")
    if request.headers.get("Content-Encoding", "identity").lower() != "identity":
        raise problems.UnsupportedMediaType("The body should not be compressed.")
    return decode_object(request.get_data())


def preferences() -> dict[str, str | None]:
    """Returns the values of the Prefer header (RFC 7240) by name, such as {"respond-async": None, "wait": "10"}."""
    found: dict[str, str | None] = {}
    for item in parse_list_header(request.headers.get("Prefer", "").lower()):
        preference, _parameters = parse_options_header(item)
        # Of a repeated preference, only the first counts (section 2).
        found = parse_dict_header(preference) | found
    return found


def preferred_wait_s() -> float:
    wait = preferences().get("wait") or ""
    return float(min(int(wait), WAIT_S_MAX)) if _WAIT.fullmatch(wait) else 0.0
