"""Separates what a query is about from the words with which a customer asks for it."""

from typing import Final

from utils.domain import spelling

# Everything in the shop is a book, so these words select only the titles that happen to have them. The other lines have
# the stop words of the storefront's languages, of which PostgreSQL drops only the English ones. A word that is also a
# topic in English, such as "Roman", is not listed.
STOP_WORDS: Final = frozenset(
    """
    book books novel novels story stories buch bucher buecher romane livre livres libro libros novela novelas
    a about an on the
    das dem den der ein eine fur mit uber ueber und von zu zum zur
    au aux de des du en et la le les pour sur un une
    acerca con del el las los para sobre una y
    """.split()  # noqa: SIM905
)


def topic_of(text: str) -> str:
    """Returns "war" for "books about war". A text that has no other words stays as it is."""
    return " ".join(word for word in text.split() if spelling.key(word) not in STOP_WORDS) or text
