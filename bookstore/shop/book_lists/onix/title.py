"""Joins an ONIX product's title with its series and its part number. The codes are from EDItEUR's code lists.

A series among the product's own title elements is part of the title: "Tidal Physics, 2: Workbook". One in a
<Collection> only says where the book belongs, and so follows in brackets: "Ebb (Tides, 2)".
"""

from collections.abc import Sequence
from typing import Final
from xml.etree.ElementTree import Element

from bookstore.shop.book_lists import former_titles
from bookstore.shop.book_lists.onix.tags import text, with_code
from bookstore.shop.book_lists.texts import shortened
from bookstore.shop.book_lists.titles import has_volume, has_words, with_subtitle, with_volume
from utils.domain.order import TITLE_LENGTH_MAX

# This is from code list 15.
_DISTINCTIVE_TITLE: Final = "01"
# These are the levels of the product, its subcollection and its collection in code list 149, from the inside out.
_PRODUCT_LEVEL: Final = "01"
_SERIES_LEVELS: Final = ("03", "02")
# In code list 148, this is a publisher's line of unrelated books.
_EDITORIAL_LINE: Final = "11"
# These are the order of the titles and the order of publication in code list 197.
_SEQUENCES: Final = ("02", "03")


def title_of(detail: Element) -> str:
    """`detail` is the record's <DescriptiveDetail>. The result is empty if the record has no title."""
    elements = _elements_of(detail)
    if not elements:
        return ""
    title, number = _joined_levels(elements)
    collection, place = _collection(detail)
    if not title:
        # A volume without a title of its own is known by the title of its collection.
        title = collection or next(filter(None, map(_name, elements)), "")
    if not title:
        return ""
    if number != place:
        title = with_volume(title, number)
    title = with_subtitle(title, text(_own_element(elements), "Subtitle"))
    return shortened(_in_series(title, collection, place, is_in_title=False), TITLE_LENGTH_MAX)


def former_title_of(detail: Element) -> str:
    """Returns the title that release 2.0 gave the product. `former_titles` says why it is needed."""
    elements = _elements_of(detail)
    if not elements:
        return ""
    own = _own_element(elements)
    title = _name(own) or next(filter(None, map(_name, elements)), "")
    if title and (part := text(own, "PartNumber")) and not title.endswith(part):
        title = f"{title}, {part}"
    whole = former_titles.with_subtitle(title, text(own, "Subtitle"))
    return whole if title and len(whole) <= TITLE_LENGTH_MAX else title


def _joined_levels(elements: Sequence[Element]) -> tuple[str, str]:
    """Returns the product's name after those of its series, and any number that belongs to no series."""
    title = number = ""
    for element in (*with_code(elements, "TitleElementLevel", _PRODUCT_LEVEL)[:1], *_series_elements(elements)):
        name, own_number = _name(element), _number(element)
        # A number counts within the next series outwards, unless that series has a number of its own.
        if not own_number or own_number == number:
            own_number = number
        elif number:
            title = with_volume(title, number) if title else number
        if title and name:
            title, number = _in_series(title, name, own_number, is_in_title=True), ""
        else:
            title, number = title or name, own_number
    return title, number


def _in_series(title: str, series: str, number: str, *, is_in_title: bool) -> str:
    """Adds whatever the title lacks of the series' name and of its number in that series."""
    has_series = has_words(title, series)
    if not series or (has_series and has_words(series, title)):
        return with_volume(title, number)
    if has_series and (not number or has_volume(title, number)):
        return title
    numbered = with_volume(series, number)
    return with_subtitle(numbered, title) if is_in_title else f"{title} ({numbered})"


def _collection(detail: Element) -> tuple[str, str]:
    """Returns the name of the product's collection, and its number there. A numbered collection is preferred."""
    found = []
    for collection in detail.findall("Collection"):
        if text(collection, "CollectionType") != _EDITORIAL_LINE:
            elements = _elements_of(collection)
            name = ": ".join(filter(None, map(_name, reversed(_series_elements(elements)))))
            sequences = with_code(collection.findall("CollectionSequence"), "CollectionSequenceType", *_SEQUENCES)
            numbers = [
                *map(_number, reversed(elements)),
                *(text(each, "CollectionSequenceNumber") for each in sequences),
            ]
            found.append((name, next(filter(None, numbers), "")))
    return max(found, key=lambda each: bool(each[1]), default=("", ""))


def _elements_of(parent: Element) -> list[Element]:
    titles = parent.findall("TitleDetail")
    distinctive = with_code(titles, "TitleType", _DISTINCTIVE_TITLE) or titles
    return distinctive[0].findall("TitleElement") if distinctive else []


def _own_element(elements: Sequence[Element]) -> Element:
    return (with_code(elements, "TitleElementLevel", _PRODUCT_LEVEL) or elements)[0]


def _series_elements(elements: Sequence[Element]) -> list[Element]:
    return [each for level in _SERIES_LEVELS for each in with_code(elements, "TitleElementLevel", level)]


def _name(element: Element) -> str:
    prefix, rest = text(element, "TitlePrefix"), text(element, "TitleWithoutPrefix")
    space = " " if prefix and not prefix.endswith(("'", "’", "-")) else ""
    return f"{prefix}{space}{rest}" if rest else text(element, "TitleText")


def _number(element: Element) -> str:
    return ", ".join(filter(None, (text(element, "PartNumber"), text(element, "YearOfAnnual"))))
