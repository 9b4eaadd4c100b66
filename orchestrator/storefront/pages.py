"""Each book's HTML page, the sitemap and robots.txt. The storefront's web server forwards these paths."""

import contextlib
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from flask import Blueprint, Response, request
from jinja2 import ChoiceLoader, DictLoader, Environment, FileSystemLoader, StrictUndefined

from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.model.problems import BookNotFound, ComponentUnavailable, Problem, RequestInvalid
from orchestrator.storefront import book_markup
from utils.api.web_page import HOST, security_headers
from utils.domain.settings import ShopSettings

# The sitemap protocol allows 50,000 URLs per file. Smaller files keep each request short.
SITEMAP_PART: Final = 5_000
_TEMPLATES: Final = Path(__file__).with_name("templates")
_STOREFRONT: Final = Path(__file__).parents[2] / "frontend/page/index.html"
_FOR_AN_HOUR: Final = "public, max-age=3600"


class Pages:
    """The Flask views. Absolute URLs use `shop_url`, or else the settings' `url`, or else the request's host."""

    def __init__(
        self, catalogue: CatalogueCache, shop_url: str, settings: Callable[[], ShopSettings] = ShopSettings
    ) -> None:
        self._settings = settings
        self._catalogue = catalogue
        self._shop_url = shop_url.rstrip("/")
        self._templates = _templates()

    def blueprint(self) -> Blueprint:
        routes = Blueprint("pages", __name__)
        # Match every path under /book/, so that a mangled URL also gets the page that says the book was not found.
        routes.get("/book/", defaults={"book_id": ""})(self.get_book)
        routes.get("/book/<path:book_id>")(self.get_book)
        routes.get("/sitemap.xml")(self.get_sitemap)
        routes.get("/sitemap-<int(min=1, max=9999):part>.xml")(self.get_sitemap_part)
        routes.get("/robots.txt")(self.get_robots)
        routes.register_error_handler(Problem, self.problem_page)
        return routes

    def get_book(self, book_id: str) -> Response:
        book = self._catalogue.book(book_id.removesuffix("/"))
        shop = self._settings()
        product = book_markup.product(book, self._origin(), shop.currency)
        return self._page("book.html", {"book": book, "product": product, "shop": shop})

    def get_sitemap(self) -> Response:
        _, total = self._catalogue.book_ids(0, 1)
        return self._for_crawlers("sitemap_index.xml", "application/xml", parts=max(1, -(-total // SITEMAP_PART)))

    def get_sitemap_part(self, part: int) -> Response:
        book_ids, _ = self._catalogue.book_ids((part - 1) * SITEMAP_PART, SITEMAP_PART)
        if part > 1 and not book_ids:
            raise BookNotFound("The sitemap has no such part.")
        return self._for_crawlers("sitemap_part.xml", "application/xml", part=part, book_ids=book_ids)

    def get_robots(self) -> Response:
        return self._for_crawlers("robots.txt", "text/plain")

    def problem_page(self, problem: Problem) -> Response:
        # This page must also work without the settings. It uses only the shop's name.
        shop = ShopSettings()
        with contextlib.suppress(ComponentUnavailable):
            shop = self._settings()
        response = self._page("problem.html", {"problem": problem, "shop": shop}, problem.status)
        if problem.retry_after_s is not None:
            response.headers["Retry-After"] = str(problem.retry_after_s)
        return response

    def _page(self, template: str, values: Mapping[str, Any], status: int = 200) -> Response:
        # The storefront's web server overrides these security headers, because only it knows the REST API's public
        # port. Avoid "no-store", which would keep the page out of the browser's back-forward cache.
        headers = {**security_headers("'self'"), "Cache-Control": "no-cache"}
        return Response(self._templates.get_template(template).render(values), status, headers, mimetype="text/html")

    def _for_crawlers(self, template: str, media_type: str, **values: object) -> Response:
        body = self._templates.get_template(template).render(values, origin=self._origin())
        return Response(body, headers={"Cache-Control": _FOR_AN_HOUR}, mimetype=media_type)

    def _origin(self) -> str:
        """Returns the storefront's scheme, host and port. Raises RequestInvalid."""
        if url := self._shop_url or self._settings().url:
            return url
        host = request.headers.get("Host", "")
        if not HOST.fullmatch(host):
            raise RequestInvalid("The Host header should be a host name, with or without a port.")
        scheme = "https" if request.headers.get("X-Forwarded-Proto") == "https" else "http"
        return f"{scheme}://{host.lower()}"


def _templates() -> Environment:
    # The storefront's index.html is the layout template. The same file is served statically, so its Jinja blocks are
    # written as HTML comments.
    layout = re.sub(r"<!-- (block \w+|endblock) -->", r"{% \1 %}", _STOREFRONT.read_text(encoding="utf-8"))
    templates = Environment(
        loader=ChoiceLoader([DictLoader({"layout.html": layout}), FileSystemLoader(_TEMPLATES)]),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        auto_reload=False,
    )
    templates.filters |= book_markup.FILTERS
    return templates
