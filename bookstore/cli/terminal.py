"""Prints plain, bold and coloured text. Importing rich's console for that would add a tenth to a command's time."""

import os
import sys
from typing import Final, Literal, TypeAlias

Style: TypeAlias = Literal["bold", "red", "green", "yellow"]

# The parameters of the escape sequence "Select Graphic Rendition".
_CODES: Final[dict[Style, int]] = {"bold": 1, "red": 31, "green": 32, "yellow": 33}


def echo(text: str, style: Style | None = None) -> None:
    """Prints and flushes a line, so that it also precedes later warnings if both streams go to one pipe."""
    print(styled(text, style), flush=True)


def styled(text: str, style: Style | None) -> str:
    """Returns the text with the style's escape sequences, if standard output should get them."""
    return f"\x1b[{_CODES[style]}m{text}\x1b[0m" if style and _is_shown(style) else text


def _is_shown(style: Style) -> bool:
    if os.environ.get("TERM") == "dumb" or (os.environ.get("NO_COLOR") and style != "bold"):
        return False
    return sys.stdout.isatty() or bool(os.environ.get("FORCE_COLOR"))
