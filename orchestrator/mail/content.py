"""What a message says. The order may have changed since it was queued, so templates take past amounts from `then`.

Each kind has one template, which is rendered twice: with the macros of text.jinja, and with those of html.jinja.
"""

import functools
import re
import textwrap
from datetime import UTC, datetime
from typing import Any
from zoneinfo import ZoneInfo

import jinja2
from babel import Locale
from babel.dates import format_date

from orchestrator.mail.moment import Moment, items_at, moment_of
from orchestrator.order_links import OrderLinks
from utils.domain.delivery import Delivery, is_tracking_url
from utils.domain.ledger import entries_of
from utils.domain.mail import MailState
from utils.domain.money import format_cents
from utils.domain.order import Confidential
from utils.domain.order_number import order_number
from utils.domain.order_record import OrderRecord
from utils.domain.outbox import (
    is_true as is_true,  # noqa: PLC0414 - it was released under this module's name
    refund_of,
)
from utils.domain.settings import ShopSettings
from utils.i18n.addresses import address_lines
from utils.i18n.money_text import display_amount
from utils.invoices.document import title_of


class Content(Confidential, frozen=True):
    # ASCII, without any text from customers or settings.
    subject: str
    text: str
    html: str


def render(
    record: OrderRecord,
    number: int,
    delivery: Delivery | None,
    settings: ShopSettings,
    back_office_url: str = "",
    *,
    links: OrderLinks | None = None,
) -> Content:
    order, mail = record.order, record.mails[number]
    assert order is not None, "only an approved order has mail"
    zone, locale = ZoneInfo(settings.time_zone) if settings.time_zone else UTC, Locale.parse(settings.locale, sep="-")
    earlier = (it for it in record.mails[:number] if not it.kind.is_for_owner)
    original = next((it for it in record.mails[:number] if it.resent_as == number), None)
    number_text = order_number(record.position)
    then = moment_of(record, mail)
    values = {
        "record": record,
        "order": order,
        "bill": record.bill,
        "then": then,
        "missing_cents": Moment(record, entries_of(record)).missing_cents,
        "document_link": _document_link(record, then.document, settings.url, links),
        "method": order.instrument.method,
        "refund": refund_of(record, mail),
        "delivery": delivery,
        "shop": settings,
        "number": number_text,
        "office_link": back_office_url and f"{back_office_url.rstrip('/')}/office/orders/{number_text}",
        "is_for_owner": mail.kind.is_for_owner,
        # The earlier messages may have gone to an address that the owner has corrected since.
        "has_terms": original is not None or not any(it.state is MailState.SENT for it in earlier),
        "is_repeat": original is not None and original.state is MailState.SENT,
        "money": lambda cents: display_amount(cents, order.currency, settings.locale),
        "plain_amount": lambda cents: format_cents(cents, order.currency),
        "date": lambda at_ms: format_date(datetime.fromtimestamp(at_ms / 1_000, zone).date(), "long", locale),
    }
    text: Any
    text, html = (
        _environment(form).get_template(f"{mail.kind}.jinja").make_module(values) for form in ("text", "html")
    )
    return Content(text.subject, re.sub(r"\n{3,}", "\n\n", str(text)).strip() + "\n", str(html))


def _document_link(record: OrderRecord, number: int, shop_url: str, links: OrderLinks | None) -> tuple[str, str] | None:
    """Returns the title and the address of the entry's document, if it has one."""
    if not (number and shop_url and links) or not (entry := entries_of(record)[number - 1]).document:
        return None
    return title_of(entry), shop_url + links.document_path(record.order_id, number)


def _one_line(text: str) -> str:
    """Removes line breaks, with which a name could imitate the shop's own text, and control and bidi characters."""
    return re.sub(r"[\x00-\x20\x7f-\x9f\u2028-\u202e\u2066-\u2069]+", " ", text).strip()


@functools.cache
def _environment(form: str) -> jinja2.Environment:
    environment = jinja2.Environment(
        loader=jinja2.PackageLoader("orchestrator.mail"),
        autoescape=form == "html",  # noqa: S701 - the other form is plain text
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    wrap = functools.partial(textwrap.fill, width=76, break_long_words=False, break_on_hyphens=False)
    environment.filters |= {"one_line": _one_line, "wrap": wrap}
    environment.tests["tracking_url"] = is_tracking_url
    environment.globals |= {"address_lines": address_lines, "items_at": items_at}
    environment.globals["ui"] = environment.get_template(f"{form}.jinja").module
    return environment
