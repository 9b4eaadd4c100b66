"""What all pages of the storefront share: the templates, the shop's language, and the page for errors."""

import re
from collections.abc import Callable
from contextlib import ExitStack
from decimal import Decimal

from flask import Blueprint, Response, g, request

from orchestrator.model.problems import ComponentUnavailable, Problem, RequestInvalid
from orchestrator.storefront.delivery_terms import delivery_terms
from orchestrator.storefront.templating import templates_of
from utils.api.web_page import HOST, security_headers
from utils.i18n import translation
from utils.i18n.countries import CODES
from utils.settings.country import home_country
from utils.settings.schema import ShopSettings
from utils.text.money_text import display_amount


class Site:
    """Thread-safe. `settings` may raise ComponentUnavailable.

    Absolute URLs use `shop_url`, or else the settings' `url`, or else the request's host.
    """

    def __init__(self, settings: Callable[[], ShopSettings] = ShopSettings, shop_url: str = "") -> None:
        self._settings = settings
        self._shop_url = shop_url.rstrip("/")
        # A group of pages adds its own filters and globals here when it is created.
        self.templates = templates_of(
            "orchestrator.storefront", autoescape=True, keep_trailing_newline=True, auto_reload=False
        )
        self.templates.filters |= {
            "money": lambda cents, shop: display_amount(cents, shop.currency, shop.locale),
            "paragraphs": re.compile(r"\n\s*\n").split,
        }
        self.templates.globals |= {
            "country_codes": CODES,
            "delivery_terms": delivery_terms,
            # Only the shop has the pages on which customers find and withdraw from their orders.
            "has_order_pages": False,
            "includes_tax": _includes_tax,
            "script_messages": translation.script_messages,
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
        # Avoid "no-store", which would keep the page out of the browser's back-forward cache.
        headers = {**security_headers(form_action="'self'"), "Cache-Control": "no-cache"}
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


def _includes_tax(shop: ShopSettings) -> bool:
    """Pages do not know the customer's country, so they describe a sale at home."""
    return Decimal(shop.tax.percent_for(home_country(shop) or "")) > 0


def _end(_error: BaseException | None) -> None:
    if "language" in g:
        g.language.close()
