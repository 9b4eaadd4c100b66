"""Converting an image to the shop's logo."""

import base64
import io
import random
from typing import Any

import pytest
from PIL import Image, ImageOps

from bookstore.shop.errors import InvalidInputError
from bookstore.shop.settings_file.logo import (
    BYTES_MAX,
    GRAPHIC_BYTES_MAX,
    encode_graphic,
    encode_logo,
    from_data_url,
    to_data_url,
)
from db_node.database_machine import DatabaseMachine, WriteAll, encode
from db_node.remembered_requests import RequestId
from tests.unit.shop.example_settings import CLEAR, GREEN, WORDMARK, file_of
from utils.settings import stored
from utils.settings.schema import TEXT_LENGTH_MAX, Notice, ShopSettings, Texts

# Noise does not compress, so it is the largest logo.
NOISE = Image.frombytes("RGBA", (600, 240), random.Random(1).randbytes(600 * 240 * 4))


def converted(image: Image.Image, kind: str = "PNG", **options: Any) -> Image.Image:
    return Image.open(io.BytesIO(encode_logo(file_of(image, kind, **options))), formats=["PNG"])


@pytest.mark.parametrize("kind", ["PNG", "JPEG", "WEBP"])
def test_a_large_image_is_scaled_down_in_proportion(kind: str) -> None:
    assert converted(WORDMARK.resize((2800, 700)), kind).size == (600, 150)


def test_a_photo_is_turned_upright_and_loses_its_metadata() -> None:
    exif = Image.Exif()
    exif.update({0x0112: 6, 0x013B: "The photographer"})
    logo = converted(WORDMARK, "JPEG", exif=exif)
    assert (logo.size, logo.info) == ((60, 240), {})


@pytest.mark.parametrize("margin", [CLEAR, "white"])
def test_margins_are_cropped(margin: Any) -> None:
    assert converted(ImageOps.expand(WORDMARK.resize((200, 50)), 400, margin)).size == (200, 50)


def test_transparency_is_kept() -> None:
    logo = converted(ImageOps.expand(Image.new("RGBA", (20, 20), CLEAR), 10, GREEN))
    assert (logo.getpixel((0, 0)), logo.getpixel((20, 20))) == (GREEN, CLEAR)


def test_a_white_logo_gets_a_dark_background() -> None:
    logo = converted(ImageOps.expand(Image.new("RGBA", (60, 60), "white"), 5, CLEAR))
    assert (logo.getpixel((0, 0)), logo.getpixel((40, 40))) == ((43, 38, 34), (255, 255, 255))


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"", "the file is empty"),
        (b"Our logo", "is not a PNG, JPEG or WebP image"),
        (b'<?xml version="1.0"?>\n<svg/>', "has the format SVG"),
        (b"%PDF-1.7", "has the format PDF"),
        (b"\0\0\0\x18ftypheic", "has the format HEIC"),
        (file_of(WORDMARK, "GIF").read(), "has the format GIF"),
        (file_of(NOISE).read(5000), "damaged or incomplete"),
        (file_of(Image.new("RGBA", (9, 9))).read(), "the image is blank"),
        (file_of(Image.new("1", (8000, 8000))).read(), "more than 52 megapixels"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_other_files_are_refused_with_the_cause(data: bytes, cause: str) -> None:
    with pytest.raises(InvalidInputError, match=cause):
        encode_logo(io.BytesIO(data))


def test_an_embedded_image_is_converted_unless_it_is_a_stored_logo() -> None:
    logo = encode_logo(file_of(NOISE))
    assert from_data_url(to_data_url(logo)) == logo
    photo = "data:image/jpeg;base64," + base64.encodebytes(file_of(WORDMARK, "JPEG").read()).decode()
    assert ShopSettings(logo=from_data_url(photo)).logo_size == (600, 150)


def test_a_graphic_keeps_its_margins_and_its_pixels_and_gives_up_colours_to_fit() -> None:
    page = Image.new("RGB", (700, 990), "white")
    page.paste(NOISE.convert("RGB"), (50, 50))
    png = encode_graphic(file_of(page))
    assert (Notice(image=png).image_size, len(png) <= GRAPHIC_BYTES_MAX) == (page.size, True)


@pytest.mark.parametrize(("side", "cause"), [(599, "only 599 × 599 pixels"), (800, "too much detail for 200 kB")])
def test_a_graphic_that_would_be_illegible_is_refused(side: int, cause: str) -> None:
    with pytest.raises(InvalidInputError, match=cause):
        encode_graphic(file_of(Image.frombytes("L", (side, side), random.Random(1).randbytes(side**2))))


def test_the_largest_images_fit_beside_the_longest_texts_and_survive_a_snapshot() -> None:
    texts, notice = Texts(*["x" * TEXT_LENGTH_MAX] * 5), Notice(image=bytes(GRAPHIC_BYTES_MAX))
    settings = ShopSettings(logo=encode_logo(file_of(NOISE)), texts=texts, notice=notice)
    assert BYTES_MAX / 2 < len(settings.logo) <= BYTES_MAX
    entries, original, restored = stored.encode(settings), DatabaseMachine(), DatabaseMachine()
    original.apply(1, encode(WriteAll(dict(entries), RequestId("an import", 1))))
    restored.restore(original.snapshot())
    assert stored.decode({key: entry.value for key in entries if (entry := restored.keyspace.get(key))}) == settings
