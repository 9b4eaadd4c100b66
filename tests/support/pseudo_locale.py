"""A pseudo-translation without ASCII letters. A word in ASCII that remains is data, or was never marked."""

import functools
import re
import string
from collections.abc import Iterator
from contextlib import contextmanager
from unittest import mock

from babel.messages.catalog import Catalog

from utils.i18n import translation

_real = translation.catalogue
_SMALL = "áƀçðéƒĝĥíĵķĺɱñóþǫŕšţúṽŵẋýž"
_LETTERS = str.maketrans(string.ascii_letters, _SMALL + _SMALL.upper())


def pseudo(text: str) -> str:
    """Returns the pseudo-translation of a text. Placeholders stay."""
    return re.sub(r"(%\(\w+\)[sd])|[A-Za-z]", lambda match: match[1] or match[0].translate(_LETTERS), text)


@contextmanager
def pseudo_locale() -> Iterator[str]:
    """Replaces the German catalogue in this process, and yields the locale to give to a shop.

    Dates and the names of countries and languages do not come from a catalogue, so they are in real German.
    """
    try:
        with mock.patch.object(translation, "catalogue", lambda name: _catalogue() if name == "de" else _real(name)):
            _clear_caches()
            yield "de-DE"
    finally:
        _clear_caches()


def untranslated(text: str, *data: str) -> list[str]:
    """Returns the ASCII words of `text` that are not in `data`. Addresses, ids and single letters do not count."""
    known = set(_words(" ".join(data)))
    return sorted(set(_words(re.sub(r"\S*(://|@)\S*", " ", text))) - known)


def _words(text: str) -> list[str]:
    return re.findall(r"\b[a-z]{2,}\b", text.lower())


@functools.cache
def _catalogue() -> Catalog:
    catalogue = Catalog("de")
    # Extracting the source's messages takes seconds. A test checks that the German catalogue has exactly those.
    for message in _real("de"):
        if message.id:
            text = pseudo(message.id) if isinstance(message.id, str) else tuple(map(pseudo, message.id))
            catalogue.add(message.id, text, message.locations, context=message.context)
    return catalogue


def _clear_caches() -> None:
    translation.script_messages.cache_clear()
    translation._translations.cache_clear()
