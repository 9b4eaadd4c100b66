"""Tests the conversion of an uploaded image to a cover."""

import io
import random
import struct
import zlib
from typing import Any

import pytest
from PIL import ExifTags, Image, ImageCms

from bookstore.shop.books.cover_images import FILE_BYTES_MAX, SIZE_MAX, encode_cover
from bookstore.shop.errors import InvalidInputError
from utils.catalogue.covers import COVER_BYTES_MAX

RED = (200, 30, 30)
WHITE = (255, 255, 255)


def saved(image: Image.Image, file_format: str, **options: Any) -> bytes:
    file = io.BytesIO()
    image.save(file, file_format, **options)
    return file.getvalue()


def filled(mode: str, colour: Any) -> Image.Image:
    return Image.new(mode, (20, 30), colour)


def cover_of(data: bytes) -> Image.Image:
    return Image.open(io.BytesIO(encode_cover(io.BytesIO(data))), formats=["WEBP"])


def png_header(width: int, height: int) -> bytes:
    """Returns a PNG file that declares this size but has almost no pixel data."""
    data = saved(filled("L", 0), "PNG")
    header = b"IHDR" + struct.pack(">II", width, height) + data[24:29]
    return data[:12] + header + struct.pack(">I", zlib.crc32(header)) + data[33:]


def profile_with_red_and_blue_swapped() -> bytes:
    srgb = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()
    return srgb.replace(b"rXYZ", b"xXYZ").replace(b"bXYZ", b"rXYZ").replace(b"xXYZ", b"bXYZ")


COLOURS = {
    **{name: (saved(filled("RGB", RED), name), RED) for name in ("JPEG", "PNG", "WEBP", "GIF", "TIFF", "BMP", "AVIF")},
    "CMYK": (saved(filled("CMYK", (55, 225, 225, 0)), "JPEG"), RED),
    "16-bit grey": (saved(filled("I;16", 0x4040), "PNG"), (64, 64, 64)),
    "16-bit big-endian grey": (saved(filled("I;16B", 0x4040), "TIFF"), (64, 64, 64)),
    "16-bit transparent grey": (saved(filled("I;16", 0x4040), "PNG", transparency=0x4040), WHITE),
    "black and white": (saved(filled("1", 1), "PNG"), WHITE),
    "transparent": (saved(filled("RGBA", (0, 0, 0, 0)), "PNG"), WHITE),
    "translucent grey": (saved(filled("LA", (0, 128)), "PNG"), (127, 127, 127)),
    "transparent palette entry": (saved(filled("P", RED), "PNG", transparency=0), WHITE),
    "transparent colour": (saved(filled("RGB", RED), "PNG", transparency=RED), WHITE),
    "animation": (saved(filled("RGB", RED), "GIF", save_all=True, append_images=[filled("RGB", "blue")]), RED),
    "colour profile": (saved(filled("RGB", RED[::-1]), "PNG", icc_profile=profile_with_red_and_blue_swapped()), RED),
    "damaged EXIF": (saved(filled("RGB", RED), "PNG", exif=b"damaged!"), RED),
    "damaged colour profile": (saved(filled("RGB", RED), "JPEG", icc_profile=b"damaged"), RED),
}


@pytest.mark.parametrize(("data", "colour"), COLOURS.values(), ids=COLOURS)
def test_the_cover_has_the_colour_that_a_viewer_shows(data: bytes, colour: tuple[int, int, int]) -> None:
    assert cover_of(data).getpixel((10, 10)) == pytest.approx(colour, abs=4)


@pytest.mark.parametrize("file_format", ["JPEG", "PNG", "WEBP", "TIFF", "AVIF"])
def test_a_sideways_photo_is_turned_upright_and_loses_its_metadata(file_format: str) -> None:
    photo = Image.new("RGB", (60, 40), "white")
    photo.paste(RED, (0, 0, 30, 40))
    exif = Image.Exif()
    exif[ExifTags.Base.Orientation] = 6
    exif[ExifTags.Base.Artist] = "Ada at home"
    image = encode_cover(io.BytesIO(saved(photo, file_format, exif=exif, xmp=b"<x>Ada at home</x>")))
    cover = Image.open(io.BytesIO(image))
    assert cover.size == (40, 60)
    assert cover.getpixel((20, 10)) == pytest.approx(RED, abs=6)
    assert b"Ada" not in image


@pytest.mark.parametrize(
    ("size", "scaled"),
    [((2000, 3000), (600, 900)), ((1200, 600), (600, 300)), ((90, 140), (90, 140)), ((1, 9000), (1, 900))],
)
def test_a_cover_keeps_its_proportions_and_is_never_enlarged(size: tuple[int, int], scaled: tuple[int, int]) -> None:
    assert cover_of(saved(Image.new("RGB", size), "JPEG")).size == scaled


def test_the_least_compressible_image_fits_the_limit_of_the_store() -> None:
    noise = bytes(random.Random(1).choices(b"\x00\xff", k=3 * SIZE_MAX[0] * SIZE_MAX[1]))
    assert len(encode_cover(io.BytesIO(saved(Image.frombytes("RGB", SIZE_MAX, noise), "BMP")))) <= COVER_BYTES_MAX


REFUSALS = {
    "empty": (b"", "the file is empty"),
    "SVG": (b'<svg xmlns="http://www.w3.org/2000/svg"/>', "not a JPEG, PNG"),
    "EPS": (saved(filled("RGB", RED), "EPS"), "not a JPEG, PNG"),
    "HEIC": (b"\0\0\0\x18ftypheic\0\0\0\0mif1heic", "HEIC images are not supported: export the photo as JPEG"),
    "truncated": (saved(Image.linear_gradient("L"), "JPEG")[:-500], "damaged or incomplete"),
    "floating point": (saved(filled("F", 0.5), "TIFF"), "32-bit samples"),
    "many pixels": (png_header(8_000, 8_000), "more than 52 megapixels"),
    "very many pixels": (png_header(100_000, 100_000), "more than 52 megapixels"),
}


@pytest.mark.parametrize(("data", "cause"), REFUSALS.values(), ids=REFUSALS)
def test_an_unusable_file_is_refused_with_the_cause(data: bytes, cause: str) -> None:
    with pytest.raises(InvalidInputError, match=cause):
        encode_cover(io.BytesIO(data))


def test_an_oversized_file_is_refused_without_being_read_to_its_end() -> None:
    file = io.BytesIO(bytes(FILE_BYTES_MAX + 100))
    with pytest.raises(InvalidInputError, match="larger than 30 MB"):
        encode_cover(file)
    assert file.tell() == FILE_BYTES_MAX + 1
