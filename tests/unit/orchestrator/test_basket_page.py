"""Where each kind of shop has its checkout, and what its pages say before an order."""

import html
import re

import pytest
from flask import Flask
from flask.testing import FlaskClient
from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from orchestrator.storefront.basket import basket_page
from orchestrator.storefront.brand import brand_files
from orchestrator.storefront.info import info_pages
from orchestrator.storefront.pages import catalogue_pages
from tests.support.frontend.fake_catalogue import FakeCatalogue
from tests.support.logos import logo
from utils.catalogue import CatalogueBook
from utils.domain.delivery import DeliveryOption
from utils.i18n.countries import CODES
from utils.settings.schema import DEMONSTRATION, Notice, Publisher, ShopSettings, Stripe, Tax

LIVE = ShopSettings(
    address="Ring 1\nGermany",
    stripe=Stripe(),
    tax=Tax("7"),
    delivery=(
        DeliveryOption("<b>Post</b>", ("FR", "AT"), 750, time="1 week", flat_from_cents=3500, flat_price_cents=1),
        DeliveryOption("<b>Post</b>", ("DE",), 290, 50, 3000, time="<i>2 days</i>"),
        DeliveryOption("<b>Post</b>", (), 1500),
        DeliveryOption("Collection", collect=True),
    ),
)
# Two editions of one work.
BOOKS = (
    CatalogueBook("book-a", "Kelp", "Mari Tamm", 2019, 650, 2, (), "", publisher="TIDE press"),
    CatalogueBook("book-b", "Kelp", "Mari Tamm", 2020, 950, 2, (), "", key="Kelp 2", publisher="Other"),
)


def words(markup: str) -> str:
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup)).split())


def client(settings: ShopSettings) -> FlaskClient:
    app, site, books = Flask(__name__), ShopSite(lambda: settings), FakeCatalogue(BOOKS, settings=settings)
    for group in (
        catalogue_pages(site, books.cache, books.discovery),
        basket_page(site),
        info_pages(site),
        brand_files(site),
    ):
        app.register_blueprint(group)
    return app.test_client()


@pytest.mark.parametrize(
    ("settings", "with_checkout"), [(LIVE, ["/basket"]), (DEMONSTRATION, ["/home", "/book/book-a"])]
)
def test_only_a_live_shop_has_its_checkout_on_a_page_of_its_own(
    settings: ShopSettings, with_checkout: list[str]
) -> None:
    pages = {path: client(settings).get(path).text for path in ("/home", "/book/book-a", "/basket")}
    for part in ('id="checkout-form"', "checkout_page.js"):
        assert [path for path, page in pages.items() if part in page] == with_checkout


@pytest.mark.parametrize(("path", "location"), [("/basket", "/#checkout"), ("/basket?order=a%0Ab", "/?order=a%0Ab")])
def test_basket_of_the_demonstration_leads_to_its_one_screen(path: str, location: str) -> None:
    response = client(DEMONSTRATION).get(path)
    assert (response.status_code, response.location) == (302, location)


@pytest.mark.parametrize("path", ["/book/book-a", "/info/delivery"])
def test_the_delivery_options_of_the_home_country_are_listed_first(path: str) -> None:
    terms = client(LIVE).get(path).text.partition('id="delivery-terms">')[2].partition("</div>")[0]
    assert words(terms) == (
        "Delivery (Germany) <b>Post</b> · <i>2 days</i> €2.90 Each further book adds €0.50. "
        "Free for orders of €30.00 or more. Collection free "
        "Delivery to other countries <b>Post</b> · 1 week €7.50 France, Austria "
        "Delivery costs €0.01 for orders of €35.00 or more. <b>Post</b> €15.00 All other countries Prices include tax."
    )


@pytest.mark.parametrize(
    ("countries", "label"), [((), "Worldwide"), (tuple(sorted({*CODES} - {"DE", "AT", "AU"})), "All other countries")]
)
def test_the_rest_of_the_world_is_not_listed_under_the_home_country(countries: tuple[str, ...], label: str) -> None:
    own = DeliveryOption("Near", ("DE", "AT"), 300), DeliveryOption("Air", ("AU",), 2500)
    page = client(replace(LIVE, delivery=(DeliveryOption("Far", countries, 900), *own))).get("/info/delivery")
    abroad = f"Near €3.00 Austria Air €25.00 Australia Far €9.00 {label}"
    assert f"Delivery (Germany) Near €3.00 Delivery to other countries {abroad}" in words(page.text)


@pytest.mark.parametrize("settings", [LIVE, DEMONSTRATION], ids=["live", "demonstration"])
def test_only_a_live_shop_has_the_withdrawal_link_at_the_top(settings: ShopSettings) -> None:
    top, _, rest = client(settings).get("/home").text.partition("</header>")
    assert ('href="/withdraw"' in top, 'href="/withdraw"' in rest) == (settings.is_live, True)


@pytest.mark.parametrize("path", ["/home", "/book/book-a"])
@pytest.mark.parametrize(
    ("settings", "note"),
    [
        (replace(LIVE, locale="de"), "inkl. MwSt., zzgl. Versandkosten"),
        (replace(LIVE, tax=Tax("0", {"FR": "5.5"})), "plus delivery"),
        (replace(LIVE, delivery=LIVE.delivery[3:]), "incl. tax, no delivery costs"),
    ],
)
def test_each_price_with_a_button_says_what_it_includes(settings: ShopSettings, note: str, path: str) -> None:
    page = client(settings).get(path).text
    notes = re.findall(
        r'class="price">[^<]*</span>\s*<small class="price-note">(.*?"/info/delivery">.*?)</small>', page
    )
    assert list(map(words, notes)) == [note] * 2 == [note] * page.count('class="add-button"')


@pytest.mark.parametrize("path", ["/home", "/book/book-a", "/basket", "/info/delivery"])
def test_a_shop_without_tax_mentions_none(path: str) -> None:
    page = client(replace(LIVE, locale="de", tax=Tax())).get(path).text
    assert "MwSt" not in page.partition("<body")[2]


@pytest.mark.parametrize(
    ("contact", "target"), [("a&b@tide.example", "mailto:a%26b@tide.example"), ("https://tide.example",) * 2]
)
def test_a_book_shows_the_addresses_of_its_own_publisher(contact: str, target: str) -> None:
    shop = client(replace(LIVE, publishers=(Publisher("Tide Press", "<b>Quay 1\nTallinn", contact),)))
    section = shop.get("/book/book-a").text.partition('id="publisher-heading">')[2].partition("</section>")[0]
    assert words(section) == f"Manufacturer and product safety Tide Press <b>Quay 1 Tallinn {contact}"
    assert f'href="{target}"' in section
    assert "Tallinn" not in shop.get("/book/book-b").text


@pytest.mark.parametrize("image", [logo(), b""], ids=["image", "text"])
def test_the_notice_comes_before_the_order_button(image: bytes) -> None:
    shop = client(replace(LIVE, notice=Notice("<b>Guarantee", "Two <i>years.", image)))
    before = shop.get("/basket").text.partition('id="submit-button"')[0]
    assert re.search("<b>Guarantee .*Two <i>years.", words(before))
    assert [shop.get(path).data for path in re.findall('<img src="(/brand/notice.*?)"', before)] == [image] * bool(
        image
    )
