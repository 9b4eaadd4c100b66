"""The importer infers a short book list's code page from the words in it, but does not guess if several would fit."""

import io

import pytest

from bookstore.book_lists.code_pages import guess
from bookstore.shop.books.imports import read_list
from tests.unit.book_lists.reading import values

LISTS = {
    "Emily Brontë": ("cp1252",),
    "Les Misérables\nCien años de soledad, Gabriel García Márquez\nIt’s me, 14 €": ("cp1252", "mac_roman"),
    "Der Prozeß\nDie Räuber\nGrüne Märchen, Jörg Müller": ("cp1252", "cp850", "mac_roman"),
    "Śledztwo, Stanisław Lem\nKsięgi Jakubowe": ("cp1250",),
    "Osudy dobrého vojáka Švejka, Jaroslav Hašek\nVálka s mloky, Karel Čapek\nPříběhy": ("cp1250",),
    "Tõde ja õigus\nMees, kes teadis ussisõnu, Andrus Kivirähk\nŽanna d'Arc": ("cp1257",),
    "Tõde ja õigus; 12,90 €\nRehepapp, Andrus Kivirähk": ("cp1252", "cp1257"),
    "Rehepapp, Andrus Kivirähk; 14,90 €": ("cp1252", "cp1257"),
    "Война и мир, Лев Толстой\nИдиот, Фёдор Достоевский": ("cp1251", "cp866", "koi8_r"),
    "Οδύσσεια, Όμηρος": ("cp1253",),
}


@pytest.mark.parametrize(("text", "code_page"), [(text, page) for text, pages in LISTS.items() for page in pages])
def test_the_code_page_is_guessed_from_the_words(text: str, code_page: str) -> None:
    found = guess(text.encode(code_page))
    assert found is not None
    assert found[1] == text


def test_an_ambiguous_code_page_is_not_guessed() -> None:
    """The byte 0x89 is ë in DOS code pages and â in Mac Roman."""
    assert guess(b"Bront\x89") is None


WESTERN_TITLES = (
    "Winter Ferry", "‘Salem’s Lot’ – a novel…", "¿Qué? ¡Sí!", "9½ Weeks • 5 × 8", "„Faust“ Nº 5", "Brontë",
    "Nesbø García Molière Muñoz",
)  # fmt: skip


@pytest.mark.parametrize(
    ("title", "price", "code_page", "currency", "locale"),
    [
        *((title, "£7.99", "cp1252", "GBP", "en-GB") for title in WESTERN_TITLES),
        *((title, "7.99", "cp1252", "USD", "en") for title in WESTERN_TITLES),
        ("Winter Ferry", "£7.99", "cp850", "GBP", "en-GB"),
        ("Les Misérables", "£7.99", "mac_roman", "GBP", "en-GB"),
        ("Winter Ferry", "¥799", "cp1252", "JPY", "en"),
        ("Łódź", "7.99", "cp1250", "GBP", "en-GB"),
        ("Čapek", "7.99", "cp1250", "CZK", "cs"),
        ("Petőfi", "7.99 €", "cp1250", "EUR", "hu-HU"),
    ],
)
def test_the_shops_currency_and_language_count_first(
    title: str, price: str, code_page: str, currency: str, locale: str
) -> None:
    file = io.BytesIO(f"Title,Price,Qty\r\n{title},{price},3\r\n".encode(code_page))
    assert values(read_list(file, currency=currency, locale=locale), "title", "price_cents") == [(title, 799)]
