"""Plugs the shop into the checkout, which never imports it (docs/develop/architecture.md).

A service that the shop adds to has a class `Extension` in its module `extension`. That class describes the checkout
alone. The shop subclasses it, and the service's start-up code asks `load_extension` which of the two to use.
"""

import importlib
import importlib.util
from typing import Final, TypeVar

_T = TypeVar("_T")

_SHOP: Final = "bookstore.shop"

# The cause in every error with which a checkout alone refuses what it would damage or serve wrongly.
SHOP_IS_MISSING: Final = "this program lacks the folder bookstore/shop"
# The causes of a ForeignFormatError.
WRITTEN_WITH_SHOP: Final = f"it was written with the shop, and {SHOP_IS_MISSING}. Restore that folder, or use new data"
WRITTEN_WITHOUT_SHOP: Final = "a program without the shop wrote it. Start that program again, or use new data"


def has_shop() -> bool:
    # A folder in which only __pycache__ is left is a namespace package, which has no origin.
    spec = importlib.util.find_spec(_SHOP)
    return spec is not None and spec.origin is not None


def load_extension(name: str, default: type[_T]) -> type[_T]:
    """Returns the shop's subclass of `default`, or `default` itself if the shop's folder was deleted.

    An error in the shop's code is raised, so that a broken shop is never mistaken for a missing one.
    """
    if not has_shop():
        return default
    extension: type[_T] = importlib.import_module(f"{_SHOP}.extensions.{name}.extension").ShopExtension
    return extension
