"""What the pages with a secret in their address, or with a customer's data, have in common."""

from flask import Blueprint, Response

from orchestrator.storefront.site import Site


def private_blueprint(site: Site, name: str) -> Blueprint:
    """Returns a blueprint whose responses are neither cached nor indexed.

    Give each route with a secret the argument `order_id`, because such a route is traced without its arguments.
    """
    routes = site.blueprint(name)
    routes.after_request(_keep_private)
    return routes


def _keep_private(response: Response) -> Response:
    response.headers.update({"Cache-Control": "no-store", "X-Robots-Tag": "noindex"})
    return response
