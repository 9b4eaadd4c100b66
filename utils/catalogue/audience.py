"""Tells from a book's subjects whom it is for. It reads English, German, French and Spanish."""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from utils.domain import spelling

# A shelf for this age or below is for children. Books for young adults are not.
_AGE_MAX: Final = 12
# Catalogues join headings into paths, such as "JUVENILE FICTION / Animals" and "Dogs -- Juvenile literature".
_BETWEEN_HEADINGS: Final = re.compile(r"[/:>|›»]|--| - ")
_WORD: Final = re.compile(r"[a-z]+\d*")
_CHILDREN: Final = re.compile(
    r"""
    childrens? | kids? | toddlers? | preschool | juvenile | (juv|jnf)\d{6}
    | (picture|board|chapter|story|bedtime|picturestory|lifttheflap)books? | (picture|bedtime)stories | nurseryrhymes
    | (early|beginning|first|young)readers? | middlegrade
    | kinder | erstleser? | \w*(kinder|bilder|vorlese|erstlese|wimmel)\w*bue?ch(er)?
    | (kinder|vorlese)(literatur|geschichten|klassiker|krimis?|romane?)
    | d?enfants? | jeunesse | eveil | imagiers? | comptines | toutpetits | premiereslectures
    | infantil(es)? | nin[oa]s | (pre|primeros)lectores | album(es)?ilustrados?
    """,
    re.VERBOSE,
)
# Any other word makes the heading a topic for adults, such as "Juvenile delinquency" or "Children's rights".
_SHELF_WORDS: Final = frozenset(
    """
    activity adult adults and baby bedtime book books classics early fantasy fiction for illustrated interactive
    learning literature material non nonfiction picture
    adventure animals comics education humor humour mystery poetry reference science stories teen teenage teens ya young
    buch bucher buecher fur geschichten jugend jugendbuch jugendbucher jugendliche jugendliteratur sachbuch
    klassiker romane sachbucher und
    ado adolescents ados album albums bande bandes bd contes de dessinee dessinees documentaire documentaires et
    histoires les litterature livre livres pour roman romans
    albumes comic cuento cuentos e ficcion ilustrado ilustrados jovenes juvenil juveniles libro libros literatura
    narrativa novela novelas para y
    """.split()  # noqa: SIM905
)
_YEARS: Final = r"(?:years?|yrs|jahren?|ans?|anos?)\b"
# The group that matches is the youngest age, as in "Ages 5-8", "ab 6", "dès 3 ans" and "de 6 a 8 años".
_AGE: Final = re.compile(
    rf"""
    \b(?:ages?|alter|edad(?:es)?)\ (\d\d?)\b
    | \b(?:ab|des|desde|a\ partir\ de)\ (\d\d?)(?:\ {_YEARS}|\)?$)
    | \b(\d\d?)\ ?(?:\+|(?:-|to|bis|a)\ ?\d\d?)\ ?{_YEARS}
    | (?:\+|\bbis)\ ?(\d\d?)\ {_YEARS}
    """,
    re.VERBOSE,
)
_ADULTS_ONLY: Final = re.compile(r"eroti|\bporno|\bhentai|\bbdsm|\bab 18\b|\b18 ?\+|adults only")
_ABOUT_BOOKS: Final = re.compile(r"criticism|authorship|bibliography")
_TOPICS: Final = frozenset({"children", "kinder", "enfants", "ninos"})
# A shop's own paths start with these, and lead to a shelf.
_SHOP_ROOTS: Final = _SHELF_WORDS | {"home", "startseite", "accueil", "inicio"}


def is_for_children(subjects: Iterable[str]) -> bool:
    return any(map(_marks_childrens_book, subjects))


def is_only_for_adults(subjects: Iterable[str]) -> bool:
    return any(_ADULTS_ONLY.search(spelling.without_accents(subject).casefold()) for subject in subjects)


@lru_cache(maxsize=4_096)
def _marks_childrens_book(subject: str) -> bool:
    plain = spelling.without_accents(spelling.code(subject)).casefold().replace("'", "")
    if _ABOUT_BOOKS.search(plain):
        return False
    headings = [heading.strip(" .") for heading in _BETWEEN_HEADINGS.split(plain)]
    if age := _AGE.search(plain) or next(filter(None, map(_AGE.search, headings)), None):
        return int(next(filter(None, age.groups()))) <= _AGE_MAX
    # A library uses the bare word as a topic: "Children -- Nutrition", or "PSYCHOLOGY / Developmental / Children".
    if "--" in plain or headings[0] not in _SHOP_ROOTS | _TOPICS:
        headings = [heading for heading in headings if heading not in _TOPICS]
    return any(map(_is_childrens_shelf, headings))


def _is_childrens_shelf(heading: str) -> bool:
    words = _WORD.findall(heading)
    if _CHILDREN.fullmatch("".join(words)):
        return True
    others = [word for word in words if not _CHILDREN.fullmatch(word)]
    return len(others) < len(words) and _SHELF_WORDS.issuperset(others)
