"""Updates the catalogues from the source code: `python -m utils.i18n.extract`. New messages get empty translations."""

from pathlib import Path
from typing import Any, Final

from babel.messages.catalog import Catalog
from babel.messages.extract import DEFAULT_KEYWORDS, extract_from_file
from babel.messages.pofile import write_po

from utils.i18n.translation import CATALOGUES, LANGUAGES, catalogue

_ROOT: Final = Path(__file__).parents[2]
_DIRECTORIES: Final = (
    "bookstore/shop",
    "frontend/page",
    "orchestrator",
    "transaction_verification",
    "utils",
)
_JINJA: Final = ("jinja2.ext:babel_extract", {"extensions": "jinja2.ext.i18n", "silent": "false"})
_EXTRACTORS: Final[dict[str, tuple[str, dict[str, Any]]]] = {
    ".py": ("python", {}),
    ".js": ("javascript", {"parse_template_string": True, "jsx": False}),
    ".html": _JINJA,
    ".jinja": _JINJA,
}


def source_messages() -> Catalog:
    """Returns every marked text, with the files that contain it. Line numbers would change with every commit."""
    messages = Catalog()
    paths: list[Path] = []
    for directory in _DIRECTORIES:
        paths += (_ROOT / directory).rglob("*")
    for path in sorted(paths):
        if path.suffix in _EXTRACTORS and "_pb2" not in path.name:
            method, options = _EXTRACTORS[path.suffix]
            for _line, text, _comments, context in extract_from_file(method, path, DEFAULT_KEYWORDS, (), options):
                location = (path.relative_to(_ROOT).as_posix(), 0)
                messages.add(text, locations=[location], context=context)
    return messages


def main() -> None:
    messages = source_messages()
    for language in LANGUAGES:
        translated = catalogue(language)
        translated.update(messages, no_fuzzy_matching=True, update_creation_date=False)
        with (CATALOGUES / f"{language}.po").open("wb") as file:
            write_po(file, translated, width=120, ignore_obsolete=True, include_lineno=False)


if __name__ == "__main__":
    main()
