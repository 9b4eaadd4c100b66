"""Loads layouts.toml, which describes the headers and values of book lists, and of other shop systems' exports.

A column has a role. Most roles are the fields in FIELDS. The other roles, such as `currency` or `sale_price`, qualify a
field or connect a variant to its product.
"""

import functools
import re
from collections.abc import Collection, Mapping
from importlib import resources
from typing import Final

import msgspec

from utils.domain import spelling

# The fields for which a user can choose a column or give a default.
FIELDS: Final = (
    "title", "author", "isbn", "price", "copies", "received", "year", "subjects", "description", "sku", "format",
    "condition", "publisher", "language", "location", "status", "id",
)  # fmt: skip
_FIELD_OF_ROLE: Final = {
    "barcode": "isbn", "barcode_kind": "isbn", "sale_price": "price", "sale_starts": "price", "sale_ends": "price",
    "tracker": "copies", "withdrawn": "status", "in_stock": "status", "sold_on": "status",
}  # fmt: skip


class Layout(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The export of one system. Headers that the layout does not mention keep their usual roles."""

    name: str = ""
    signatures: tuple[str, ...] = ()
    is_own: bool = False
    # The headers of each role, best first. `*` is any text, and `{place}` is the name of the chosen stock location.
    columns: Mapping[str, str] = {}
    # Headers that have a different meaning in this layout than in other files.
    ignored: str = ""
    # The text that precedes the name of each stock location in a header.
    places: str = ""
    # By role: the meaning of coded values, the meaning of an empty cell, and a pattern whose group is the value.
    values: Mapping[str, Mapping[str, str]] = {}
    blanks: Mapping[str, str] = {}
    patterns: Mapping[str, str] = {}
    # The system's escape sequences in text, with their replacements.
    escapes: Mapping[str, str] = {}

    @property
    def is_foreign(self) -> bool:
        """Whether another system wrote the file."""
        return bool(self.name) and not self.is_own


class Qualifiers(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The words that can surround a field's name in a header. layouts.toml explains each list."""

    stems: str
    neutral: str = ""
    other: str = ""
    unrelated: str = ""
    above: str = ""
    received: str = ""


class _Data(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    names: Mapping[str, str]
    fallback_names: Mapping[str, str]
    qualifiers: Mapping[str, Qualifiers]
    statuses: Mapping[str, str]
    layouts: tuple[Layout, ...]


DATA: Final = msgspec.toml.decode(resources.files(__package__).joinpath("layouts.toml").read_bytes(), type=_Data)


def field_of(role: str) -> str:
    return _FIELD_OF_ROLE.get(role, role)


def listed(names: str) -> list[str]:
    """Splits a comma-separated list from layouts.toml."""
    return [name.strip() for name in names.split(",") if name.strip()]


@functools.lru_cache(maxsize=4096)
def name_key(name: str) -> str:
    """Returns the form in which names are compared. "Stock #", "Stock?" and "Stock" are three different names."""
    return spelling.key(name.replace("#", "number")) + "?" * name.endswith("?")


def find_layout(headings: Collection[str]) -> Layout:
    """Returns the layout that has these headings, or a layout without a name."""
    keys = set(map(name_key, headings))
    for layout in DATA.layouts:
        if any(keys.issuperset(map(name_key, listed(signature))) for signature in layout.signatures):
            return layout
    return Layout()


def has_name(heading: str, name: str) -> bool:
    """Returns whether the heading matches a name from a layout's `columns`."""
    return re.fullmatch(".*".join(re.escape(name_key(part)) for part in name.split("*")), name_key(heading)) is not None


def _status_key(text: str) -> str:
    # The sign of a number matters, because WooCommerce writes 1 for a published product and -1 for a draft.
    return re.sub(r"[.,]0+$", "", spelling.code(text)) if re.search(r"\d", text) else name_key(text)


_STATUSES: Final = {_status_key(name): status for status, names in DATA.statuses.items() for name in listed(names)}


def status_of(text: str) -> str | None:
    """Returns the meaning of a status value, which is a key of the table `statuses`, or None if it is unknown."""
    return _STATUSES.get(_status_key(text))
