"""Builds the manual's site in build/docs. Any broken link or anchor is an error."""

import argparse
import shutil
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from sphinx.cmd.build import build_main

from docs.builder import commands, python, rest, variables
from docs.builder.pages import HOME, INDEX, REFERENCE, ROOT, navigation, read, written_pages

_SITE: Final = ROOT / "build/docs"
_RECORDINGS: Final = ROOT / "build/site"


def _toctree(option: str, entries: Iterable[str]) -> str:
    return "\n".join(["\n```{toctree}", option, "", *entries, "```\n"])


def _after_introduction(page: str, addition: str) -> str:
    introduction, heading, remainder = page.partition("\n## ")
    return f"{introduction}\n{addition}\n{heading}{remainder}"


def _pages(*, has_recordings: bool) -> dict[str, str]:
    """Returns the Markdown of every page, with the additions that only the site has."""
    pages = {path: read(path) for path in written_pages()}
    pages[HOME] += _toctree(":hidden:", ["Overview <self>", INDEX])
    for title, labels in navigation().items():
        pages[HOME] += _toctree(f":hidden:\n:caption: {title}", (f"{labels[path]} <{path}>" for path in labels))
    generated = {
        "variables.md": variables.page(),
        "commands.md": commands.page(),
        "rest.md": rest.page(),
        "python.md": python.page(),
    }
    pages |= {f"docs/reference/{name}": text for name, text in generated.items()}
    pages[REFERENCE] = _after_introduction(pages[REFERENCE], _toctree(":maxdepth: 1", generated))
    pages[REFERENCE] = pages[REFERENCE].replace("*Python*", "[Python](python.md)")
    if has_recordings:
        for path in (HOME, INDEX, "docs/learn/lab.md"):
            link = f'<a href="{"../" * path.count("/")}recordings/index.html">the lab\'s recorded experiments</a>'
            pages[path] = _after_introduction(pages[path], f"```{{tip}}\nWatch {link} in your browser.\n```")
    return pages


def build(pages: dict[str, str], site: Path | None = None) -> bool:
    """Returns whether Sphinx found no problem. Without `site`, it only checks the pages."""
    with tempfile.TemporaryDirectory() as temporary:
        source = Path(temporary, "pages")
        shutil.copytree(ROOT / "docs/images", source / "docs/images")
        for path, text in pages.items():
            (source / path).parent.mkdir(parents=True, exist_ok=True)
            (source / path).write_text(text, encoding="utf-8")
        options = ["--quiet", "--fail-on-warning", f"--builder={'html' if site else 'dummy'}"]
        options += [f"--conf-dir={Path(__file__).parent}", f"--doctree-dir={temporary}/trees"]
        return build_main([*options, str(source), str(site or Path(temporary, "site"))]) == 0


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m docs.builder", description=__doc__)
    parser.add_argument("--check", action="store_true", help="only check the links, and write no site")
    if parser.parse_args().check:
        sys.exit(0 if build(_pages(has_recordings=False)) else 1)
    # `make site` writes its index last, so the index shows that the recordings are complete.
    has_recordings = (_RECORDINGS / "index.html").exists()
    shutil.rmtree(_SITE, ignore_errors=True)
    if not build(_pages(has_recordings=has_recordings), _SITE):
        sys.exit(1)
    shutil.copy(_SITE / "README.html", _SITE / "index.html")
    if has_recordings:
        shutil.copytree(_RECORDINGS, _SITE / "recordings")
    else:
        print("The site has no recordings of the lab. 'make site docs' adds them, and takes many minutes.")
    print(f"Open {_SITE / 'index.html'}, or publish its folder.")


if __name__ == "__main__":
    main()
