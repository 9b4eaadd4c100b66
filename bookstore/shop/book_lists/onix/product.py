"""Reads what an ONIX product record says about the book itself. The codes are from EDItEUR's code lists."""

import functools
import html
import re
from typing import Final
from xml.etree.ElementTree import Element, tostring

import pycountry

from bookstore.shop.book_lists.onix.tags import text, texts, with_code
from bookstore.shop.book_lists.onix.title import former_title_of, title_of

# ONIX code list 5 uses these codes for ISBN-13, GTIN-13 and ISBN-10.
_ISBN_TYPES: Final = ("15", "03", "02")
_PROPRIETARY: Final = "01"
# These contributor roles are from ONIX code list 17. A book without an author is credited to its editor, compiler,
# photographer, illustrator or artist.
_ROLES: Final = ("A01", "B01", "C01", "A08", "A12", "A07")
_NAME_PARTS: Final = ("NamesBeforeKey", "PrefixToKey", "KeyNames", "NamesAfterKey", "SuffixToKey")
# ONIX code list 153 uses these codes for the description, the short description and the cover copy.
_DESCRIPTIONS: Final = ("03", "02", "05")
# ONIX code list 154 uses these codes for an unrestricted audience and for end customers.
_PUBLIC: Final = frozenset({"00", "03"})
_KEYWORDS: Final = "20"
# ONIX code list 163 uses these codes for the dates of publication, first publication and print publication.
_PUBLICATION_DATES: Final = ("01", "11", "19")
# These product forms are from ONIX code list 150. A single letter matches any unlisted code that starts with that
# letter.
_FORMATS: Final = {
    "BB": "Hardback", "BC": "Paperback", "BD": "Loose-leaf", "BE": "Spiral bound", "BF": "Pamphlet",
    "BG": "Fine binding", "BH": "Board book", "AC": "Audio CD", "AJ": "Audio download", "AN": "Audio download",
    "PC": "Calendar", "A": "Audio", "C": "Map", "E": "E-book", "S": "Set", "V": "Video",
}  # fmt: skip
_YEAR: Final = re.compile(r"\d{4}")


def description(record: Element, header: Element) -> dict[str, str]:
    """Returns the record's descriptive cells by column name."""
    isbn, sku = _identifiers(record)
    detail, publishing = _block(record, "DescriptiveDetail"), _block(record, "PublishingDetail")
    form = text(detail, "ProductForm")
    return {
        "Title": title_of(detail),
        "Author": _authors(detail),
        "ISBN": isbn,
        "SKU": sku,
        "Year": _year(publishing),
        "Subjects": _subjects(detail),
        "Description": _blurb(_block(record, "CollateralDetail")),
        "Format": _FORMATS.get(form) or _FORMATS.get(form[:1], ""),
        "Publisher": _publisher(publishing),
        "Language": _language(detail, header),
    }


def former_title(record: Element) -> str:
    return former_title_of(_block(record, "DescriptiveDetail"))


def _block(record: Element, name: str) -> Element:
    block = record.find(name)
    return Element(name) if block is None else block


def _first(elements: list[Element], path: str) -> str:
    return text(elements[0], path) if elements else ""


def _identifiers(record: Element) -> tuple[str, str]:
    identifiers = record.findall("ProductIdentifier")
    isbn = _first(with_code(identifiers, "ProductIDType", *_ISBN_TYPES), "IDValue")
    proprietary = with_code(identifiers, "ProductIDType", _PROPRIETARY)
    # A sender's proprietary identifier may refer to a work or a contract, so it must not replace the shop's SKU.
    named = [each for each in proprietary if "sku" in text(each, "IDTypeName").casefold()]
    return isbn, _first(named if isbn else named or proprietary, "IDValue")


def _authors(detail: Element) -> str:
    authors = sorted(with_code(detail.findall("Contributor"), "ContributorRole", *_ROLES), key=_sequence_number)
    return "; ".join(dict.fromkeys(filter(None, map(_name, authors))))


def _sequence_number(contributor: Element) -> tuple[bool, str]:
    number = text(contributor, "SequenceNumber")
    return not number, number.zfill(9)


def _name(contributor: Element) -> str:
    key_names, _, before = text(contributor, "PersonNameInverted").partition(",")
    return (
        text(contributor, "PersonName")
        or (text(contributor, "NamesBeforeKey") and _name_from_parts(contributor))
        or f"{before} {key_names}".strip()
        or _name_from_parts(contributor)
        or text(contributor, "CorporateName")
        or text(contributor, "CorporateNameInverted")
    )


def _name_from_parts(contributor: Element) -> str:
    return " ".join(filter(None, (text(contributor, part) for part in _NAME_PARTS)))


def _year(publishing: Element) -> str:
    date = _first(with_code(publishing.findall("PublishingDate"), "PublishingDateRole", *_PUBLICATION_DATES), "Date")
    return year[0] if (year := _YEAR.match(date)) else date


def _subjects(detail: Element) -> str:
    """Returns the subject headings, with main subjects first and keywords last. Codes without text are left out."""
    subjects = sorted(
        detail.findall("Subject"),
        key=lambda each: (text(each, "SubjectSchemeIdentifier") == _KEYWORDS, each.find("MainSubject") is None),
    )
    return "; ".join(dict.fromkeys(filter(None, (text(each, "SubjectHeadingText") for each in subjects))))


def _blurb(collateral: Element) -> str:
    """Returns the description as plain text or HTML."""
    public = [each for each in collateral.findall("TextContent") if _is_public(each)]
    contents = with_code(public, "TextType", *_DESCRIPTIONS)
    blurb = contents[0].find("Text") if contents else None
    if blurb is None:
        return ""
    if not len(blurb):
        return (blurb.text or "").strip()
    markup = "".join(tostring(child, "unicode", method="html") for child in blurb)
    return (html.escape(blurb.text or "", quote=False) + markup).strip()


def _is_public(content: Element) -> bool:
    audiences = texts(content, "ContentAudience")
    return not audiences or not _PUBLIC.isdisjoint(audiences)


def _publisher(publishing: Element) -> str:
    publishers = with_code(publishing.findall("Publisher"), "PublishingRole", "01", "02")
    return _first(publishers, "PublisherName") or text(publishing, "Imprint/ImprintName")


def _language(detail: Element, header: Element) -> str:
    # In ONIX code list 22, code 01 means the language of the text rather than the language of the original.
    languages = with_code(detail.findall("Language"), "LanguageRole", "01")
    codes = [text(each, "LanguageCode") for each in languages] or texts(header, "DefaultLanguageOfText")
    return ", ".join(dict.fromkeys(map(_language_name, filter(None, codes))))


@functools.lru_cache(maxsize=512)
def _language_name(code: str) -> str:
    """ONIX uses the bibliographic codes of ISO 639-2, such as "ger"."""
    language = pycountry.languages.get(bibliographic=code) or pycountry.languages.get(alpha_3=code)
    return code if language is None else str(language.name).partition(" (")[0]
