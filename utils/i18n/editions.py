"""Translates the usual English names of a book's format and condition. Any other text stays as the bookseller wrote it.

frontend/page/js/editions.js does the same in the browser. A test compares the two.
"""

from utils.domain import spelling
from utils.i18n.translation import pgettext


def term_text(text: str) -> str:
    """Returns a format or a condition in the current language."""
    key = spelling.key(text)
    return next((own for term, own in terms().items() if own != term and spelling.key(term) == key), text)


def edition_text(book_format: str, condition: str) -> str:
    """Returns what distinguishes two items with the same title, such as "Paperback, Used - Good". It may be empty."""
    return ", ".join(map(term_text, filter(None, (book_format, condition))))


def terms() -> dict[str, str]:
    """Returns each English term with its translation."""
    return {
        "Paperback": pgettext("book format", "Paperback"),
        "Softcover": pgettext("book format", "Softcover"),
        "Mass market paperback": pgettext("book format", "Mass market paperback"),
        "Hardcover": pgettext("book format", "Hardcover"),
        "Hardback": pgettext("book format", "Hardback"),
        "Board book": pgettext("book format", "Board book"),
        "Audiobook": pgettext("book format", "Audiobook"),
        "E-book": pgettext("book format", "E-book"),
        "New": pgettext("book condition", "New"),
        "Like new": pgettext("book condition", "Like new"),
        "As new": pgettext("book condition", "As new"),
        "Fine": pgettext("book condition", "Fine"),
        "Near fine": pgettext("book condition", "Near fine"),
        "Very good": pgettext("book condition", "Very good"),
        "Good": pgettext("book condition", "Good"),
        "Acceptable": pgettext("book condition", "Acceptable"),
        "Fair": pgettext("book condition", "Fair"),
        "Poor": pgettext("book condition", "Poor"),
        "Used": pgettext("book condition", "Used"),
        "Used - Like New": pgettext("book condition", "Used - Like New"),
        "Used - Very Good": pgettext("book condition", "Used - Very Good"),
        "Used - Good": pgettext("book condition", "Used - Good"),
        "Used - Acceptable": pgettext("book condition", "Used - Acceptable"),
    }
