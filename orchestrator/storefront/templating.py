"""What the templates of the storefront and of the email have in common."""

from typing import Any

import jinja2

from bookstore.shop.extensions.orchestrator.order_summary import after_withdrawal, refunding_cents
from bookstore.shop.rules.record.order_states import TEMPLATE_STATES
from utils.domain.delivery import is_tracking_url
from utils.i18n import translation
from utils.i18n.templates import environment_for
from utils.i18n.translation import _
from utils.storage.sealed_texts import UNREADABLE
from utils.text import links
from utils.text.addresses import address_lines
from utils.text.delivery_names import delivery_label
from utils.text.display import display_rate, display_title


def templates_of(package: str, **options: Any) -> jinja2.Environment:
    templates = environment_for(package, trim_blocks=True, lstrip_blocks=True, **options)
    templates.filters |= {"with_links": links.as_html, "plain": links.as_text}
    templates.filters |= {"rate": display_rate, "display_title": display_title, "delivery_label": delivery_label}
    templates.filters["tracking_number"] = _tracking_number
    templates.tests["tracking_url"] = is_tracking_url
    templates.globals |= {**TEMPLATE_STATES, "address_lines": address_lines, "language": translation.current_language}
    templates.globals |= {"after_withdrawal": after_withdrawal, "refunding_cents": refunding_cents}
    return templates


def _tracking_number(text: str) -> str:
    return _("not available; please ask us") if text == UNREADABLE else text
