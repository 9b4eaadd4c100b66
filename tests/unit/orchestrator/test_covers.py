"""Tests the routes that serve covers: caching, errors and generated images."""

import io
import xml.etree.ElementTree as ET
from collections.abc import Callable
from typing import Any

import pytest
from flask import Flask
from PIL import Image

from orchestrator.app import create_app
from orchestrator.model.problems import BookNotFound
from orchestrator.routes import Routes
from orchestrator.storefront.cover_png import as_png
from orchestrator.storefront.covers import cover_images
from orchestrator.storefront.generated_cover import as_svg, design
from tests.support.orchestrator.api import check_response
from utils.rpc.errors import DeadlineExceeded, NotFound, PermissionDenied, Unavailable

DIGEST = "ab" * 32
PATH = f"/covers/{DIGEST}.webp"
DUNE: dict[str, Any] = {"bookId": "dune", "title": "Dune", "author": "Frank Herbert", "subjects": ["desert"]}


def book(book_id: str) -> dict[str, Any]:
    if book_id != "dune":
        raise BookNotFound("No book has this id.")
    return DUNE


def app_with(image: Callable[[str], bytes]) -> Flask:
    blueprint = cover_images(image, book)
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
        ("/covers/generated/nothing.svg", AssertionError, 404, "book_not_found"),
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


def written(title: str, author: str) -> list[str]:
    svg = ET.fromstring(as_svg(design({**DUNE, "title": title, "author": author})))
    assert {part.tag.rpartition("}")[2] for part in svg.iter()} == {"svg", "path", "text"}
    return [part.text for part in svg if part.text]


def painted(title: str, author: str = "") -> Image.Image:
    """Returns the part of the PNG above the motif."""
    return Image.open(io.BytesIO(as_png(design({**DUNE, "title": title, "author": author})))).crop((0, 0, 600, 450))


def test_a_page_gets_an_svg() -> None:
    response = app_with(lambda _: b"").test_client().get("/covers/generated/dune.svg")
    assert (response.mimetype, response.headers["Cache-Control"]) == ("image/svg+xml", "public, max-age=3600")
    assert ">Dune<" in response.text


def test_a_link_preview_gets_a_png() -> None:
    response = app_with(lambda _: b"").test_client().get("/covers/generated/dune.png")
    assert (response.mimetype, response.headers["Cache-Control"]) == ("image/png", "public, max-age=3600")
    assert Image.open(io.BytesIO(response.data)).size == (600, 900)


@pytest.mark.parametrize(
    ("title", "author", "lines"),
    [
        ("Łódź", "Günter Grass", ["Łódź", "Günter Grass"]),
        ("Война и мир", "Лев Толстой", ["Война и", "мир", "Лев Толстой"]),
        ("ノルウェイの森", "村上春樹", ["ノルウェ", "イの森", "村上春樹"]),
        ("الأيام", "طه حسين", ["الأيام", "طه حسين"]),
        ("<b>&amp;", "</text><g/>\x00\uffff", ["<b>&amp;", "</text><g/>"]),
    ],
)
def test_a_generated_cover_shows_title_and_author_as_text(title: str, author: str, lines: list[str]) -> None:
    assert written(title, author) == lines


def test_a_very_long_title_is_cut_and_leaves_room_for_the_author() -> None:
    *title, author = written("Many words " * 18, "Ann Lee")
    assert (title[-1][-1], author) == ("…", "Ann Lee")


def test_the_png_omits_a_title_that_no_font_can_write() -> None:
    # The second word is an Egyptian hieroglyph, which none of the fonts has.
    assert len(painted("Dune").getcolors() or ()) > 1
    assert len(painted("Dune \U00013000").getcolors() or ()) == 1


@pytest.mark.parametrize("text", ["W" * 200, "Many words " * 18], ids=["one word", "many words"])
def test_long_text_stays_inside_the_margins(text: str) -> None:
    cover = painted(text, text)
    margins = (0, 0, 25, 450), (575, 0, 600, 450), (0, 0, 600, 25), (0, 430, 600, 450)
    assert [len(cover.crop(margin).getcolors() or ()) for margin in margins] == [1, 1, 1, 1]
