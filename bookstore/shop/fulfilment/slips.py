"""Renders the pick list, which is English, and the packing slips in the shop's language, as one HTML page."""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import TYPE_CHECKING, Final, NamedTuple
from zoneinfo import ZoneInfo

from markupsafe import Markup
from msgspec.structs import replace

from bookstore.shop.rules.invoices.logo import Logo
from utils.catalogue.details import BookDetails
from utils.domain import spelling
from utils.domain.delivery import Delivery
from utils.domain.order import PricedItem, QueuedOrder
from utils.i18n import translation
from utils.settings.schema import ShopSettings
from utils.text.addresses import address_lines
from utils.text.delivery_names import delivery_label
from utils.text.display import display_date, display_title

if TYPE_CHECKING:
    import jinja2

_NUMBER: Final = re.compile(r"([0-9]+)")


class Parcel(NamedTuple):
    """`order` holds only the copies to pack. `paid` and `due` are the amounts that the slip shows, if any."""

    order: QueuedOrder
    delivery: Delivery
    number: str = ""
    paid: str = ""
    due: str = ""


def is_gift(delivery: Delivery) -> bool:
    """The slip of a gift shows nothing that is meant only for the buyer."""
    is_for_buyer = spelling.key(delivery.recipient) in ("", spelling.key(delivery.customer.name))
    return not is_for_buyer or delivery.gift_wrapping or bool(delivery.gift_message)


def render_sheets(
    packing_list: str,
    parcels: Sequence[Parcel],
    settings: ShopSettings | None,
    books: Mapping[str, BookDetails],
    logo_url: str = "",
) -> Markup:
    """Returns the HTML for an element of the class "sheets". `books` supplies authors and ISBNs, by book key.

    Without `logo_url`, the logo is embedded.
    """
    settings = settings or ShopSettings()
    zone = ZoneInfo(settings.time_zone) if settings.time_zone else None
    has_sender = (settings.name, settings.address) != (ShopSettings().name, "")
    shared = {"parcels": parcels, "books": books, "is_gift": is_gift}
    with translation.use_locale(translation.ENGLISH):
        html = (
            _templates()
            .get_template("pick_list.html")
            .render(shared, name=packing_list, items=pick_list(parcel.order for parcel in parcels))
        )
    with translation.use_locale(settings.locale):
        html += (
            _templates()
            .get_template("packing_sheets.html")
            .render(
                shared,
                language=translation.current_language(),
                logo=Logo.of(settings, logo_url),
                sender=settings if has_sender else None,
                address_lines=address_lines,
                delivery_label=delivery_label,
                day=lambda at_ms: display_date(at_ms, zone, settings.locale),
            )
        )
    return Markup(html)  # noqa: S704 - the templates have escaped every value


def as_page(packing_list: str, sheets: Markup) -> str:
    return _templates().get_template("packing_slips.html").render(name=packing_list, sheets=sheets)


def stylesheet() -> str:
    return _templates().get_template("packing_slips.css").render()


def pick_list(orders: Iterable[QueuedOrder]) -> list[PricedItem]:
    """Returns one item per book with the total quantity, sorted by shelf location. Books without a location come last.

    If a book was edited between two orders, the later order supplies the label, SKU and location.
    """
    by_key: dict[str, PricedItem] = {}
    for order in sorted(orders, key=lambda order: order.accepted_at_ms):
        for item in order.items:
            earlier = by_key.get(item.book_key)
            by_key[item.book_key] = replace(item, quantity=item.quantity + earlier.quantity) if earlier else item
    return sorted(
        by_key.values(),
        key=lambda item: (not item.location, _natural(item.location), _natural(item.display_title), _natural(item.sku)),
    )


def _natural(text: str) -> list[str | int]:
    """Returns a sort key that ignores case and compares numbers by value, so that "A2" comes before "A10"."""
    # The pattern has a capturing group, so `split` returns the numbers too, at the odd indexes.
    return [int(part) if index % 2 else part.casefold() for index, part in enumerate(_NUMBER.split(text))]


@cache
def _templates() -> "jinja2.Environment":
    from utils.i18n.templates import environment_for  # noqa: PLC0415 - slow, and most commands print no slip

    templates = environment_for("bookstore.shop.fulfilment")
    templates.filters["display_title"] = display_title
    return templates
