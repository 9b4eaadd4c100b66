"""Tests the routes that serve covers: caching, errors and generated images."""

import io
from collections.abc import Callable
from typing import Any

import pytest
from flask import Flask
from PIL import Image

from orchestrator.app import create_app
from orchestrator.model.problems import BookNotFound
from orchestrator.routes import Routes
from orchestrator.storefront.covers import Covers
from orchestrator.storefront.generated_cover import draw_cover, drawable
from tests.unit.orchestrator.api import check_response
from utils.rpc.errors import DeadlineExceeded, NotFound, PermissionDenied, Unavailable

DIGEST = "ab" * 32
PATH = f"/covers/{DIGEST}.webp"


def book(book_id: str) -> dict[str, Any]:
    if book_id != "dune":
        raise BookNotFound("No book has this id.")
    return {"title": "Dune", "author": "Frank Herbert"}


def app_with(image: Callable[[str], bytes]) -> Flask:
    blueprint = Covers(image, book).blueprint()
    return create_app(Routes(None, None, None, None, None, finder=None), blueprint, cors_origins=())


def test_an_uploaded_cover_may_be_cached_forever() -> None:
    response = app_with({DIGEST: b"image"}.__getitem__).test_client().get(PATH)
    assert (response.status_code, response.mimetype, response.data) == (200, "image/webp", b"image")
    assert response.headers["Cache-Control"] == "public, max-age=31536000, immutable"


@pytest.mark.parametrize(
    ("path", "error", "status", "code"),
    [
        (PATH, NotFound, 404, "cover_not_found"),
        ("/covers/AB.webp", AssertionError, 404, "cover_not_found"),
        ("/covers/generated/nothing.png", AssertionError, 404, "book_not_found"),
        (PATH, Unavailable, 503, "unavailable"),
        (PATH, DeadlineExceeded, 503, "unavailable"),
        # An older suggestions service refuses the call, because it does not know the method.
        (PATH, PermissionDenied, 503, "unavailable"),
    ],
)
def test_an_error_is_never_cached(path: str, error: type[Exception], status: int, code: str) -> None:
    def fail(_: str) -> bytes:
        raise error("no image")

    response: Any = app_with(fail).test_client().get(path)
    assert (response.status_code, response.json["error"]["code"]) == (status, code)
    assert response.headers["Cache-Control"] == "no-store"
    check_response("get", "/covers/{digest}.webp", response)


def test_a_generated_cover_shows_the_books_title_and_author() -> None:
    response = app_with(lambda _: b"").test_client().get("/covers/generated/dune.png")
    assert (response.mimetype, response.headers["Cache-Control"]) == ("image/png", "public, max-age=3600")
    assert response.data == draw_cover("Dune", "Frank Herbert") != draw_cover("Dune", "")


@pytest.mark.parametrize(
    ("text", "drawn"),
    [("Ada’s Mill — A Life…", "Ada’s Mill - A Life..."), ("Kelp 📚\nSo\u00adup", "Kelp Soup"), ("Cien años", "")],
)
def test_text_that_the_font_cannot_draw_is_left_out(text: str, drawn: str) -> None:
    assert drawable(text) == drawn


@pytest.mark.parametrize("text", ["W" * 200, "Many words " * 18], ids=["one word", "many words"])
def test_long_text_stays_inside_the_margins(text: str) -> None:
    cover = Image.open(io.BytesIO(draw_cover(text, text)))
    right, below = cover.crop((545, 0, 600, 600)), cover.crop((0, 570, 600, 600))
    assert [len(margin.getcolors() or ()) for margin in (right, below)] == [1, 1]
