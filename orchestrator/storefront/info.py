"""A page for each of the shop's texts, such as its terms, and one for its delivery costs."""

from typing import Final

from flask import Blueprint, Response

from orchestrator.model.problems import Problem
from orchestrator.storefront.site import Site
from utils.i18n.translation import _
from utils.settings.schema import Texts

_NAMES_BY_PATH: Final = {name.replace("_", "-"): name for name in Texts.__struct_fields__}


class TextNotFound(Problem, status=404, code="not_found"):
    """The shop has not written this text."""


def no_such_page() -> Problem:
    return TextNotFound(_("The shop has no page at this address."))


def info_pages(site: Site) -> Blueprint:
    routes = site.blueprint("info")

    @routes.get("/info/")
    @routes.get("/info/<path:path>")
    def get_text(path: str = "") -> Response:
        if path.removesuffix("/") == "delivery":
            return site.page("info.html", name="delivery", text="")
        name = _NAMES_BY_PATH.get(path.removesuffix("/"))
        if not (text := name and getattr(site.shop.texts, name)):
            raise no_such_page()
        return site.page("info.html", name=name, text=text)

    return routes
