"""A Sphinx extension that gives each linked source file or folder a page, so that the site needs no public repository.

It also reports the links whose target does not exist, or would publish an answer to an assignment.
"""

import posixpath
import re
import shutil
import subprocess
from collections.abc import Iterator
from functools import partial
from html import escape
from typing import Final

from docutils import nodes
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import TextLexer, find_lexer_class_for_filename
from sphinx.addnodes import pending_xref
from sphinx.application import Sphinx
from sphinx.transforms import SphinxTransform
from sphinx.util import logging

from docs.builder.pages import ROOT, read

# Besides the model answers, the marker's tests and lists of mistakes quote them. The model has a whole participant.
_ANSWERS: Final = (
    "assignments/marking",
    "tests/faults/assignments",
    "tests/faults/model/participant.py",
    "tests/faults/model/rules.py",
)


def setup(app: Sphinx) -> None:
    linked: set[str] = set()

    class SourceLinks(SphinxTransform):
        # At priority 879, MyST turns a link to a missing anchor into one that looks like a link to a file.
        default_priority = 800

        def apply(self, **_: object) -> None:
            _resolve(linked, app, self.document)

    app.add_transform(SourceLinks)
    app.connect("doctree-read", _report_unresolved)
    app.connect("html-collect-pages", partial(_source_pages, linked))


def _page_name(path: str) -> str:
    # GitHub Pages leaves out hidden files.
    return f"source/{path}".replace("/.", "/dot-")


def _resolve(linked: set[str], app: Sphinx, document: nodes.document) -> None:
    page = app.env.docname
    for link in list(document.findall(pending_xref)):
        target = re.fullmatch(r"([^#]+)(?:#L(\d+)(?:-L\d+)?)?", link["reftarget"])
        # MyST has already recognised the links to other pages.
        if link["refdomain"] or not target:
            continue
        path = posixpath.normpath(posixpath.join(posixpath.dirname(page), target[1]))
        if path.startswith(("..", "/")) or not (ROOT / path).exists():
            continue
        if path.startswith(_ANSWERS):
            logging.getLogger(__name__).warning("the site must not publish an answer: %s", path, location=link)
            link.replace_self(link.children)
            continue
        linked.add(path)
        address = app.builder.get_relative_uri(page, _page_name(path)) + (f"#L-{target[2]}" if target[2] else "")
        reference = nodes.reference("", "", *link.children[0].children, refuri=address, internal=True)
        if "reftitle" in link:
            reference["reftitle"] = link["reftitle"]
        link.replace_self(reference)


def _report_unresolved(_: Sphinx, document: nodes.document) -> None:
    """MyST would guess that `#raft` or `raft` means raft.md, but GitHub does not."""
    for link in list(document.findall(pending_xref)):
        if not link["refdomain"]:
            logging.getLogger(__name__).warning("no such file or anchor: %s", link["reftarget"], location=link)
            link.replace_self(link.children)


def _source_pages(linked: set[str], app: Sphinx) -> Iterator[tuple[str, dict[str, str], str]]:
    contents = {path: published_files(path) for path in linked if (ROOT / path).is_dir()}
    for path in sorted(linked.union(*contents.values())):
        body = _listing(app, path, contents[path]) if path in contents else _highlighted(path)
        yield _page_name(path), {"title": escape(path), "body": f"<h1>{escape(path)}</h1>{body}"}, "page.html"


def published_files(folder: str) -> list[str]:
    """A folder shows only what git tracks, because a deployment's folder may also hold its owner's secrets.

    A ZIP download cannot tell what git tracks, so there a folder shows only its Python files.
    """
    if (ROOT / ".git").exists() and shutil.which("git"):
        files = subprocess.check_output(["git", "ls-files", "-z", folder], cwd=ROOT, text=True).split("\0")
    else:
        files = sorted(str(file.relative_to(ROOT)) for file in (ROOT / folder).rglob("*.py"))
    return [file for file in files if (ROOT / file).is_file() and not file.startswith(_ANSWERS)]


def _listing(app: Sphinx, folder: str, files: list[str]) -> str:
    items = (
        f'<li><a href="{app.builder.get_relative_uri(_page_name(folder), _page_name(file))}">'
        f"{escape(posixpath.relpath(file, folder))}</a></li>"
        for file in files
    )
    return f"<ul>{''.join(items)}</ul><p>The repository may have more files in this folder.</p>"


def _highlighted(path: str) -> str:
    try:
        text = read(path)
    except UnicodeDecodeError:
        return "<p>This file is not UTF-8 text. Open it in the repository.</p>"
    lexer = find_lexer_class_for_filename(path) or TextLexer
    return str(highlight(text, lexer(), HtmlFormatter(lineanchors="L", cssclass="highlight source-file")))
