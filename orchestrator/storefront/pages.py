"""The home page and the other lists, each book's page, the sitemap and robots.txt."""

from typing import Final

from flask import Blueprint, Response, request

from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.catalogue.discovery import Discovery
from orchestrator.catalogue.similar_books import SimilarBooks
from orchestrator.model.problems import BookNotFound
from orchestrator.storefront import book_markup, list_markup
from orchestrator.storefront.book_lists import BookLists
from orchestrator.storefront.list_address import ListAddress
from orchestrator.storefront.site import Site

# The sitemap protocol allows 50,000 URLs per file. Smaller files keep each request short.
SITEMAP_PART: Final = 5_000
_FOR_AN_HOUR: Final = "public, max-age=3600"


class Pages:
    def __init__(self, site: Site, catalogue: CatalogueCache, discovery: Discovery) -> None:
        self._site = site
        self._catalogue = catalogue
        self._lists = BookLists(catalogue, SimilarBooks(discovery))
        site.templates.filters |= {**book_markup.FILTERS, **list_markup.FILTERS}

    def blueprint(self) -> Blueprint:
        routes = self._site.blueprint("pages")
        # The orchestrator's own "/" belongs to the REST API, so the web server forwards "/" here.
        routes.get("/home")(self.get_home)
        # Match every path under /book/, so that a mangled URL also gets the page that says the book was not found.
        routes.get("/book/", defaults={"book_id": ""})(self.get_book)
        routes.get("/book/<path:book_id>")(self.get_book)
        routes.get("/sitemap.xml")(self.get_sitemap)
        routes.get("/sitemap-<int(min=1, max=9999):part>.xml")(self.get_sitemap_part)
        routes.get("/robots.txt")(self.get_robots)
        return routes

    def get_home(self) -> Response:
        shop = self._site.shop
        shown = self._lists.at(ListAddress.parse(request.args, shop.currency))
        return self._site.page(
            "home.html",
            shown=shown,
            featured=self._catalogue.in_stock(shop.featured) if shown.address.is_home else [],
            search_text=shown.address.query.text,
        )

    def get_book(self, book_id: str) -> Response:
        book = self._catalogue.book(book_id.removesuffix("/"))
        product = book_markup.product(book, self._site.origin(), self._site.shop.currency)
        return self._site.page("book.html", book=book, product=product, similar=self._lists.similar_to(book))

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

    def _for_crawlers(self, template: str, media_type: str, **values: object) -> Response:
        body = self._site.templates.get_template(template).render(values, origin=self._site.origin())
        return Response(body, headers={"Cache-Control": _FOR_AN_HOUR}, mimetype=media_type)
