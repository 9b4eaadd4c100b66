"""What a message says. The order may have changed since it was queued, so templates take past amounts from `then`.

Each kind has one template, which is rendered twice: with the macros of text.jinja, and with those of html.jinja.
"""

import functools
import re
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any

import jinja2
from markupsafe import Markup

from bookstore.shop.extensions.orchestrator.mail.moment import Moment, items_at, moment_of
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.order_summary import OrderWords, zone_of
from bookstore.shop.extensions.orchestrator.templating import add_order_helpers
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.billing.bill_terms import payee_of
from bookstore.shop.rules.invoices.document import title_of
from bookstore.shop.rules.invoices.logo import Logo
from bookstore.shop.rules.mail.queued_mail import refund_of, withdrawal_of
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Statement
from orchestrator.storefront.templating import templates_of
from utils.domain.delivery import Delivery
from utils.domain.money import format_cents
from utils.domain.order import Confidential
from utils.i18n import translation
from utils.settings.schema import ShopSettings
from utils.text.display import display_date, display_time, english_locale
from utils.text.money_text import display_amount, rewrite_amounts


class Content(Confidential, frozen=True):
    # The subject contains no text from customers or settings.
    subject: str
    text: str
    html: str
    has_logo: bool = False


def render(
    record: ShopRecord,
    number: int,
    delivery: Delivery | None,
    settings: ShopSettings,
    back_office_url: str,
    *,
    links: OrderLinks | None,
    statement: Statement | None,
) -> Content:
    """Renders `record.mails[number]`: in the shop's language for a customer, and in English for the owner.

    `statement` is the customer's text if the message is about a withdrawal.
    """
    order = record.order
    mail = record.mails[number]
    assert order is not None, "only an approved order has mail"
    locale = settings.locale
    then = moment_of(record, mail)
    site = settings.url
    values: dict[str, object] = {
        "record": record,
        "order": order,
        "bill": record.bill,
        "then": then,
        "words": OrderWords(record, settings),
        "missing_cents": Moment(record, entries_of(record)).missing_cents,
        "order_link": site and links and site + links.page_path(record.order_id),
        "withdrawal": withdrawal_of(record, mail),
        "statement": statement,
        "payee": payee_of(order, settings),
        "method": order.instrument.method,
        "refund": refund_of(record, mail),
        "delivery": delivery,
        "number": record.number,
        "office_link": back_office_url and f"{back_office_url.rstrip('/')}/office/orders/{record.number}",
        "is_for_owner": mail.kind.is_for_owner,
        **_history_values(record, number),
        "money": lambda cents: display_amount(cents, order.currency, locale),
        "with_amounts": lambda text: rewrite_amounts(text, functools.partial(display_amount, locale=locale)),
        "plain_amount": lambda cents: format_cents(cents, order.currency),
    }
    with translation.use_locale(translation.ENGLISH if mail.kind.is_for_owner else locale):
        if then.document and site and links:
            entry = entries_of(record)[then.document - 1]
            if entry.document:
                url = site + links.document_path(record.order_id, then.document)
                values["document_link"] = (title_of(entry), url)
        return _rendered(mail.kind, values, settings)


def _history_values(record: ShopRecord, number: int) -> dict[str, bool]:
    """Returns the template's values that depend on the order's earlier messages."""
    earlier = record.mails[:number]
    original = next((mail for mail in earlier if mail.resent_as == number), None)
    if original is not None:
        # A resent message repeats the terms, because the earlier ones may have gone to a wrong address.
        return {"has_terms": True, "is_repeat": original.state is MailState.SENT}
    has_reached_customer = any(mail.state is MailState.SENT and not mail.kind.is_for_owner for mail in earlier)
    return {"has_terms": not has_reached_customer, "is_repeat": False}


def render_acknowledgement(
    number: str, statement: Statement, at_ms: int, settings: ShopSettings, *, is_for_owner: bool = False
) -> Content:
    """Acknowledges a withdrawal at an address that is not the order's, or gives the owner one that is not recorded."""
    absent = ("order", "is_repeat", "has_terms", "order_link")
    values = {"number": number, "statement": statement, "at_ms": at_ms, "is_for_owner": is_for_owner}
    with translation.use_locale(translation.ENGLISH if is_for_owner else settings.locale):
        return _rendered("unrecorded" if is_for_owner else "acknowledgement", values | dict.fromkeys(absent), settings)


def render_faults(
    settings: ShopSettings,
    back_office_url: str,
    *,
    current: Sequence[str],
    ended: Sequence[tuple[str, int]],
    has_new_fault: bool,
) -> Content:
    """Tells the owner about faults. Each of `ended` is a text, and the Unix milliseconds at which its fault began."""
    values = {
        "current": current,
        "ended": ended,
        "has_new_fault": has_new_fault,
        "today_link": f"{back_office_url.rstrip('/')}/office/",
        "is_for_owner": True,
        "order": None,
        "is_repeat": False,
    }
    with translation.use_locale(translation.ENGLISH):
        return _rendered("faults", values, settings)


def _rendered(template: str, values: Mapping[str, object], settings: ShopSettings) -> Content:
    locale = english_locale(settings.locale) if values["is_for_owner"] else settings.locale
    # Spam filters count an image in a short message, and the owner's already has a stranger's address in Reply-To.
    logo = None if values["is_for_owner"] else Logo.of(settings, f"cid:{logo_id(settings)}")
    values = {
        **values,
        "shop": settings,
        "logo": logo,
        "date": lambda at_ms: display_date(at_ms, zone_of(settings), locale),
        "date_time": lambda at_ms: display_time(at_ms, zone_of(settings), locale),
    }
    text: Any = _environment("text").get_template(f"{template}.jinja").make_module(values)
    html = _environment("html").get_template(f"{template}.jinja").make_module(values)
    body = re.sub(r"\n{3,}", "\n\n", str(text)).strip() + "\n"
    return Content(subject=text.subject, text=body, html=str(html), has_logo=logo is not None)


def logo_id(settings: ShopSettings) -> str:
    """Returns the Content-ID of the attached logo, without its angle brackets."""
    return f"logo-{settings.brand_version}@bookstore.invalid"


def _one_line(text: str) -> str:
    """Removes line breaks, with which a name could imitate the shop's own text, and control and bidi characters."""
    line = re.sub(r"[\x00-\x20\x7f-\x9f\u2028-\u202e\u2066-\u2069]+", " ", text).strip()
    return Markup(line) if isinstance(text, Markup) else line  # noqa: S704 - it is already escaped


@functools.cache
def _environment(form: str) -> jinja2.Environment:
    environment = templates_of("bookstore.shop.extensions.orchestrator.mail", autoescape=form == "html")
    add_order_helpers(environment)
    wrap = functools.partial(textwrap.fill, width=76, break_long_words=False, break_on_hyphens=False)
    environment.filters |= {"one_line": _one_line, "wrap": wrap}
    environment.globals |= {"items_at": items_at, "ui": environment.get_template(f"{form}.jinja").module}
    return environment
