"""Draws a line chart as SVG."""

import itertools
import math
from collections.abc import Mapping, Sequence
from html import escape
from typing import Final

Point = tuple[float, float]

_WIDTH: Final = 720
_HEIGHT: Final = 360
_FONT: Final = 'font-family="sans-serif" font-size="13"'
# The edges of the plotting area.
_LEFT: Final = 50
_RIGHT: Final = 700
_TOP: Final = 40
_BOTTOM: Final = 305
_LEGEND_LEFT: Final = 460
_REFERENCE_STROKE: Final = 'stroke="#666" stroke-dasharray="6 4"'
# Okabe and Ito's colours, which colour-blind readers can tell apart.
_STROKES: Final = ('stroke="#0072b2"', 'stroke="#e69f00"', 'stroke="#cc79a7"', 'stroke="#009e73"')


def line_chart(lines: Mapping[str, Sequence[Point]], *, x_title: str, y_title: str, steps: Point) -> str:
    """The first line is the reference, and is dashed. Both axes start at zero, and have a label at each of `steps`."""
    all_points = list(itertools.chain(*lines.values()))
    x_ticks = _ticks(max(x for x, _ in all_points), steps[0])
    y_ticks = _ticks(max(y for _, y in all_points), steps[1])

    def left(x: float) -> float:
        return _LEFT + (_RIGHT - _LEFT) * x / x_ticks[-1]

    def top(y: float) -> float:
        return _BOTTOM - (_BOTTOM - _TOP) * y / y_ticks[-1]

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_WIDTH} {_HEIGHT}" width="{_WIDTH}" {_FONT}>',
        '<rect width="100%" height="100%" fill="white"/>',
        _text(_LEFT, _TOP - 16, y_title, "start"),
        _text((_LEFT + _RIGHT) / 2, _BOTTOM + 42, x_title, "middle"),
    ]
    parts += [_text(left(x), _BOTTOM + 20, f"{x:g}", "middle") for x in x_ticks]
    for y in y_ticks:
        parts.append(_line([(_LEFT, top(y)), (_RIGHT, top(y))], 'stroke="#eee"'))
        parts.append(_text(_LEFT - 8, top(y) + 4, f"{y:g}", "end"))
    strokes = itertools.chain([_REFERENCE_STROKE], itertools.cycle(_STROKES))
    for row, (name, points) in enumerate(lines.items()):
        stroke = next(strokes)
        legend_top = _TOP + 11 + 22 * row
        parts.append(_line([(left(x), top(y)) for x, y in points], stroke))
        parts.append(_line([(_LEGEND_LEFT, legend_top), (_LEGEND_LEFT + 26, legend_top)], stroke))
        parts.append(_text(_LEGEND_LEFT + 34, legend_top + 4, name, "start"))
    return "\n".join([*parts, "</svg>\n"])


def _ticks(highest: float, step: float) -> list[float]:
    return [step * number for number in range(math.ceil(highest / step) + 1)]


def _line(points: Sequence[Point], stroke: str) -> str:
    coordinates = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return f'<polyline points="{coordinates}" fill="none" stroke-width="2" {stroke}/>'


def _text(x: float, y: float, text: str, anchor: str) -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{escape(text)}</text>'
