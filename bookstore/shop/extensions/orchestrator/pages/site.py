"""The storefront's site, with the templates of the order pages and the links to them."""

from collections.abc import Callable

import jinja2
from flask import Blueprint, Response

from bookstore.shop.extensions.orchestrator.order_summary import zone_of
from bookstore.shop.extensions.orchestrator.templating import add_order_helpers
from orchestrator.storefront.site import Site
from utils.settings.schema import ShopSettings
from utils.text.display import display_date, display_time
from utils.text.money_text import display_amount


class ShopSite(Site):
    def __init__(self, settings: Callable[[], ShopSettings] = ShopSettings, shop_url: str = "") -> None:
        super().__init__(settings, shop_url)
        assert self.templates.loader is not None
        order_pages = jinja2.PackageLoader("bookstore.shop.extensions.orchestrator.pages")
        self.templates.loader = jinja2.ChoiceLoader([self.templates.loader, order_pages])
        add_order_helpers(self.templates)
        self.templates.filters |= {
            "amount": display_amount,
            "date": lambda at_ms, shop: display_date(at_ms, zone_of(shop), shop.locale),
            "date_time": lambda at_ms, shop: display_time(at_ms, zone_of(shop), shop.locale),
        }
        self.templates.globals["has_order_pages"] = True

    def private_blueprint(self, name: str) -> Blueprint:
        """Returns a blueprint for a customer's own pages, which are neither cached nor indexed.

        Give each route with a secret the argument `order_id`, because such a route is traced without its arguments.
        """
        routes = self.blueprint(name)
        routes.after_request(_keep_private)
        return routes


def _keep_private(response: Response) -> Response:
    response.headers.update({"Cache-Control": "no-store", "X-Robots-Tag": "noindex"})
    return response
