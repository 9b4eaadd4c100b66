"""The importer infers a short book list's code page from the words in it, but does not guess if several would fit."""

import pytest

from bookstore.shop.book_lists.code_pages import guess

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
