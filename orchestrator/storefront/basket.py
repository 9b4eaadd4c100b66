"""The page on which a live shop's customer checks out."""

from urllib.parse import urlencode

from flask import Blueprint, Response, request

from orchestrator.storefront.site import Site


def basket_page(site: Site) -> Blueprint:
    routes = site.blueprint("basket")

    @routes.get("/basket")
    def get_basket() -> Response:
        if site.shop.is_live:
            return site.page("basket.html")
        # The demonstration has its checkout beside the books.
        order_id = request.args.get("order")
        location = f"/?{urlencode({'order': order_id})}" if order_id else "/#checkout"
        return Response(status=302, headers={"Location": location})

    return routes
