"""Keeps features out of the scripts and styles that the browsers in docs/shop/settings.md lack.

No such browser is available to the tests, so this searches the sources. It finds only the features that it lists.
"""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
FOLDERS = ("frontend/page", "lab/page", "bookstore")

# Each pattern has an example of what it must find.
SCRIPTS = {
    r"AbortSignal\.(any|timeout)": "AbortSignal.any(signals)",
    r"\.(requestSubmit|checkVisibility|showPicker|\w+Popover|startViewTransition)\(": "form.requestSubmit()",
    r"new FormData\([^()]*,": "new FormData(form, submitter)",
    r"\.(toSorted|toReversed|toSpliced|with|groupBy|fromAsync|\w+WellFormed)\(": "rows.toSorted()",
    r"\.(union|intersection|difference|isSubsetOf|isSupersetOf|isDisjointFrom)\(": "ids.union(others)",
    r"\.(keys|values|entries)\(\)\.(?!next)": "books.values().map(nameOf)",
    r"Promise\.(withResolvers|try)|URL\.(canParse|parse)|RegExp\.escape|Response\.json": "URL.canParse(text)",
    r"\b(requestIdleCallback|Temporal|Iterator|\w+ompressionStream|Intl\.Segmenter)\b": "requestIdleCallback(draw)",
    r"(query|[pP]arams)\.size": "url.searchParams.size",
    r"\(\?<[=!]": "/(?<=a)b/",
    r"\bstatic \{|\bwith \{ type": "class A { static {} }",
    r"\baria[A-Z]|\.(role|inert) = |Object\.assign\(.*\brole:": "button.ariaPressed = true",
}
STYLES = {
    r"\b(light-dark|color-mix|oklch|oklab|round)\(|\(from ": "a { color: light-dark(red, blue); }",
    r"@media[^{]*[<>]": "@media (width < 64rem) {}",
    r"@(scope|property|starting-style)|\bsubgrid\b|\dr?lh\b|\dcq[a-z]+|:user-(in)?valid": "a { height: 2lh; }",
    # A nested rule.
    r"(?m)^ *[^@\s{}][^{}\n]*\{[^{}]*\{": "main {\n  a { color: red; }\n}",
    # Alternative text needs a plain declaration before it.
    r'(?<!"; )content: "[^"]*" /': 'a::before { content: "x" / ""; }',
    # A browser without :has() drops the whole rule, also for the other selectors in its list.
    r"(?m)^[^(){\n]*, [^{\n]*:has\(|:has\([^{\n]*\), (?![^{\n]*:has\()": "a, b:has(c) {}",
    # The first implementations of :has() may not notice that an element is no longer empty.
    r":has\([^){\n]*:empty[^{\n]*\{[^}]*(display|visibility)": "a:has(b:empty) { display: none; }",
}
IGNORED = re.compile(r"^ *//[^\n]*|/\*.*?\*/|^@supports (?!not).*?^}", re.DOTALL | re.MULTILINE)


@pytest.mark.parametrize(("suffix", "too_new"), [("js", SCRIPTS), ("css", STYLES)])
@pytest.mark.parametrize("folder", FOLDERS)
def test_no_page_needs_a_newer_browser(folder: str, suffix: str, too_new: dict[str, str]) -> None:
    assert (ROOT / folder).is_dir()
    found = []
    for path in (ROOT / folder).rglob(f"*.{suffix}"):
        source = IGNORED.sub("", path.read_text(encoding="utf-8"))
        for pattern in too_new:
            found += [f"{path.name}: {match[0]}" for match in re.finditer(pattern, source)]
    assert found == []


def test_each_pattern_finds_its_example() -> None:
    for pattern, example in (SCRIPTS | STYLES).items():
        assert re.search(pattern, example), pattern
