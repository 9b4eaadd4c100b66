"""Paints a generated cover as PNG, because link previews cannot show SVG. The fonts are not thread-safe."""

import cmath
import contextlib
import functools
import io
import math
from collections.abc import Iterator, Sequence
from typing import Final

from PIL import Image, ImageDraw, ImageFont, features

from orchestrator.storefront.cover_motifs import HEIGHT, WIDTH, Vertex
from orchestrator.storefront.generated_cover import CoverLine, Design, is_right_to_left
from utils.domain.spelling import without_accents

_SCALE: Final = 5
# Pillow does not smooth the edges of shapes, so they are drawn at a multiple of their size and then reduced.
_OVERSAMPLING: Final = 2
_ARC_STEPS: Final = 24
_TEXT_WIDTH_MAX: Final = 108 * _SCALE
# Pillow looks for these files among the system's fonts. Each pair is a regular and a bold font, on Linux or macOS.
_FONT_FILES: Final = (
    ("DejaVuSerif.ttf", "DejaVuSerif-Bold.ttf"),
    ("Georgia.ttf", "Georgia Bold.ttf"),
    ("DejaVuSans.ttf", "DejaVuSans-Bold.ttf"),
    ("NotoSansCJK-Regular.ttc", "NotoSansCJK-Bold.ttc"),
    ("DroidSansFallbackFull.ttf",) * 2,
    ("Arial Unicode.ttf",) * 2,
)
_FONT_SIZE: Final = 16


def as_png(cover: Design) -> bytes:
    scale = _SCALE * _OVERSAMPLING
    image = Image.new("RGB", (WIDTH * scale, HEIGHT * scale))
    draw = ImageDraw.Draw(image)
    for shape in cover.shapes:
        draw.polygon([(z.real * scale, z.imag * scale) for z in _polygon(shape.outline)], cover.palette[shape.ink])
    image = image.reduce(_OVERSAMPLING)
    for ink in {line.ink for line in cover.lines}:
        # A title or name with a line missing would mislead, so it is written completely or not at all.
        lines = [(line, _runs(line)) for line in cover.lines if line.ink == ink]
        if all(runs for _, runs in lines):
            for line, runs in lines:
                _write(ImageDraw.Draw(image), line, runs, cover.palette[ink])
    output = io.BytesIO()
    image.save(output, "PNG")
    return output.getvalue()


def _polygon(outline: Sequence[Vertex]) -> Iterator[complex]:
    start = 0j
    for point in outline:
        end = complex(point.x, point.y)
        if point.bend:
            centre = (start + end + (end - start) * 1j * point.bend) / 2
            turn = cmath.rect(1, point.bend * math.pi / 2 / _ARC_STEPS)
            yield from (centre + (start - centre) * turn**step for step in range(1, _ARC_STEPS))
        yield end
        start = end


def _runs(line: CoverLine) -> list[tuple[str, ImageFont.FreeTypeFont]]:
    """Splits the line into runs of one font each. Returns [] if this machine cannot write the line."""
    if is_right_to_left(line.text) and not features.check("raqm"):
        return []
    fonts = _fonts(is_bold=line.is_title)
    spellings = [line.text]
    if not line.is_title:
        # A name is still recognized without its accents, but a word of the title could change its meaning.
        spellings.append(without_accents(line.text))
    for text in spellings:
        usable = {character: _fonts_with(character, fonts) for character in set(text)}
        # Prefer one font for the whole line. It keeps letters joined, and words in the order of their script.
        for font in fonts:
            if all(font in found for found in usable.values()):
                return [(text, font)]
        # Otherwise mix fonts, and drop the punctuation that none of them has.
        has_all_letters = all(usable[character] for character in text if character.isalnum())
        if has_all_letters:
            if is_right_to_left(text):
                return []
            return [(character, usable[character][0]) for character in text if usable[character]]
    return []


def _fonts_with(character: str, fonts: Sequence[ImageFont.FreeTypeFont]) -> list[ImageFont.FreeTypeFont]:
    return [font for font in fonts if _has(font, character)]


def _write(
    draw: ImageDraw.ImageDraw, line: CoverLine, runs: Sequence[tuple[str, ImageFont.FreeTypeFont]], colour: str
) -> None:
    size = line.size * _SCALE
    width = sum(font.getlength(text) for text, font in runs) * size / _FONT_SIZE
    size *= _TEXT_WIDTH_MAX / max(width, _TEXT_WIDTH_MAX)
    fonts = {font for _, font in runs}
    sized = {font: font.font_variant(size=size) for font in fonts}
    x = (WIDTH * _SCALE - sum(sized[font].getlength(text) for text, font in runs)) / 2
    for text, font in runs:
        draw.text((x, line.y * _SCALE), text, colour, sized[font], anchor="ls")
        x += sized[font].getlength(text)


def _has(font: ImageFont.FreeTypeFont, character: str) -> bool:
    # A font draws the same placeholder for every character that it lacks, and no font has U+FFFF.
    return character == " " or bytes(font.getmask(character)) != bytes(font.getmask("\uffff"))


@functools.cache
def _fonts(is_bold: bool) -> list[ImageFont.FreeTypeFont]:
    fonts = []
    for files in _FONT_FILES:
        with contextlib.suppress(OSError):
            fonts.append(ImageFont.truetype(files[is_bold], _FONT_SIZE))
    # Pillow's own font has no letters other than A to Z.
    bundled = ImageFont.load_default(_FONT_SIZE)
    assert isinstance(bundled, ImageFont.FreeTypeFont)
    return [*fonts, bundled]
