"""Finds the manual's pages, and their order."""

import posixpath
import re
import tomllib
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[2]
PROJECT: Final = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
HOME: Final = "README.md"
INDEX: Final = "docs/README.md"
REFERENCE: Final = "docs/reference/README.md"


def read(path: str) -> str:
    return (ROOT / path).read_text(encoding="utf-8")


def written_pages() -> list[str]:
    pages = [HOME, "CHANGELOG.md", "CONTRIBUTING.md"]
    return pages + sorted(str(page.relative_to(ROOT)) for page in ROOT.glob("docs/**/*.md"))


def navigation() -> dict[str, dict[str, str]]:
    """Returns the label of each page, by section. The headings and links of the index are the only declaration."""
    sections = {}
    for section in read(INDEX).split("\n## ")[1:]:
        title, _, body = section.partition("\n")
        links = re.findall(r"\[([^]]+)\]\(([\w./-]+\.md)\)", body)
        sections[title] = {posixpath.normpath(f"docs/{path}"): label for label, path in links}
    return sections
