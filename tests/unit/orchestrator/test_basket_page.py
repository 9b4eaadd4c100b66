"""Where each kind of shop has its checkout, and what a book's page says about delivery."""

import html
import re

import pytest
from flask import Flask
from flask.testing import FlaskClient

from orchestrator.storefront.basket import BasketPage
from orchestrator.storefront.pages import Pages
from orchestrator.storefront.site import Site
from tests.unit.frontend.fake_catalogue import FakeCatalogue
from utils.domain.settings import DEMONSTRATION, DeliveryOption, ShopSettings, Stripe

LIVE = ShopSettings(
    address="Ring 1\nGermany",
    stripe=Stripe(),
    delivery=(
        DeliveryOption("<b>Post</b>", ("FR", "AT"), 750, time="1 week"),
        DeliveryOption("<b>Post</b>", ("DE",), 290, 50, 3000, time="<i>2 days</i>"),
        DeliveryOption("<b>Post</b>", (), 1500),
        DeliveryOption("Collection", collect=True),
    ),
)


def client(settings: ShopSettings) -> FlaskClient:
    app, site, books = Flask(__name__), Site(lambda: settings), FakeCatalogue(settings=settings)
    for group in (Pages(site, books.cache, books.discovery), BasketPage(site)):
        app.register_blueprint(group.blueprint())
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


def test_book_page_lists_the_delivery_options_of_the_home_country_first() -> None:
    terms = client(LIVE).get("/book/book-a").text.partition('id="delivery-terms">')[2].partition("</div>")[0]
    assert " ".join(html.unescape(re.sub(r"<[^>]*>", "", terms)).split()) == (
        "Delivery (Germany) <b>Post</b> · <i>2 days</i> €2.90 Each further book adds €0.50. "
        "Free for orders of €30.00 or more. Collection free "
        "Delivery to other countries <b>Post</b> · 1 week €7.50 France, Austria <b>Post</b> €15.00 All other countries "
        "Prices include tax."
    )
