"""Derives the storefront's colours from a shop's accent colour, so that any choice meets WCAG 2.2 level AA.

Only the lightness changes, and only as far as the contrast requires. The backgrounds are those of style.css.
"""

import colorsys
from typing import Final

from PIL import ImageColor

_TEXT_CONTRAST: Final = 4.5
_BLACK: Final = "#000000"
_WHITE: Final = "#ffffff"
_STEP: Final = 0.005
_HOVER_STEP: Final = 0.07


def stylesheet(accent: str) -> str:
    """`accent` is a colour such as "#1f5c4d"."""
    # Each background is the one that gives the least contrast in its mode.
    light = _variables(accent, background="#f1e9db", step=-_STEP, fill_contrast=1.3)
    dark = _variables(accent, background="#1f3027", step=_STEP, fill_contrast=2.0)
    return f":root {{ {light} }}\n@media (prefers-color-scheme: dark) {{ :root {{ {dark} }} }}\n"


def _variables(accent: str, *, background: str, step: float, fill_contrast: float) -> str:
    # A button is recognised by its label, so its fill only has to differ from the page. Yellow can stay yellow.
    fill = _standing_out(accent, background, step, fill_contrast)
    # Every colour has a contrast of at least 4.58 with either black or white.
    label = max(_WHITE, _BLACK, key=lambda colour: _contrast(colour, fill))
    hovered = (_lightened(fill, change) for change in (-_HOVER_STEP, _HOVER_STEP))
    strong = next((each for each in hovered if each != fill and _contrast(each, label) >= _TEXT_CONTRAST), fill)
    text = _standing_out(accent, background, step, _TEXT_CONTRAST)
    return f"--accent: {text}; --fill: {fill}; --fill-strong: {strong}; --on-fill: {label};"


def _standing_out(colour: str, background: str, step: float, contrast: float) -> str:
    """Darkens the colour, or lightens it if `step` is positive, until it has this contrast with the background."""
    shades = (_lightened(colour, count * step) for count in range(round(1 / _STEP) + 1))
    # A colour on the wrong side of the background, such as black in dark mode, must first pass it.
    beyond = (shade for shade in shades if (_luminance(shade) - _luminance(background)) * step > 0)
    return next(shade for shade in beyond if _contrast(shade, background) >= contrast)


def _lightened(colour: str, change: float) -> str:
    hue, lightness, saturation = colorsys.rgb_to_hls(*_channels(colour))
    channels = colorsys.hls_to_rgb(hue, min(1, max(0, lightness + change)), saturation)
    return "#" + bytes(round(channel * 255) for channel in channels).hex()


def _contrast(first: str, second: str) -> float:
    darker, lighter = sorted((_luminance(first), _luminance(second)))
    return (lighter + 0.05) / (darker + 0.05)


def _luminance(colour: str) -> float:
    """WCAG's relative luminance."""
    red, green, blue = (c / 12.92 if c <= 0.04045 else ((c + 0.055) / 1.055) ** 2.4 for c in _channels(colour))
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue


def _channels(colour: str) -> list[float]:
    return [channel / 255 for channel in ImageColor.getrgb(colour)]
