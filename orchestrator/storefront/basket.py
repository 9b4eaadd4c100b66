"""The page on which a customer checks out."""

from flask import Blueprint, Response

from orchestrator.storefront.site import Site


class BasketPage:
    def __init__(self, site: Site) -> None:
        self._site = site

    def blueprint(self) -> Blueprint:
        routes = self._site.blueprint("basket")
        routes.get("/basket")(self.get_basket)
        return routes

    def get_basket(self) -> Response:
        return self._site.page("basket.html")
