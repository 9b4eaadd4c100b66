"""Deals with text that another program decoded in the wrong encoding before it wrote the list."""

import re
from typing import Final

# Programs that take Windows text for Latin-1 write a control character for "œ", "€" or a curly quotation mark. U+0098
# is left alone, because library records put it before an article, and never mean a tilde.
_CONTROL: Final = re.compile(r"[\x80-\x97\x99-\x9f]")
# A garbled letter becomes at least two characters. The second half of "à" may have become a plain space.
_SUSPECT: Final = re.compile(r"[^\x00-\x7f]{2}|Ã ")
# ftfy overlooks these if the text has no other garbled letter: "å" as in "HÃ¥kan", and a closing quotation mark.
_CERTAIN: Final = re.compile("Ã¥|â€")
_CHARACTERS_BEFORE: Final = 10
_CHARACTERS_AFTER: Final = 40
# ftfy takes the end of a quoted Portuguese word in capitals, such as «IRMÃ», for a garbled letter.
_CLOSING_QUOTE: Final = re.compile(r"(?<=[A-ZÇ]Ã)[»”](?!\w)")


def with_windows_characters(text: str) -> str:
    """Reads the C1 control characters as browsers do, so that U+009C becomes "œ"."""
    return text if text.isascii() else _CONTROL.sub(_windows_character, text)


def _windows_character(control: re.Match[str]) -> str:
    return control[0].encode("latin-1").decode("cp1252", "ignore") or control[0]


def is_garbled(text: str) -> bool:
    """True for "BrontÃ«", which a spreadsheet saves after it has opened a UTF-8 file in another encoding."""
    suspect = None if text.isascii() else _SUSPECT.search(text)
    if suspect is None:
        return False
    if _CERTAIN.search(text):
        return True
    # The import is slow, and most commands read no file.
    import ftfy  # noqa: PLC0415

    # Examining whole descriptions would double the time that a large list takes.
    sample = text[max(0, suspect.start() - _CHARACTERS_BEFORE) : suspect.end() + _CHARACTERS_AFTER]
    sample = _CLOSING_QUOTE.sub("", sample)
    return ftfy.fix_encoding(sample) != sample
