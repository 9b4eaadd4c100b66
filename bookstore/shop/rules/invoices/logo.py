"""The shop's logo on invoices, packing slips and email."""

import base64
from typing import Final, Self

import msgspec
from markupsafe import Markup

from utils.settings.schema import ShopSettings

# In CSS pixels, which is about 64 by 21 mm on paper.
_WIDTH_MAX: Final = 240
_HEIGHT_MAX: Final = 80


class Logo(msgspec.Struct, frozen=True):
    """A page can have thousands of sheets, so it holds the `definition` once, and each sheet has a `reference`.

    They are SVG elements, because browsers do not print CSS backgrounds by default.
    """

    url: str
    # The size at which it is shown.
    width: int
    height: int

    @classmethod
    def of(cls, settings: ShopSettings, url: str = "") -> Self | None:
        """Without `url` the image is embedded. That suits a file, but the policy of a served page forbids it."""
        width, height = settings.logo_size
        if not (width and height):
            return None
        scale = min(1, _WIDTH_MAX / width, _HEIGHT_MAX / height)
        url = url or f"data:image/png;base64,{base64.b64encode(settings.logo).decode()}"
        return cls(url, max(1, round(width * scale)), max(1, round(height * scale)))

    @property
    def definition(self) -> Markup:
        return Markup(
            '<svg class="logo-definition" width="0" height="0" aria-hidden="true">'
            '<defs><image id="shop-logo" href="{0.url}" width="{0.width}" height="{0.height}"/></defs></svg>'
        ).format(self)

    @property
    def reference(self) -> Markup:
        """The shop's name is always beside it, so it needs no description."""
        return Markup(
            '<svg class="shop-logo" width="{0.width}" height="{0.height}" aria-hidden="true">'
            '<use href="#shop-logo"/></svg>'
        ).format(self)
