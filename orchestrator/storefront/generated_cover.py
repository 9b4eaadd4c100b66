"""Designs the cover of a book that has no image, and writes it as SVG. cover_png.py paints the same design."""

import math
import re
import unicodedata
import zlib
from collections.abc import Mapping, Sequence
from random import Random
from typing import Any, Final, NamedTuple
from xml.sax.saxutils import escape

from orchestrator.storefront.cover_motifs import HEIGHT, TOP, WIDTH, Shape, Vertex, box, motif

# Each palette has the background, the colour of the author, an accent, and the colour of the title.
_PALETTES: Final = (
    ("#1f3a4d", "#e8b04b", "#d9583b", "#f3e9d2"),
    ("#7a2e3a", "#f0c9a0", "#e27d60", "#f8eedd"),
    ("#2f5d50", "#f2d48a", "#e76f51", "#f6efe0"),
    ("#eadfc8", "#a83e29", "#e3a857", "#2d4654"),
    ("#3b3355", "#f2a65a", "#ee6c4d", "#f4efe6"),
    ("#e5b552", "#8c2a1f", "#f7efdc", "#223d43"),
    ("#a8412f", "#fbd9a0", "#2a3d45", "#fbf1dc"),
    ("#a9c6bd", "#86301a", "#f4ead5", "#223d43"),
    ("#24324a", "#9fc2c0", "#e08e45", "#f0e6d0"),
    ("#e8d3c5", "#345c5a", "#e3a04f", "#7a2e3a"),
)
_FONTS: Final = "Georgia,'Noto Serif','DejaVu Serif',serif"
# The browser chooses the font, so widths are estimates. The margins absorb the error of a wider font.
_TEXT_WIDTH: Final = 96
_LINE_SPACING: Final = 1.16
_TITLE_SIZES: Final = (19, 17, 15, 13.5, 12, 11, 10, 9, 8)
_AUTHOR_SIZES: Final = (9, 8, 7)
# XML does not allow these characters, even as references.
_NOT_XML: Final = re.compile("[\x00-\x1f\ud800-\udfff\ufffe\uffff]")
# A line may break after each match: a character of Chinese or Japanese with its closing punctuation, or else a word
# up to a hyphen or space.
_CJK: Final = "\u3000-\u30ff\u3400-\u9fff\uff00-\uff60"
_UNBREAKABLE: Final = re.compile(f"[{_CJK}][、。」』）！？ー]* ?|[^{_CJK} ][^{_CJK} -]*-? ?")


class CoverLine(NamedTuple):
    """A centred line of text. `y` is its baseline."""

    text: str
    y: float
    size: float
    ink: int
    is_title: bool


class Design(NamedTuple):
    palette: Sequence[str]
    shapes: Sequence[Shape]
    lines: Sequence[CoverLine]


def design(book: Mapping[str, Any]) -> Design:
    """`book` is an entry of GET /books. The same title, author and subjects always get the same design."""
    dice = Random(zlib.crc32(ascii((book["title"], book["author"], *book["subjects"])).encode()))
    palette = dice.choice(_PALETTES)
    shapes = [box(0, 0, 0, WIDTH, HEIGHT), *motif(book["subjects"], dice), box(0, 0, 0, WIDTH, TOP)]
    author, author_size = _fitted(book["author"], _AUTHOR_SIZES, height=19)
    author_height = len(author) * author_size * _LINE_SPACING + 5 if author else 0
    title, title_size = _fitted(book["title"], _TITLE_SIZES, height=TOP - 16 - author_height)
    top = (TOP + 2 - len(title) * title_size * _LINE_SPACING - author_height) / 2
    lines = []
    for texts, size, ink, is_title in (title, title_size, 3, True), (author, author_size, 1, False):
        for text in texts:
            lines.append(CoverLine(text, top + 0.9 * size, size, ink, is_title))
            top += size * _LINE_SPACING
        top += 5
    return Design(palette, shapes, lines)


def as_svg(cover: Design) -> str:
    """Uses only presentation attributes, because the storefront's Content-Security-Policy forbids inline styles."""
    parts = [
        (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}"'
            f' font-family="{_FONTS}" text-anchor="middle" text-rendering="geometricPrecision">'
        )
    ]
    parts += [f'<path fill="{cover.palette[shape.ink]}" d="{_path(shape.outline)}"/>' for shape in cover.shapes]
    for line in cover.lines:
        style = ' font-weight="bold"' * line.is_title + ' direction="rtl"' * is_right_to_left(line.text)
        parts.append(
            f'<text x="{WIDTH // 2}" y="{line.y:.1f}" font-size="{line.size}" fill="{cover.palette[line.ink]}"{style}>'
            f"{escape(line.text)}</text>"
        )
    return "".join(parts) + "</svg>"


def is_right_to_left(text: str) -> bool:
    """The first letter decides, as in the Unicode bidirectional algorithm."""
    return next((kind for kind in map(unicodedata.bidirectional, text) if kind in {"L", "R", "AL"}), "L") != "L"


def _path(outline: Sequence[Vertex]) -> str:
    steps: list[str] = []
    for before, point in zip((outline[0], *outline), outline, strict=False):
        command = "L" if steps else "M"
        if point.bend:
            radius = f"{math.dist(before[:2], point[:2]) / math.sqrt(2):.4g}"
            command = f"A{radius} {radius} 0 0 {int(point.bend > 0)} "
        steps.append(f"{command}{point.x:.4g} {point.y:.4g}")
    return "".join(steps) + "z"


def _fitted(text: str, sizes: Sequence[float], height: float) -> tuple[list[str], float]:
    """Returns the lines at the largest size that fits. At the smallest size, words are split and the end is cut."""
    words = _UNBREAKABLE.findall(" ".join(_NOT_XML.sub(" ", text).split()))
    widths = [_width(word) for word in words]
    for size in sizes:
        lines_max, room = int(height / (size * _LINE_SPACING)), _TEXT_WIDTH / size
        lines = _wrapped(words, widths, room)
        if len(lines) <= lines_max and max(widths, default=0) <= room + _width(" "):
            return lines, size
    words = [part for word, width in zip(words, widths, strict=True) for part in (word if width > room else [word])]
    lines = _wrapped(words, [_width(word) for word in words], room)
    if len(lines) > lines_max:
        lines[lines_max - 1 :] = [lines[lines_max - 1].rstrip(",;:") + "…"]
    return lines, size


def _wrapped(words: Sequence[str], widths: Sequence[float], room: float) -> list[str]:
    lines: list[str] = []
    used = math.inf
    for word, width in zip(words, widths, strict=True):
        if used + width - word.endswith(" ") * _width(" ") > room:
            lines.append("")
            used = 0
        lines[-1] += word
        used += width
    return [line.strip() for line in lines]


def _width(text: str) -> float:
    """Estimates the width in a bold serif font, as a multiple of the font size."""
    return sum(map(_character_width, text))


def _character_width(character: str) -> float:
    if character in " .,:;'’!iljI":
        return 0.36
    if unicodedata.category(character) in {"Mn", "Cf"}:
        return 0
    if character in "mwMW@%—…жшщюыфмЖШЩЮЫФМ" or unicodedata.east_asian_width(character) in {"W", "F"}:
        return 1.05
    return 0.78 if character.isupper() else 0.61
