"""The home page and the other lists, each book's page, the sitemap and robots.txt."""

import re
from typing import Final

from flask import Blueprint, Response, request

from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.discovery import Discovery
from orchestrator.catalogue.similar_books import SimilarBooks
from orchestrator.storefront import book_markup, list_markup
from orchestrator.storefront.book_lists import BookLists
from orchestrator.storefront.info import no_such_page
from orchestrator.storefront.list_address import ListAddress
from orchestrator.storefront.site import Site

# The sitemap protocol allows 50,000 URLs per file. Smaller files keep each request short.
SITEMAP_PART: Final = 5_000
_FOR_AN_HOUR: Final = "public, max-age=3600"


def catalogue_pages(site: Site, catalogue: CatalogueCache, discovery: Discovery) -> Blueprint:
    routes = site.blueprint("pages")
    lists = BookLists(catalogue, SimilarBooks(discovery))
    site.templates.filters |= {**book_markup.FILTERS, **list_markup.FILTERS}

    # The orchestrator's own "/" belongs to the REST API, so the web server forwards "/" here.
    @routes.get("/home")
    def get_home() -> Response:
        shown = lists.at(ListAddress.parse(request.args, site.shop.currency))
        featured = catalogue.in_stock(site.shop.featured) if shown.address.is_home else []
        return site.page("home.html", shown=shown, featured=featured, search_text=shown.address.query.text)

    # Match every path under /book/, so that a mangled URL also gets the page that says the book was not found.
    @routes.get("/book/")
    @routes.get("/book/<path:book_id>")
    def get_book(book_id: str = "") -> Response:
        book = catalogue.book(book_id.removesuffix("/"))
        product = book_markup.product(book, site.origin(), site.shop.currency)
        return site.page("book.html", book=book, product=product, similar=lists.similar_to(book))

    @routes.get("/sitemap.xml")
    def get_sitemap() -> Response:
        _, total = catalogue.book_ids(0, 1)
        return for_crawlers("sitemap_index.xml", "application/xml", parts=max(1, -(-total // SITEMAP_PART)))

    # Match every name, because the web server forwards every name. A path without a route gets the API's JSON.
    @routes.get("/sitemap-<name>.xml")
    def get_sitemap_part(name: str) -> Response:
        if not re.fullmatch("[1-9][0-9]{0,3}", name):
            raise no_such_page()
        part = int(name)
        book_ids, _ = catalogue.book_ids((part - 1) * SITEMAP_PART, SITEMAP_PART)
        if part > 1 and not book_ids:
            raise no_such_page()
        return for_crawlers("sitemap_part.xml", "application/xml", part=part, book_ids=book_ids)

    @routes.get("/robots.txt")
    def get_robots() -> Response:
        return for_crawlers("robots.txt", "text/plain")

    def for_crawlers(template: str, media_type: str, **values: object) -> Response:
        body = site.templates.get_template(template).render(values, origin=site.origin())
        return Response(body, headers={"Cache-Control": _FOR_AN_HOUR}, mimetype=media_type)

    return routes
