"""Translates what customers read, with the gettext catalogues in `locale`. Text without a translation stays English.

The language belongs to the current thread or task, and is English outside `use_locale`. A message is a whole sentence
with named placeholders, such as "Only %(count)s left". A literal percent sign is written "%%".
"""

import functools
import io
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from gettext import GNUTranslations, NullTranslations
from pathlib import Path
from typing import TYPE_CHECKING, Final

from babel import Locale

if TYPE_CHECKING:
    from babel.messages.catalog import Catalog

CATALOGUES: Final = Path(__file__).with_name("locale")
ENGLISH: Final = "en"
# The languages that have a catalogue.
LANGUAGES: Final = ("de", "es", "fr")

_locale: ContextVar[str] = ContextVar("locale", default=ENGLISH)


def language_of(locale: str) -> str:
    """Returns the language that customers read in a shop with this language tag: "de" for "de-CH", "en" for "ja"."""
    language = locale.partition("-")[0].lower()
    return language if language in LANGUAGES else ENGLISH


@contextmanager
def use_locale(locale: str) -> Iterator[None]:
    """Translates into the language of this tag while the block runs."""
    token = _locale.set(locale)
    try:
        yield
    finally:
        _locale.reset(token)


def current_language() -> str:
    return language_of(_locale.get())


def names_locale() -> Locale:
    """Returns the locale for the names of countries, languages and months, which must match the text around them."""
    locale = Locale.parse(_locale.get(), sep="-")
    language = current_language()
    return locale if locale.language == language else Locale(language)


def _(message: str, /, **values: object) -> str:
    return current_translations().gettext(message) % values


def pgettext(context: str, message: str, /, **values: object) -> str:
    """`context` tells a translator which meaning a short text has."""
    return current_translations().pgettext(context, message) % values


def ngettext(singular: str, plural: str, count: int, /, **values: object) -> str:
    """The placeholder `num` is the count, as in Jinja."""
    return current_translations().ngettext(singular, plural, count) % {"num": count, **values}


def N_(message: str) -> str:
    """Marks a text in a constant for the catalogues. Pass it to `_` when it is shown."""
    return message


@functools.cache
def script_messages(language: str) -> dict[str, str | list[str]]:
    """Returns the translations that frontend/page/js/i18n.js needs, in its format."""
    messages: dict[str, str | list[str]] = {}
    for message in catalogue(language):
        if message.id and any(file.endswith(".js") for file, _line in message.locations):
            key = message.id if isinstance(message.id, str) else message.id[0]
            text = message.string if isinstance(message.string, str) else list(message.string or ())
            messages[f"{message.context}\x04{key}" if message.context else key] = text
    return messages


def catalogue(language: str) -> "Catalog":
    # Babel's tools for catalogues are slow to import, and English text needs none of them.
    from babel.messages import catalog, pofile  # noqa: PLC0415

    if language == ENGLISH:
        return catalog.Catalog(ENGLISH)
    with (CATALOGUES / f"{language}.po").open("rb") as file:
        return pofile.read_po(file, language)


def current_translations() -> NullTranslations:
    return _translations(current_language())


@functools.cache
def _translations(language: str) -> NullTranslations:
    if language == ENGLISH:
        return NullTranslations()
    from babel.messages.mofile import write_mo  # noqa: PLC0415

    # Compiling takes milliseconds, so there are no .mo files that could be out of date.
    compiled = io.BytesIO()
    write_mo(compiled, catalogue(language))
    compiled.seek(0)
    return GNUTranslations(compiled)
