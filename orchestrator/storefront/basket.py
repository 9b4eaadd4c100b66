"""The page on which a live shop's customer checks out."""

from urllib.parse import urlencode

from flask import Blueprint, Response, request

from orchestrator.storefront.site import Site


class BasketPage:
    def __init__(self, site: Site) -> None:
        self._site = site

    def blueprint(self) -> Blueprint:
        routes = self._site.blueprint("basket")
        routes.get("/basket")(self.get_basket)
        return routes

    def get_basket(self) -> Response:
        if self._site.shop.is_live:
            return self._site.page("basket.html")
        # The demonstration has its checkout beside the books.
        order_id = request.args.get("order")
        location = f"/?{urlencode({'order': order_id})}" if order_id else "/#checkout"
        return Response(status=302, headers={"Location": location})
