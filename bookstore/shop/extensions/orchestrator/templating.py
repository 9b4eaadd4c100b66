"""What the templates of the order pages and of the email need to describe an order."""

import jinja2

from bookstore.shop.extensions.orchestrator.order_summary import after_withdrawal, refunding_cents
from bookstore.shop.rules.record.order_states import TEMPLATE_STATES
from utils.domain.delivery import is_tracking_url
from utils.domain.personal import UNREADABLE
from utils.i18n.translation import _
from utils.text.addresses import address_lines
from utils.text.display import display_rate


def add_order_helpers(templates: jinja2.Environment) -> None:
    templates.filters |= {"rate": display_rate, "tracking_number": _tracking_number}
    templates.tests["tracking_url"] = is_tracking_url
    templates.globals |= {**TEMPLATE_STATES, "address_lines": address_lines}
    templates.globals |= {"after_withdrawal": after_withdrawal, "refunding_cents": refunding_cents}


def _tracking_number(text: str) -> str:
    return _("not available; please ask us") if text == UNREADABLE else text
