"""The routes that serve uploaded and generated covers. lanes.py limits how many of their requests run concurrently."""

import threading
from collections.abc import Callable, Mapping
from typing import Any, Final

from flask import Blueprint, Response

from orchestrator.model.problems import ComponentUnavailable, CoverNotFound
from orchestrator.storefront.generated_cover import as_svg, design
from utils.catalogue.covers import DIGEST
from utils.observe.logging import get_logger
from utils.rpc.errors import NotFound, ServiceError

log = get_logger()

_IMMUTABLE: Final = "public, max-age=31536000, immutable"
_FOR_AN_HOUR: Final = "public, max-age=3600"


def cover_images(image_of: Callable[[str], bytes], book_of: Callable[[str], Mapping[str, Any]]) -> Blueprint:
    """`image_of` takes a digest, and can raise ServiceError. `book_of` takes an id, and can raise a Problem."""
    routes = Blueprint("covers", __name__)
    # The lock protects the shared fonts, and limits drawing to one CPU core.
    drawing = threading.Lock()

    @routes.get("/covers/<digest>.webp")
    def get_cover(digest: str) -> Response:
        if not DIGEST.fullmatch(digest):
            raise CoverNotFound("This is not the address of a cover.")
        try:
            return _image_response(image_of(digest), "image/webp", _IMMUTABLE)
        except NotFound:
            raise CoverNotFound("No cover has this address.") from None
        except ServiceError as error:
            log.warning("a cover cannot be read", error=error.message)
            raise ComponentUnavailable("Covers are temporarily unavailable.") from error

    @routes.get("/covers/generated/<book_id>.svg")
    def get_generated_svg(book_id: str) -> Response:
        return _image_response(as_svg(design(book_of(book_id))).encode(), "image/svg+xml", _FOR_AN_HOUR)

    @routes.get("/covers/generated/<book_id>.png")
    def get_generated_png(book_id: str) -> Response:
        book = book_of(book_id)
        # Import Pillow lazily. It takes 4 MB, and is needed only when a link preview requests a generated cover.
        from orchestrator.storefront.cover_png import as_png  # noqa: PLC0415

        with drawing:
            return _image_response(as_png(design(book)), "image/png", _FOR_AN_HOUR)

    return routes


def _image_response(image: bytes, media_type: str, cache_control: str) -> Response:
    headers = {"Cache-Control": cache_control, "X-Content-Type-Options": "nosniff"}
    return Response(image, mimetype=media_type, headers=headers)
