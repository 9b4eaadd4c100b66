"""Renders invoices and credit notes as printable HTML."""

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Final
from zoneinfo import ZoneInfo

import jinja2
from babel import Locale
from babel.dates import format_date
from markupsafe import Markup

from utils.i18n.money_text import display_amount
from utils.invoices.document import Document

_TEMPLATES: Final = jinja2.Environment(
    loader=jinja2.PackageLoader("utils.invoices"),
    autoescape=True,
    undefined=jinja2.StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    auto_reload=False,
)


def render_documents(documents: Iterable[Document]) -> Markup:
    """Returns HTML for a page that has the `stylesheet`. Each document is printed on a sheet of its own."""
    return Markup("\n".join(map(_render, documents)))  # noqa: S704 - the template has escaped every value


def render_page(title: str, documents: Iterable[Document], stylesheet_url: str = "") -> str:
    """Without `stylesheet_url` the page is self-contained, for saving as a file."""
    template = _TEMPLATES.get_template("page.html")
    return template.render(title=title, documents=render_documents(documents), stylesheet_url=stylesheet_url)


def stylesheet() -> str:
    return _TEMPLATES.get_template("document.css").render()


def _render(document: Document) -> str:
    seller = document.seller
    zone, locale = ZoneInfo(seller.time_zone) if seller.time_zone else UTC, seller.locale or "en"

    def day(at_ms: int) -> str:
        return format_date(datetime.fromtimestamp(at_ms / 1_000, zone).date(), "long", Locale.parse(locale, sep="-"))

    return _TEMPLATES.get_template("document.html").render(
        document=document, day=day, money=lambda cents: display_amount(cents, document.currency, locale)
    )
