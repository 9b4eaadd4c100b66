"""Converts images to the PNG files that the settings store, a logo and a notice, and writes such a file as text."""

import base64
import io
import re
from collections.abc import Callable
from typing import IO, Final, NamedTuple

from PIL import Image, ImageOps

from bookstore.shop.books.cover_images import decode_image, on_background, read_image_file, scaled_down
from bookstore.shop.errors import InvalidInputError

SIZE_MAX: Final = (600, 240)
# Every page and email shows the logo, and it shares the size limit of the stored settings with the shop's texts.
BYTES_MAX: Final = 40_000
# This is an A4 page at 150 dots per inch, in either orientation.
GRAPHIC_SIZE_MAX: Final = (1754, 1754)
GRAPHIC_SIDE_MIN: Final = 600
GRAPHIC_BYTES_MAX: Final = 200_000
DATA_URL: Final = "data:image/png;base64,"
# Margins are cropped at this size, so that a small motif on a large canvas stays sharp.
_WORKING_SIZE: Final = (2400, 2400)
_NEARLY_WHITE: Final = 235
_DARK: Final = "#2b2622"
_ACCEPTED: Final = re.compile(rb"\x89PNG|\xff\xd8\xff|RIFF....WEBP", re.DOTALL)
_REFUSED: Final = {
    "SVG": rb".{0,1000}<svg\b",
    "PDF": rb"%PDF",
    "GIF": rb"GIF8",
    "TIFF": rb"II\*\0|MM\0\*",
    "HEIC or AVIF": rb"....ftyp",
}


def encode_logo(file: IO[bytes]) -> bytes:
    """Returns the image upright, without margins and metadata, and within both limits. Raises InvalidInputError."""
    image = _for_light_paper(_without_margins(_decoded(file, _WORKING_SIZE, "logo")))
    image = scaled_down(image, SIZE_MAX)
    while len(png := _png(image)) > BYTES_MAX and len(png := _png(image.quantize())) > BYTES_MAX:
        image = scaled_down(image, (image.width * 0.85, image.height * 0.85))
    return png


def encode_graphic(file: IO[bytes]) -> bytes:
    """Returns the whole image on white, without metadata. Raises InvalidInputError.

    Its text must stay legible, so a file that is too large loses colours, but no pixels beyond GRAPHIC_SIZE_MAX.
    """
    image = on_background(_decoded(file, GRAPHIC_SIZE_MAX, "image"), "white")
    if max(image.size) < GRAPHIC_SIDE_MIN:
        raise InvalidInputError(
            f"the image has only {image.width} × {image.height} pixels, so customers could not read it: "
            f"its longer side needs {GRAPHIC_SIDE_MIN}"
        )
    for colours in (None, 256, 64, 16):
        # An octree keeps the colours of small areas, such as a flag on a white page.
        png = _png(image.quantize(colours, Image.Quantize.FASTOCTREE) if colours else image)
        if len(png) <= GRAPHIC_BYTES_MAX:
            return png
    raise InvalidInputError(
        f"the image has too much detail for {GRAPHIC_BYTES_MAX // 1000} kB: use the original, not a photo or a scan"
    )


class ImageKind(NamedTuple):
    encode: Callable[[IO[bytes]], bytes]
    size_max: tuple[int, int]
    bytes_max: int


LOGO: Final = ImageKind(encode_logo, SIZE_MAX, BYTES_MAX)
GRAPHIC: Final = ImageKind(encode_graphic, GRAPHIC_SIZE_MAX, GRAPHIC_BYTES_MAX)


def to_data_url(logo: bytes) -> str:
    return DATA_URL + base64.b64encode(logo).decode() if logo else ""


def from_data_url(text: str, kind: ImageKind = LOGO) -> bytes:
    """An image that was exported keeps its bytes, and any other is converted. Raises InvalidInputError."""
    try:
        data = base64.b64decode("".join(text.partition(",")[2].split()), validate=True)
    except ValueError:
        raise InvalidInputError("the embedded image is damaged: export the settings again, or name a file") from None
    converted = kind.encode(io.BytesIO(data))
    with Image.open(io.BytesIO(data)) as image:
        is_plain = image.format == "PNG" and image.mode in ("P", "RGB", "RGBA") and set(image.info) <= {"transparency"}
        fits = len(data) <= kind.bytes_max and image.width <= kind.size_max[0] and image.height <= kind.size_max[1]
    return data if is_plain and fits else converted


def _decoded(file: IO[bytes], size_max: tuple[int, int], name: str) -> Image.Image:
    data = read_image_file(file)
    if data and not _ACCEPTED.match(data):
        found = next((each for each, start in _REFUSED.items() if re.match(start, data, re.DOTALL)), "")
        cause = f"the file has the format {found}" if found else "the file is not a PNG, JPEG or WebP image"
        raise InvalidInputError(f"{cause}: save the {name} as PNG, JPEG or WebP")
    return decode_image(data, size_max)


def _without_margins(image: Image.Image) -> Image.Image:
    """Crops transparent margins, or the white ones of an opaque image."""
    alpha = image.getchannel("A")
    if not (box := (_ink(image) if alpha.getextrema()[0] == 255 else alpha).getbbox()):
        raise InvalidInputError("the image is blank")
    return image.crop(box)


def _for_light_paper(image: Image.Image) -> Image.Image:
    """Gives a white logo a dark background, because it would be invisible on pages, emails and invoices."""
    if _ink(image).getbbox():
        return image
    return on_background(ImageOps.expand(image, max(1, min(image.size) // 6)), _DARK)


def _ink(image: Image.Image) -> Image.Image:
    """Returns a mask of the pixels that can be seen on white."""
    return on_background(image, "white").convert("L").point(lambda grey: 255 * (grey < _NEARLY_WHITE))


def _png(image: Image.Image) -> bytes:
    output = io.BytesIO()
    image.save(output, "PNG", optimize=True)
    return output.getvalue()
