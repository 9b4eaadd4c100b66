"""Loads layouts.toml, which describes the headers and values in book lists and in other shop systems' exports.

A column's role says what the column holds. Most roles are the fields in FIELDS. The other roles, such as `currency` or
`sale_price`, qualify a field or connect a variant to its product.
"""

import functools
import re
from collections.abc import Collection, Mapping
from importlib import resources
from typing import Final

import msgspec

from utils.catalogue.attributes import TEXT_FIELDS
from utils.domain import spelling

# A user can choose a column or give a default for these fields.
FIELDS: Final = (
    "title", "author", "isbn", "price", "copies", "received", "year", "subjects", "description", "sku", *TEXT_FIELDS,
    "status", "id",
)  # fmt: skip
# These roles extend the title, in this order.
TITLE_PARTS: Final = ("volume", "subtitle")
# A user can also choose a column for these roles, which qualify a field.
QUALIFYING: Final = (*TITLE_PARTS, "first_name", "sale_price", "currency")
IDENTIFIERS: Final = frozenset({"title", "isbn", "sku", "id"})
_FIELD_OF_ROLE: Final = {
    "barcode": "isbn", "barcode_kind": "isbn", "sale_price": "price", "sale_starts": "price", "sale_ends": "price",
    "tracker": "copies", "withdrawn": "status", "in_stock": "status", "sold_on": "status", "remarks": "status",
    "first_name": "author", "last_name": "author", "on_hand": "copies", "subtitle": "title", "volume": "title",
}  # fmt: skip


class ExportLayout(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The export format of one shop system. A header that the layout does not mention keeps its usual role."""

    name: str = ""
    signatures: tuple[str, ...] = ()
    is_own: bool = False
    # Maps each role to its headers, best first. `*` matches any text, and `{place}` stands for the chosen stock
    # location.
    columns: Mapping[str, str] = {}
    # The system's own headers that hold no field. In other files they would be read, or be a question.
    ignored: str = ""
    # The headers that plugins and owners add. They hold no field either, but they remain a question.
    custom: str = ""
    # In headers, this prefix comes before the name of a stock location.
    places: str = ""
    # The next three mappings are keyed by role. `values` translates coded values, `blanks` says what an empty cell
    # means, and `patterns` gives a regular expression that extracts the value from a cell.
    values: Mapping[str, Mapping[str, str]] = {}
    blanks: Mapping[str, str] = {}
    patterns: Mapping[str, str] = {}
    # Maps the exporting system's escape sequences to the text that they stand for.
    escapes: Mapping[str, str] = {}
    # Maps a header in `signatures`, `columns` or `ignored` to the same header in other languages.
    translations: Mapping[str, str] = {}

    def translated(self, names: str) -> str:
        """Returns a list of headers in which each header is followed by its translations."""
        return ", ".join(f"{name}, {self.translations.get(name, '')}" for name in listed(names))

    def ignores(self, heading: str) -> bool:
        return any(has_name(heading, name) for name in listed(self.translated(f"{self.ignored}, {self.custom}")))

    @property
    def is_foreign(self) -> bool:
        """Whether the file is an export from another shop system."""
        return bool(self.name) and not self.is_own


class Qualifiers(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The words that can surround a field's name in a header. layouts.toml explains each list."""

    stems: str
    neutral: str = ""
    other: str = ""
    unrelated: str = ""
    above: str = ""
    received: str = ""
    preferred: str = ""
    superseded: str = ""
    billed: str = ""
    on_hand: str = ""
    available: str = ""


class _Documents(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    phrases: str
    names: str
    figures: str
    certain: str


class _Flags(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    offering: str
    withdrawing: str
    negating: str


class _Data(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    withdrawing_remarks: str
    doubtful_remarks: str
    own_number: str
    documents: _Documents
    flags: _Flags
    names: Mapping[str, str]
    fallback_names: Mapping[str, str]
    unclear_names: Mapping[str, str]
    qualifiers: Mapping[str, Qualifiers]
    statuses: Mapping[str, str]
    layouts: tuple[ExportLayout, ...]


DATA: Final = msgspec.toml.decode(resources.files(__package__).joinpath("layouts.toml").read_bytes(), type=_Data)


def field_of(role: str) -> str:
    return _FIELD_OF_ROLE.get(role, role)


def listed(names: str) -> list[str]:
    """Splits a comma-separated list from layouts.toml."""
    return [name.strip() for name in names.split(",") if name.strip()]


@functools.lru_cache(maxsize=4096)
def name_key(name: str) -> str:
    """Normalizes a name for comparison. "Stock #", "Stock?" and "Stock" remain three different names."""
    return spelling.key(name.replace("#", "number")) + "?" * name.endswith("?")


def is_listed(name: str, names: str) -> bool:
    return name_key(name) in _keys(names)


@functools.cache
def _keys(names: str) -> frozenset[str]:
    return frozenset(map(name_key, listed(names)))


def find_layout(headings: Collection[str]) -> ExportLayout:
    """Returns the layout that matches these headings, or an unnamed layout if none matches."""
    keys = set(map(name_key, headings))
    for layout in DATA.layouts:
        for signature in layout.signatures:
            if all(keys & _keys(layout.translated(name)) for name in listed(signature)):
                return layout
    return ExportLayout()


def has_name(heading: str, name: str) -> bool:
    """Returns whether the heading matches a name from a layout. A slash is the only punctuation that matters."""
    if "/" in name and "/" not in heading:
        return False
    if "*" not in name:
        return name_key(name) == name_key(heading)
    return re.fullmatch(".*".join(re.escape(name_key(part)) for part in name.split("*")), name_key(heading)) is not None


def _status_key(text: str) -> str:
    # The sign of a number matters, because WooCommerce writes 1 for a published product and -1 for a draft.
    return re.sub(r"[.,]0+$", "", spelling.code(text)) if re.search(r"\d", text) else name_key(text)


_STATUSES: Final = {_status_key(name): status for status, names in DATA.statuses.items() for name in listed(names)}


def status_of(text: str) -> str | None:
    """Translates a status value to a key of the table `statuses`. Returns None for an unknown value."""
    return _STATUSES.get(_status_key(text))
