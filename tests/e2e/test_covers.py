"""End-to-end test of cover images: a cover that is set on the command line is served by the storefront."""

import io
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
from PIL import Image

from bookstore.testing.running import RunningSystem
from tests.support.command import output_of
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

pytestmark = pytest.mark.system

SHELF = 50


def set_cover(system: RunningSystem, *arguments: str) -> str:
    return output_of(system.data_directory, "books", "cover", *arguments)


def test_a_shelf_of_covers_loads_and_a_frozen_store_does_not_stop_orders(
    system: RunningSystem, http: httpx.Client, tmp_path: Path
) -> None:
    Image.new("RGB", (800, 1200), "teal").save(tmp_path / "dune.jpg")
    assert "has a new cover" in set_cover(system, "dune", str(tmp_path / "dune.jpg"))
    path = eventually(lambda: http.get("/books/dune").json()["cover"], "the storefront has the cover")
    with httpx.Client(base_url=system.page_url, timeout=30) as page, ThreadPoolExecutor(SHELF) as threads:
        shelf = list(threads.map(page.get, [path] * SHELF))
        assert {(cover.status_code, cover.headers["Cache-Control"]) for cover in shelf} == {
            (200, "public, max-age=31536000, immutable")
        }
        assert Image.open(io.BytesIO(shelf[0].content)).size == (600, 900)

        os.kill(suggestions := system.pid("suggestions"), signal.SIGSTOP)
        try:
            waiting = threads.map(page.get, [path] * SHELF)
            assert (
                http.post("/checkout", json=order_body(("Pride and Prejudice", 1))).json()["status"] == "Order Approved"
            )
            assert {(cover.status_code, cover.headers["Cache-Control"]) for cover in waiting} == {(503, "no-store")}
        finally:
            os.kill(suggestions, signal.SIGCONT)
        eventually(lambda: page.get(path).status_code == 200, "the cover is served again")
        assert page.get("/covers/generated/dune.png").headers["Content-Type"] == "image/png"
    set_cover(system, "dune", "--clear")
    eventually(lambda: not http.get("/books/dune").json()["cover"], "the storefront has no cover")
