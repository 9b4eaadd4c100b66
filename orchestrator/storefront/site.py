"""What all pages of the storefront share: the templates, the shop's language, and the page for errors."""

import re
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from flask import Blueprint, Response, g, request
from jinja2 import Environment, FileSystemLoader, StrictUndefined

from orchestrator.model.problems import ComponentUnavailable, Problem, RequestInvalid
from orchestrator.storefront import delivery_terms
from utils import links
from utils.api.web_page import HOST, security_headers
from utils.domain.settings import ShopSettings
from utils.i18n import translation
from utils.i18n.money_text import display_amount

_TEMPLATES: Final = Path(__file__).with_name("templates")


class Site:
    """Thread-safe. `settings` may raise ComponentUnavailable.

    Absolute URLs use `shop_url`, or else the settings' `url`, or else the request's host.
    """

    def __init__(self, settings: Callable[[], ShopSettings] = ShopSettings, shop_url: str = "") -> None:
        self._settings = settings
        self._shop_url = shop_url.rstrip("/")
        # A group of pages adds its own filters and globals here when it is created.
        self.templates = Environment(
            loader=FileSystemLoader(_TEMPLATES),
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
            keep_trailing_newline=True,
            auto_reload=False,
        )
        translation.install(self.templates)
        self.templates.filters["money"] = lambda cents, shop: display_amount(cents, shop.currency, shop.locale)
        self.templates.filters |= {"paragraphs": _paragraphs, "with_links": links.as_html, "plain": links.as_text}
        self.templates.globals |= {
            **delivery_terms.GLOBALS,
            "language": translation.current_language,
            "script_messages": translation.script_messages,
            "site": self,
        }

    def blueprint(self, name: str) -> Blueprint:
        """Returns a blueprint whose views run in the shop's language, and whose Problems become pages."""
        routes = Blueprint(name, __name__)
        routes.before_request(self._begin)
        routes.teardown_request(_end)
        routes.register_error_handler(Problem, self.problem_page)
        return routes

    @property
    def shop(self) -> ShopSettings:
        """The settings, which stay the same throughout a request. Raises ComponentUnavailable."""
        if "shop" not in g:
            g.shop = self._settings()
        settings: ShopSettings = g.shop
        return settings

    def page(self, template: str, /, status: int = 200, **values: object) -> Response:
        """Renders a template, which also gets the settings as `shop`."""
        with translation.use_locale(self.shop.locale):
            html = self.templates.get_template(template).render(values, shop=self.shop)
        # The storefront's web server overrides these security headers, because only it knows the REST API's public
        # port. Avoid "no-store", which would keep the page out of the browser's back-forward cache.
        headers = {**security_headers("'self'", "'self'"), "Cache-Control": "no-cache"}
        return Response(html, status, headers, mimetype="text/html")

    def problem_page(self, problem: Problem) -> Response:
        """Shows the message of a 4xx problem, so a view must translate it. A 5xx page reloads itself."""
        try:
            response = self.page("problem.html", problem.status, problem=problem)
        except ComponentUnavailable:
            # Without the settings, the layout would show the demonstration shop. The web server has a page for this.
            response = Response(status=502)
        if problem.retry_after_s is not None:
            response.headers["Retry-After"] = str(problem.retry_after_s)
        return response

    def origin(self) -> str:
        """Returns the storefront's scheme, host and port. Raises RequestInvalid."""
        if url := self._shop_url or self.shop.url:
            return url
        host = request.headers.get("Host", "")
        if not HOST.fullmatch(host):
            raise RequestInvalid("The Host header should be a host name, with or without a port.")
        scheme = "https" if request.headers.get("X-Forwarded-Proto") == "https" else "http"
        return f"{scheme}://{host.lower()}"

    def _begin(self) -> None:
        g.language = ExitStack()
        g.language.enter_context(translation.use_locale(self.shop.locale))


def _paragraphs(text: str) -> list[str]:
    return re.split(r"\n\s*\n", text)


def _end(_error: BaseException | None) -> None:
    if "language" in g:
        g.language.close()
