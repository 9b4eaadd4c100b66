"""Tells from a book's subjects whether it is for children."""

import re
from functools import lru_cache
from typing import Final

from suggestions.listings import Listing
from utils.domain import spelling

# Catalogues join headings into paths, such as "JUVENILE FICTION / Animals" and "Dogs -- Juvenile literature".
_BETWEEN_HEADINGS: Final = re.compile(r"/|--| - |:")
# A heading must match as a whole, because "Juvenile delinquency" and "Children's rights" are subjects for adults. Books
# for young adults are not for children.
_FOR_CHILDREN: Final = re.compile(
    r"""
    (for\ )?(children|kids)('?s|')?
        (\ (books?|classics|fantasy|fiction|literature|non-?fiction|picture\ books?|poetry|stories|\(?(ages?\ )?\d.*))?
    | juvenile(\ (fiction|literature|non-?fiction|poetry))? | (juv|jnf)\d{6}
    | (picture|board|chapter)\ books? | (early|beginning)\ readers? | middle[ -]grade(\ fiction)?
    | (kinder|bilder|erstlese)bue?ch(er)? | kinderliteratur
    | ((albums?|litterature|livres?|romans?)\ )?(jeunesse|pour\ enfants)
    | ((cuentos|libros?|literatura)\ )?infantil(es)?
    """,
    re.VERBOSE,
)
_ABOUT_BOOKS: Final = re.compile(r"criticism|authorship|bibliography")


def is_for_children(book: Listing) -> bool:
    return any(map(_marks_childrens_book, book.subjects))


@lru_cache(maxsize=4_096)
def _marks_childrens_book(subject: str) -> bool:
    plain = spelling.without_accents(spelling.code(subject)).casefold()
    if _ABOUT_BOOKS.search(plain):
        return False
    headings = [heading.strip(" .") for heading in _BETWEEN_HEADINGS.split(plain)]
    # In a path, the bare word is a topic: "Children -- Nutrition", or "PSYCHOLOGY / Developmental / Children".
    if len(headings) > 1:
        headings = [heading for heading in headings if heading != "children"]
    return any(_FOR_CHILDREN.fullmatch(heading) for heading in headings)
