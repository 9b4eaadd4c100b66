"""Draws a plain cover with a book's title and author. Link previews cannot show the storefront's SVG covers."""

import functools
import io
import random
import unicodedata
from collections.abc import Sequence
from typing import Final

from PIL import Image, ImageDraw, ImageFont

from utils.domain.spelling import without_accents

WIDTH: Final = 600
HEIGHT: Final = 900
_MARGIN: Final = 60
_TEXT_WIDTH: Final = WIDTH - 2 * _MARGIN
_LINE_SPACING: Final = 1.18
# A pattern of square tiles fills the bottom of the cover.
_TILE: Final = 150
_TILE_ROWS: Final = 2
# Each palette has four colours: background, title, author and accent.
_PALETTES: Final = (
    ("#1f3a4d", "#f3e9d2", "#e8b04b", "#d9583b"),
    ("#7a2e3a", "#f8eedd", "#f0c9a0", "#e27d60"),
    ("#2f5d50", "#f6efe0", "#f2d48a", "#e76f51"),
    ("#eadfc8", "#2d4654", "#b0432d", "#e3a857"),
    ("#3b3355", "#f4efe6", "#f2a65a", "#ee6c4d"),
    ("#24324a", "#f0e6d0", "#9fc2c0", "#e08e45"),
    ("#e8d3c5", "#7a2e3a", "#3f6c6a", "#e3a04f"),
)
# Besides printable ASCII, Pillow's bundled font has these characters. The font has no other letters.
_OTHER_GLYPHS: Final = "©«°±·»‘’“”‹›"


def draw_cover(title: str, author: str) -> bytes:
    """Returns a PNG file. The title determines the colours and the pattern. This function is not thread-safe."""
    dice = random.Random(title)
    palette = dice.choice(_PALETTES)
    background, title_colour, author_colour, _ = palette
    cover = Image.new("RGB", (WIDTH, HEIGHT), background)
    # Strip accents from the author's name but not from the title, where removing them could change a word's meaning.
    title, author = drawable(title), drawable(without_accents(author))
    pattern = _pattern(dice, palette, rows=_TILE_ROWS if title or author else HEIGHT // _TILE)
    cover.paste(pattern, (0, HEIGHT - pattern.height))
    draw = ImageDraw.Draw(cover)
    bottom = _write(draw, title, title_colour, top=_MARGIN + 10, height=370, sizes=(84, 72, 62, 52, 44, 36))
    _write(draw, author, author_colour, top=bottom + 28, height=90, sizes=(36, 30))
    output = io.BytesIO()
    cover.save(output, "PNG")
    return output.getvalue()


def drawable(text: str) -> str:
    """Converts the text to characters that the font has. Returns "" if a letter or digit cannot be drawn."""
    characters = []
    for character in unicodedata.normalize("NFKC", text):
        category = unicodedata.category(character)
        if " " <= character <= "~" or character in _OTHER_GLYPHS:
            characters.append(character)
        elif character.isalnum():
            return ""
        elif category != "Cf":
            characters.append("-" if category == "Pd" else " ")
    return " ".join("".join(characters).split())


def _pattern(dice: random.Random, palette: Sequence[str], *, rows: int) -> Image.Image:
    # Pillow does not smooth the edges of shapes, so the pattern is drawn at twice its size and then reduced.
    side = 2 * _TILE
    pattern = Image.new("RGB", (2 * WIDTH, rows * side))
    for left in range(0, pattern.width, side):
        for top in range(0, pattern.height, side):
            ground, ink = dice.sample(palette, 2)
            tile = Image.new("RGB", (side, side), ground)
            ImageDraw.Draw(tile).circle((dice.choice((0, side)), dice.choice((0, side))), side, fill=ink)
            pattern.paste(tile, (left, top))
    return pattern.reduce(2)


def _write(draw: ImageDraw.ImageDraw, text: str, colour: str, *, top: int, height: int, sizes: Sequence[int]) -> int:
    """Draws the text in the largest font size that fits, truncating it if necessary. Returns the text's bottom edge."""
    for size in sizes:
        font, line_height = _font(size), round(size * _LINE_SPACING)
        lines, lines_max = _wrapped(text, font), height // line_height
        if len(lines) <= lines_max and all(font.getlength(line) <= _TEXT_WIDTH for line in lines):
            break
    if len(lines) > lines_max:
        lines[lines_max - 1 :] = [" ".join(lines[lines_max - 1 : lines_max + 1])]
    for number, line in enumerate(lines):
        draw.text((_MARGIN, top + number * line_height), _shortened(line, font), colour, font)
    return top + len(lines) * line_height


def _wrapped(text: str, font: ImageFont.FreeTypeFont) -> list[str]:
    lines: list[str] = []
    for word in text.split():
        if lines and font.getlength(longer := f"{lines[-1]} {word}") <= _TEXT_WIDTH:
            lines[-1] = longer
        else:
            lines.append(word)
    return lines


def _shortened(line: str, font: ImageFont.FreeTypeFont) -> str:
    while font.getlength(line) > _TEXT_WIDTH:
        line = line[:-2].rstrip() + "…"
    return line


@functools.cache
def _font(size: int) -> ImageFont.FreeTypeFont:
    font = ImageFont.load_default(size)
    assert isinstance(font, ImageFont.FreeTypeFont)
    return font
