"""Translates the short tags of ONIX 3 into reference names, and reads the text of elements."""

import functools
from collections.abc import Iterable
from typing import Final
from xml.etree.ElementTree import Element

from bookstore.shop.book_lists.garbled import with_windows_characters

# The short tag of an ONIX composite element is its reference name in lower case.
_COMPOSITES: Final = """
    ONIXMessage Header Product ProductIdentifier DescriptiveDetail TitleDetail TitleElement Contributor Language Subject
    CollateralDetail TextContent PublishingDetail Imprint Publisher PublishingDate ProductSupply SupplyDetail SupplyDate
    Stock Price PriceCondition PriceDate Collection CollectionSequence
"""
_SHORT_TAGS: Final = {
    "m184": "DefaultLanguageOfText", "x310": "DefaultPriceType", "m186": "DefaultCurrencyCode",
    "a001": "RecordReference", "a002": "NotificationType",
    "b221": "ProductIDType", "b233": "IDTypeName", "b244": "IDValue", "b012": "ProductForm",
    "b202": "TitleType", "x409": "TitleElementLevel", "x410": "PartNumber", "b203": "TitleText", "b030": "TitlePrefix",
    "b031": "TitleWithoutPrefix", "b029": "Subtitle", "b020": "YearOfAnnual",
    "x329": "CollectionType", "x479": "CollectionSequenceType", "x481": "CollectionSequenceNumber",
    "b034": "SequenceNumber", "b035": "ContributorRole", "b036": "PersonName", "b037": "PersonNameInverted",
    "b039": "NamesBeforeKey", "b247": "PrefixToKey", "b040": "KeyNames", "b041": "NamesAfterKey", "b248": "SuffixToKey",
    "b047": "CorporateName", "x443": "CorporateNameInverted",
    "b253": "LanguageRole", "b252": "LanguageCode",
    "x425": "MainSubject", "b067": "SubjectSchemeIdentifier", "b070": "SubjectHeadingText",
    "x426": "TextType", "x427": "ContentAudience", "d104": "Text",
    "b079": "ImprintName", "b291": "PublishingRole", "b081": "PublisherName", "b394": "PublishingStatus",
    "x448": "PublishingDateRole", "x461": "SupplyDateRole", "x476": "PriceDateRole", "b306": "Date",
    "j396": "ProductAvailability", "j350": "OnHand", "x502": "Proximity",
    "x462": "PriceType", "j261": "PriceQualifier", "j239": "PricePer", "x463": "PriceConditionType",
    "j263": "MinimumOrderQuantity", "j151": "PriceAmount", "j152": "CurrencyCode",
}  # fmt: skip
_NAMES: Final = _SHORT_TAGS | {name.lower(): name for name in _COMPOSITES.split()}


@functools.lru_cache(maxsize=2_048)
def reference_name(tag: str) -> str:
    """Drops the tag's namespace, and translates a known short tag into its reference name."""
    name = tag.rpartition("}")[2]
    return _NAMES.get(name.lower(), name)


def text(element: Element, path: str) -> str:
    """Returns the text of the first element at the path as one line, or "" if there is no such element."""
    # Python takes U+0085 for a space, but in a list it stands for an ellipsis.
    return " ".join(with_windows_characters(element.findtext(path, "")).split())


def texts(element: Element, path: str) -> list[str]:
    return [" ".join((each.text or "").split()) for each in element.findall(path)]


def with_code(elements: Iterable[Element], tag: str, *codes: str) -> list[Element]:
    """Returns the elements whose child `tag` holds a given code. Tries each of `codes` in turn until one matches."""
    coded = [(element, texts(element, tag)) for element in elements]
    for code in codes:
        if found := [element for element, own in coded if code in own]:
            return found
    return []
