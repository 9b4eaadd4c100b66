"""A book and its cover, for the tests of the books' pages."""

import io
from typing import Any
from unittest import mock

from PIL import Image

from bookstore.shop.books import catalogue
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.back_office.stocking import add
from utils.pb.covers_pb2 import GetCoverResponse


def kelp(office: LocalOffice, **fields: str) -> Page:
    """Adds a book with 5 copies at 12.50, and opens its page."""
    return office.get(f"/office/books/{add(office.shop, **fields)}")


def stored(office: LocalOffice) -> dict[str, str]:
    return catalogue.get_book(office.shop, "Kelp").as_typed()


def store_covers(office: LocalOffice) -> dict[str, bytes]:
    """Gives the shop a place for covers, and returns its images by digest."""
    images: dict[str, bytes] = {}

    async def put(request: Any, timeout: float) -> None:
        images[request.digest] = request.image

    async def get(request: Any, timeout: float) -> GetCoverResponse:
        return GetCoverResponse(image=images[request.digest])

    office.shop.covers = mock.Mock(PutCover=put, GetCover=get)
    return images


def png(colour: str = "black") -> tuple[io.BytesIO, str]:
    Image.new("RGB", (20, 30), colour).save(file := io.BytesIO(), "PNG")
    return io.BytesIO(file.getvalue()), "a.png"
