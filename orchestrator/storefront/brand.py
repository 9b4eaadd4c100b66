"""The shop's logo, its icon for browser tabs, the stylesheet with its colours, and the image of its notice."""

import io
from typing import Final

from flask import Blueprint, Response, abort, request
from PIL import Image, ImageOps

from orchestrator.storefront import theme
from orchestrator.storefront.site import Site

_ICON_SIZE: Final = (96, 96)
# The version covers only the settings. A release that derives other colours reaches all browsers within this time.
_FOR_A_WEEK: Final = "public, max-age=604800, immutable"


def brand_files(site: Site) -> Blueprint:
    routes = site.blueprint("brand")

    @routes.get("/brand/logo.png")
    def get_logo() -> Response:
        return versioned(site.shop.logo or abort(404), "image/png")

    @routes.get("/brand/icon.png")
    def get_icon() -> Response:
        with Image.open(io.BytesIO(site.shop.logo or abort(404)), formats=["PNG"]) as logo:
            # An icon must be square, and a dark logo needs a background in a dark tab bar.
            opaque = Image.alpha_composite(Image.new("RGBA", logo.size, "white"), logo.convert("RGBA"))
        icon = io.BytesIO()
        ImageOps.pad(opaque.convert("RGB"), _ICON_SIZE, color="white").save(icon, "PNG")
        return versioned(icon.getvalue(), "image/png")

    @routes.get("/brand/theme.css")
    def get_theme() -> Response:
        # A page from before the colour was removed may still request this, and would reload itself after a 404.
        accent = site.shop.accent
        return versioned(theme.stylesheet(accent).encode() if accent else b"", "text/css")

    @routes.get("/brand/notice.png")
    def get_notice() -> Response:
        notice = site.shop.notice
        return versioned(notice.image or abort(404), "image/png", notice.image_version)

    def versioned(content: bytes, media_type: str, version: str = "") -> Response:
        # Another orchestrator may have rendered the page from newer settings. Never cache old content under its URL.
        is_current = request.args.get("v") == (version or site.shop.brand_version)
        headers = {"Cache-Control": _FOR_A_WEEK if is_current else "no-cache"}
        return Response(content, headers=headers, mimetype=media_type)

    return routes
