"""Tests what is served to search engines and link preview bots: book pages, the sitemap and robots.txt."""

import html
import json
import re
from typing import Any

import msgspec
import pytest
from defusedxml import ElementTree
from flask.testing import FlaskClient

from orchestrator.catalogue.catalogue_cache import CatalogueCache
from orchestrator.config import OrchestratorConfig
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.storefront import pages
from tests.support.frontend.fake_catalogue import FakeCatalogue
from utils.catalogue import CatalogueBook
from utils.config import ConfigError, from_environment
from utils.settings.schema import Pause, ShopSettings

NO_SETTINGS = ShopSettings()
BARE = CatalogueBook("own-1", "Kelp", "", 0, 123_450, 0, (), "")
FULL = CatalogueBook(
    "own-1", "Kelp", "Mari Tamm", 2019, 650, 2, ("sea",), "A diver's year.", isbn="9780340960196", format="Paperback",
    condition="Used - Like New", publisher="Tide Press", language="English", cover="abc",
)  # fmt: skip


def client(*books: CatalogueBook, shop_url: str = "", settings: ShopSettings = NO_SETTINGS) -> FlaskClient:
    return FakeCatalogue(books, settings=settings).pages_client(shop_url)


def open_graph(page: str) -> dict[str, str]:
    return {name: html.unescape(text) for name, text in re.findall(r'<meta property="(.*?)" content="(.*?)">', page)}


def json_ld(page: str) -> Any:
    (text,) = re.findall(r'<script type="application/ld\+json">(.*?)</script>', page)
    return json.loads(text)


def addresses(xml: str) -> list[str]:
    return [loc.text for loc in ElementTree.fromstring(xml).iter("{http://www.sitemaps.org/schemas/sitemap/0.9}loc")]


def test_a_preview_has_the_title_the_price_and_the_cover() -> None:
    tags = open_graph(client(FULL).get("/book/own-1", headers={"Host": "shop.example:8080"}).text)
    assert tags["og:title"] == "Kelp"
    assert tags["og:description"] == "€6.50 · Mari Tamm · Paperback, Used - Like New · A diver's year."
    assert tags["og:url"] == "http://shop.example:8080/book/own-1"
    assert tags["og:image"] == "http://shop.example:8080/covers/abc.webp"
    assert (tags["product:price:amount"], tags["product:price:currency"]) == ("6.50", "EUR")


def test_a_search_engine_reads_a_book_with_an_offer() -> None:
    product = json_ld(client(FULL).get("/book/own-1").text)
    assert (product["@type"], product["name"], product["isbn"]) == (["Book", "Product"], "Kelp", "9780340960196")
    assert (product["author"]["name"], product["bookFormat"]) == ("Mari Tamm", "https://schema.org/Paperback")
    assert product["offers"] == {
        "@type": "Offer",
        "url": "http://localhost/book/own-1",
        "price": "6.50",
        "priceCurrency": "EUR",
        "availability": "https://schema.org/InStock",
        "itemCondition": "https://schema.org/UsedCondition",
    }


def test_a_search_engine_reads_standard_terms_whatever_the_bookseller_s_language() -> None:
    texts = {"language": "Deutsch", "format": "Taschenbuch", "condition": "Einband berieben"}
    book = msgspec.structs.replace(FULL, author="Mari Tamm, Jon Berg", **texts)
    product = json_ld(client(book).get("/book/own-1").text)
    assert product["author"] == [{"@type": "Person", "name": name} for name in ("Mari Tamm", "Jon Berg")]
    assert (product["inLanguage"], product["bookFormat"]) == ("de", "https://schema.org/Paperback")
    assert product["offers"]["itemCondition"] == "https://schema.org/UsedCondition"
    book = msgspec.structs.replace(FULL, language="Latin / Elvish / fre", condition="Neuf")
    product = json_ld(client(book).get("/book/own-1").text)
    assert product["inLanguage"] == ["la", "fr"]
    assert product["offers"]["itemCondition"] == "https://schema.org/NewCondition"


def test_unknown_attributes_are_left_out_and_the_cover_is_generated() -> None:
    page = client(BARE).get("/book/own-1").text
    product = json_ld(page)
    assert product.keys() == {"@context", "@type", "name", "url", "image", "offers"}
    assert product["image"] == "http://localhost/covers/generated/own-1.png"
    assert product["offers"]["availability"] == "https://schema.org/OutOfStock"
    assert '<span class="price">€1,234.50</span>' in page
    assert 'class="attributes"' not in page


def test_a_description_is_shown_in_paragraphs() -> None:
    page = client(msgspec.structs.replace(FULL, description="One.\n\nTwo.")).get("/book/own-1").text
    assert re.findall(r'<p dir="auto">(.*?)</p>', page.partition("About this book")[2]) == ["One.", "Two."]


def test_the_bookseller_s_text_stays_text() -> None:
    text = "</script><marquee a='\"'>{{ 7 * 7 }} & <!--"
    fields = ("title", "author", "description", "format", "condition", "publisher", "language")
    book = msgspec.structs.replace(FULL, subjects=(text,), **dict.fromkeys(fields, text))
    page = client(book, msgspec.structs.replace(book, book_id="own-2", key="2")).get("/book/own-1").text
    assert "<marquee" not in page
    assert "'\"'" not in page
    assert json_ld(page)["name"] == open_graph(page)["og:title"] == text


@pytest.mark.parametrize("path", ["/book/own-2", "/book/", "/book/own-1/more"])
def test_an_unknown_book_gets_a_page_of_the_shop(path: str) -> None:
    response = client(FULL).get(path)
    assert (response.status_code, response.mimetype) == (404, "text/html")
    assert "We cannot find this book" in response.text
    assert 'class="masthead"' in response.text


def test_a_crawler_is_asked_to_return_while_the_catalogue_loads(monkeypatch: pytest.MonkeyPatch) -> None:
    def loading(*_: object) -> None:
        raise ComponentUnavailable("Prices have not been loaded yet.")

    monkeypatch.setattr(CatalogueCache, "book", loading)
    response = client(FULL).get("/book/own-1")
    assert (response.status_code, response.headers["Retry-After"]) == (503, "2")
    assert "<h1>The shop is temporarily unavailable</h1>" in response.text


def test_the_sitemap_lists_every_book_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pages, "SITEMAP_PART", 2)
    shop = client(
        *(msgspec.structs.replace(BARE, book_id=name, key=name) for name in "abc"), shop_url="https://shop.example/"
    )
    assert "Sitemap: https://shop.example/sitemap.xml\n" in shop.get("/robots.txt").text
    parts = [addresses(shop.get(part).text) for part in addresses(shop.get("/sitemap.xml").text)]
    assert parts == [
        ["https://shop.example/", "https://shop.example/book/a", "https://shop.example/book/b"],
        ["https://shop.example/book/c"],
    ]
    assert shop.get("/sitemap-3.xml").status_code == 404


@pytest.mark.parametrize("name", ["index", "0", "2", "10000", "²"])
def test_a_sitemap_that_does_not_exist_gets_the_shops_page(name: str) -> None:
    response = client().get(f"/sitemap-{name}.xml")
    assert (response.status_code, response.mimetype) == (404, "text/html")
    assert "has no page" in response.text


def test_an_empty_shop_has_a_valid_sitemap() -> None:
    (part,) = addresses(client().get("/sitemap.xml").text)
    assert addresses(client().get(part).text) == ["http://localhost/"]


@pytest.mark.parametrize("host", ["shop.example/other", "user@shop.example", "shop example"])
def test_a_malformed_host_is_never_copied_into_a_link(host: str) -> None:
    response = client(FULL).get("/robots.txt", environ_overrides={"HTTP_HOST": host})
    assert response.status_code == 400
    assert host not in response.text


@pytest.mark.parametrize("shop_url", ["shop.example", "https://shop.example/books", "ftp://shop.example"])
def test_shop_url_must_be_an_origin(shop_url: str) -> None:
    services = ("TRANSACTION_VERIFICATION", "FRAUD_DETECTION", "SUGGESTIONS", "PAYMENT_SERVICE")
    required = dict.fromkeys((*services, "ORDER_QUEUE", "ORDER_EXECUTOR", "DB_NODES"), "host:1")
    with pytest.raises(ConfigError, match="SHOP_URL must be an address without a path"):
        from_environment(OrchestratorConfig, {**required, "ORDER_ID_KEY": "k" * 16, "SHOP_URL": shop_url})


def test_a_page_has_the_shop_s_name_currency_and_address() -> None:
    settings = ShopSettings(name="Kelp & <Co>", currency="JPY", url="https://kelp.example")
    page = client(BARE, settings=settings).get("/book/own-1").text
    tags = open_graph(page)
    assert (tags["og:site_name"], tags["og:description"]) == ("Kelp & <Co>", "¥123,450")
    assert tags["og:url"] == "https://kelp.example/book/own-1"
    assert (json_ld(page)["offers"]["price"], json_ld(page)["offers"]["priceCurrency"]) == ("123450", "JPY")
    assert "Kelp &amp; &lt;Co&gt;" in page.partition("<body")[2]
    assert "Bookstore" not in page
    overridden = client(BARE, shop_url="https://other.example", settings=settings).get("/book/own-1").text
    assert open_graph(overridden)["og:url"] == "https://other.example/book/own-1"


def test_a_page_shows_a_pause_without_scripts() -> None:
    settings = ShopSettings(pause=Pause(active=True, message="Back on <b>Monday"))
    assert (
        "Online orders are paused.\nBack on &lt;b&gt;Monday" in client(BARE, settings=settings).get("/book/own-1").text
    )
