"""Finds the links in a text that the owner wrote: a bare web address, or `[label](target)`.

A target is an http, https or mailto address, or a path in the shop. Anything else stays text.
"""

import re
from typing import Final

from markupsafe import Markup

_CHARACTER: Final = r"[^\s()<>\[\]\"\\]"
# An address may contain a pair of parentheses, as many in Wikipedia do.
_REST: Final = rf"(?:{_CHARACTER}|\({_CHARACTER}*\))*"
_WEB: Final = rf"(?ai:https?)://\w{_REST}"
# Browsers read "//host" and "/\host" as another site.
_TARGET: Final = rf"{_WEB}|(?ai:mailto):\w{_REST}|/(?!/){_REST}"
# The punctuation after a bare address belongs to the sentence.
_LINK: Final = re.compile(rf"\[(?P<label>[^\[\]\n]+)\]\((?P<target>{_TARGET})\)|\b{_WEB}(?<![.,;:!?'’“”«»])")


def as_html(text: str, origin: str = "") -> Markup:
    """Escapes the text. `origin` is put before the shop's own paths."""
    parts: list[str] = []
    end = 0
    for link in _LINK.finditer(text):
        anchor = Markup('<a href="{}">{}</a>').format(_address(link, origin), link["label"] or link[0])
        parts += (text[end : link.start()], anchor)
        end = link.end()
    return Markup().join((*parts, text[end:]))


def as_text(text: str, origin: str = "") -> str:
    """Writes each link as "label (address)"."""
    return _LINK.sub(lambda link: f"{link['label']} ({_address(link, origin)})" if link["label"] else link[0], text)


def _address(link: re.Match[str], origin: str) -> str:
    target = link["target"] or link[0]
    return origin + target if target.startswith("/") else target
