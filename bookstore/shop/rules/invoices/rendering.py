"""Renders invoices and credit notes as printable HTML."""

from collections.abc import Iterable
from datetime import UTC
from decimal import Decimal
from typing import Final
from zoneinfo import ZoneInfo

from markupsafe import Markup

from bookstore.shop.rules.invoices.document import Document, use_language_of
from bookstore.shop.rules.invoices.logo import Logo
from utils.domain.amounts import tax_in
from utils.i18n import translation
from utils.i18n.templates import environment_for
from utils.text.display import display_date, display_rate
from utils.text.money_text import display_amount

_TEMPLATES: Final = environment_for(
    "bookstore.shop.rules.invoices", trim_blocks=True, lstrip_blocks=True, auto_reload=False
)


def render_documents(documents: Iterable[Document], logo: Logo | None = None) -> Markup:
    """Returns HTML for a page that has the `stylesheet`. Each document is printed on a sheet of its own."""
    sheets = Markup("\n".join(_render(it, logo) for it in documents))  # noqa: S704 - the template has escaped every value
    return logo.definition + sheets if logo and sheets else sheets


def render_page(
    title: str,
    documents: Iterable[Document],
    stylesheet_url: str = "",
    *,
    logo: Logo | None = None,
    language: str = translation.ENGLISH,
) -> str:
    """Without `stylesheet_url` the page is self-contained, for saving as a file. `language` is that of the title."""
    return _TEMPLATES.get_template("page.html").render(
        title=title, language=language, documents=render_documents(documents, logo), stylesheet_url=stylesheet_url
    )


def stylesheet() -> str:
    return _TEMPLATES.get_template("document.css").render()


def _render(document: Document, logo: Logo | None) -> str:
    seller = document.seller
    zone, locale = ZoneInfo(seller.time_zone) if seller.time_zone else UTC, seller.locale or "en"

    def net(cents: int) -> str:
        # Rounded to cents, the net prices of many copies would not add up to the net total.
        scale = 100 if document.edition >= 2 else 1
        amount = Decimal(cents * scale - tax_in(cents * scale, document.tax_percent)) / scale
        return display_amount(amount, document.currency, locale)

    with use_language_of(seller):
        return _TEMPLATES.get_template("document.html").render(
            document=document,
            logo=logo,
            rate=display_rate(document.tax_percent),
            day=lambda at_ms: display_date(at_ms, zone, locale),
            net=net,
            money=lambda cents: display_amount(cents, document.currency, locale),
        )
