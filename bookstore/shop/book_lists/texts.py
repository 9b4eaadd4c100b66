"""Parses the cells that hold text, years and subjects. The parsers raise CellError."""

import datetime as dt
import html
import html.entities
import re
from decimal import Decimal
from typing import Final

import nh3

from bookstore.shop.book_lists.cells import Cell
from bookstore.shop.book_lists.problems import CellError, TooLongError
from utils.catalogue.attributes import ATTRIBUTES
from utils.catalogue.authors import bare_name
from utils.domain import spelling

SUBJECTS_MAX: Final = 8
SUBJECT_LENGTH_MAX: Final = 60
LENGTHS_MAX: Final = {name: each.length_max for name, each in ATTRIBUTES.items() if each.length_max} | {"id": 100}

_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
# Excel writes a question mark for each letter that the file's encoding cannot represent: "Stanis?aw", "????? ? ???".
_LOST_LETTER: Final = re.compile(r"(.?)\?([^\W\d_])")
_LOST_WORDS: Final = re.compile(r"\?[? ]*\?")
_YEAR: Final = re.compile(r"(?<!\d)(1\d{3}|20\d\d)(?!\d)")
_COMPACT_DATE: Final = re.compile(r"(1\d{3}|20\d\d)[01]\d(?:[0-3]\d)?")
_BARE_YEAR: Final = re.compile(r"(?P<minus>-?)(?P<digits>\d{1,4})(?:\.0+)?\s*(?P<bc>bce?)?", re.IGNORECASE)
_BETWEEN_AUTHORS: Final = re.compile(r"[;|\n]")
_INVERTED_NAMES: Final = re.compile(r"[^,&]+, [^,&]+(?: & [^,&]+, [^,&]+)+")
_BETWEEN_SUBJECTS: Final = re.compile(r"[;|,\n>]")
# Matches a year that a spreadsheet formatted with a thousands separator, such as 1,862.
_GROUPED_YEAR: Final = re.compile(r"([12])[.,' ](\d{3})")
# CSV exports put an apostrophe before text that looks like a formula. See utils.text.table_files.
_ESCAPED_FORMULA: Final = re.compile(r"'+[=+\-@]")
_BLOCKS: Final = "p|br|div|li|ul|ol|dl|dt|dd|h[1-6]|hr|blockquote|pre|table|tr|td|th|section|article"
_BLOCK: Final = re.compile(rf"(?=</?({_BLOCKS})[\s/>])", re.IGNORECASE)
_BREAKS: Final = {"br": "\n", "td": " ", "th": " "}
# In HTML, a line end is a space. An empty line still starts a paragraph, because WordPress writes them that way.
_LINE_END: Final = re.compile(r"[ \t]*\r?\n(\s*\n)?")
_EMPTY_LINES: Final = re.compile(r"\n{3,}")
# A tag must have a known name and well-formed attributes, so that "a<b and c>d" and "vector<int>" remain text.
_TAG: Final = re.compile(
    rf"<!--|</?(?:{_BLOCKS}|a|b|i|u|em|strong|span|font|img|sub|sup|cite|meta|script|style|iframe)(?:\s*/?>|\s+[\w:-]+=)",
    re.IGNORECASE,
)
# The semicolon is required, so that "R&D" and "cut&copy" remain text.
_ENTITY: Final = re.compile(r"&(?:#\d{1,7}|#[xX][0-9a-fA-F]{1,6}|[a-zA-Z][a-zA-Z0-9]{1,31});")


def plain(cell: Cell) -> str:
    """Returns the cell's text. The number 1984.0 in a workbook becomes "1984"."""
    return format(cell.normalize(), "f") if isinstance(cell, Decimal) and cell.is_finite() else str(cell)


def shown(cell: Cell, length_max: int = 60) -> str:
    """Returns the start of the cell as one line that is safe to print."""
    text = " ".join(plain(cell).strip()[: length_max + 1].split())
    text = text if len(text) <= length_max else f"{text[: length_max - 1]}…"
    return text if text.isprintable() else repr(text)[1:-1]


def without_entities(text: str) -> str:
    """Replaces HTML character references such as "&amp;"."""
    return _ENTITY.sub(_character, text) if "&" in text else text


def _character(entity: re.Match[str]) -> str:
    return html.unescape(entity[0]) if entity[0][1] == "#" else html.entities.html5.get(entity[0][1:], entity[0])


def without_html(text: str) -> str:
    """Converts HTML to the text that a browser would show. In plain text, only character references are replaced."""
    if "<" not in text and "&" not in text:
        return text
    if not _TAG.search(text):
        # Some systems escape their HTML twice.
        text = without_entities(text)
        if not _TAG.search(text):
            return text
    text = _LINE_END.sub(lambda found: "\n\n" if found[1] else " ", text)
    text = _BLOCK.sub(lambda found: _BREAKS.get(found[1].lower(), "\n\n"), text)
    return html.unescape(nh3.clean(text.encode(errors="replace").decode(), tags=set()))


def line(cell: Cell) -> str:
    """Returns the cell as one line of normalized text."""
    text = cell if isinstance(cell, str) else plain(cell)
    if text.isascii() and text.isprintable() and "  " not in text and not text.startswith("'"):
        return text.strip()
    return _normalized(_without_escape(text))


def paragraphs(cell: Cell) -> str:
    """Returns the cell as lines of normalized text, with at most one empty line between them.

    Control characters are dropped, because one stray character is no reason to lose a whole description.
    """
    lines = (_normalized(_without_controls(each)) for each in _without_escape(plain(cell)).splitlines())
    return _EMPTY_LINES.sub("\n\n", "\n".join(lines)).strip()


def _without_controls(text: str) -> str:
    return text if text.isprintable() else _CONTROL.sub("", text.replace("\t", " "))


def _without_escape(text: str) -> str:
    return text[1:] if _ESCAPED_FORMULA.match(text) else text


def _normalized(text: str) -> str:
    # Exports from fixed-width columns may be padded with NUL.
    text = " ".join(spelling.line(text.rstrip("\0 ")).split())
    if not text.isprintable() and _CONTROL.search(text):
        raise CellError("has control characters")
    return text


def limited(text: str, field: str) -> str:
    """Returns the text if it fits the field. Raises TooLongError."""
    length = LENGTHS_MAX[field]
    if len(text) > length:
        raise TooLongError(f"has more than {length:,} characters", shortened(text, length))
    return text


def shortened(text: str, length_max: int) -> str:
    return text if len(text) <= length_max else text[: length_max - 1].rstrip() + "…"


def name(cell: Cell) -> str:
    """Returns a title or a person's name."""
    text = line(cell)
    if "\ufffd" in text:
        raise CellError("has a damaged character: type it again")
    if "?" not in text:
        return text
    # A question mark between a lower-case and an upper-case letter, as in "Who?What?", is real punctuation.
    lost = [after for before, after in _LOST_LETTER.findall(text) if not (before.islower() and after.isupper())]
    if lost or _LOST_WORDS.match(text):
        raise CellError("has a question mark for a letter that was lost: save the file as UTF-8, or type it again")
    return text


def authors(cell: Cell) -> str:
    """Joins the authors with commas. Reorders "Last, First" only if there are several authors, all in that form."""
    names = []
    for part in _BETWEEN_AUTHORS.split(plain(cell)):
        text = name(part)
        # An ampersand can be part of a name, as in "Ida & Tom Falk". It separates only names such as "Falk, Ida".
        if _INVERTED_NAMES.fullmatch(text):
            names += text.split(" & ")
        elif text:
            names.append(text)
    if len(names) > 1 and all(each.count(",") == 1 for each in names):
        names = [" ".join(reversed(each.split(", "))) for each in names]
    # With a comma, "Ann Bell; Moss" would be read as one person, like "García Márquez, Gabriel".
    has_single_name = any(len(bare_name(each).split()) <= 1 for each in names)
    return "; ".join(names) if has_single_name else ", ".join(names)


def year(cell: Cell) -> int:
    """Reads a year, or finds it in a date or a phrase. A year BC is negative."""
    if isinstance(cell, dt.date):
        return cell.year
    text = line(cell)
    grouped = _GROUPED_YEAR.fullmatch(text)
    if grouped:
        text = grouped[1] + grouped[2]
    return _bare_year(text) or _year_within(text)


def _bare_year(text: str) -> int | None:
    found = _BARE_YEAR.fullmatch(text)
    if found is None:
        return None
    number = int(found["digits"])
    if not 0 < number <= 2100:
        return None
    return -number if found["minus"] or found["bc"] else number


def _year_within(text: str) -> int:
    date = _COMPACT_DATE.fullmatch(text)
    if date:
        return int(date[1])
    years = set(_YEAR.findall(text))
    if len(years) != 1:
        raise CellError("is not a clear year with four digits")
    return int(years.pop())


def subjects(cell: Cell) -> list[str]:
    return [subject for part in _BETWEEN_SUBJECTS.split(plain(cell)) if (subject := line(part))]


def limited_subjects(found: list[str]) -> tuple[str, ...]:
    """Returns the distinct subjects if they fit. Raises TooLongError."""
    distinct = dict.fromkeys(found)
    short = tuple(subject for subject in distinct if len(subject) <= SUBJECT_LENGTH_MAX)
    if len(short) > SUBJECTS_MAX:
        raise TooLongError(f"names more than {SUBJECTS_MAX} subjects", short[:SUBJECTS_MAX])
    if len(short) < len(distinct):
        raise TooLongError(f"has a subject of more than {SUBJECT_LENGTH_MAX} characters", short)
    return short
