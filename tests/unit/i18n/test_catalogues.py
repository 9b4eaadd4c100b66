"""Checks the catalogues against the source code. `make messages` adds what they lack."""

import re

import pytest
from babel.messages.catalog import Catalog

from tests.support.pseudo_locale import pseudo_locale, untranslated
from utils.i18n.extract import source_messages
from utils.i18n.translation import LANGUAGES, _, catalogue, ngettext, use_locale


@pytest.fixture(scope="module")
def source() -> Catalog:
    return source_messages()


def entries(messages: Catalog) -> set[object]:
    """Only the messages of scripts are sent to the browser, so the kind of file matters."""
    return {
        (message.context, message.id, any(file.endswith(".js") for file, _line in message.locations))
        for message in messages
        if message.id
    }


def forms(text: object) -> tuple[str, ...]:
    return (text,) if isinstance(text, str) else tuple(text)


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_catalogue_has_exactly_the_messages_of_the_source(language: str, source: Catalog) -> None:
    assert entries(catalogue(language)) == entries(source)


@pytest.mark.parametrize("language", LANGUAGES)
def test_every_message_is_translated_with_the_same_placeholders(language: str) -> None:
    def placeholders(text: str) -> set[str]:
        # Any other use of the percent sign would raise an error when the message is shown.
        return set(re.findall(r"%\(\w+\)[sd]|%", text.replace("%%", "")))

    wrong = [
        english
        for message in catalogue(language)
        if message.id
        for english, translated in zip(forms(message.id), forms(message.string), strict=True)
        if not translated or message.fuzzy or placeholders(translated) != placeholders(english)
    ]
    assert wrong == []


@pytest.mark.parametrize(
    ("locale", "shown"),
    [("de-CH", "Ihr Warenkorb"), ("fr", "Votre panier"), ("es-MX", "Su cesta"), ("ja-JP", "Your basket")],
)
def test_the_locale_selects_the_language(locale: str, shown: str) -> None:
    with use_locale(locale):
        assert _("Your basket") == shown
    assert _("Your basket") == "Your basket"


def test_the_pseudo_locale_reveals_text_that_is_not_marked() -> None:
    with pseudo_locale() as locale, use_locale(locale):
        shown = " ".join([_("Your basket"), "Emma", ngettext("a parcel", "%(num)s parcels", 2)])
    assert untranslated(shown, "Emma") == ["parcels"]
