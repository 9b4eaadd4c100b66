"""The filters and globals that the storefront's templates share with those of the shop's email."""

from typing import Any

import jinja2

from utils.i18n import translation
from utils.i18n.templates import environment_for
from utils.text import links
from utils.text.delivery_names import delivery_label
from utils.text.display import display_title


def templates_of(package: str, **options: Any) -> jinja2.Environment:
    templates = environment_for(package, trim_blocks=True, lstrip_blocks=True, **options)
    templates.filters |= {"with_links": links.as_html, "plain": links.as_text}
    templates.filters |= {"display_title": display_title, "delivery_label": delivery_label}
    templates.globals["language"] = translation.current_language
    return templates
