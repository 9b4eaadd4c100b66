"""The manual is short, names only files and tests that exist, and agrees with the code."""

import re
import subprocess
import sys
from textwrap import indent

import pytest

from docs.builder.pages import HOME, INDEX, PROJECT, ROOT, navigation, read, written_pages
from utils.domain.disputes import DisputeStatus
from utils.domain.order_states import TRANSITIONS, FulfilmentState, PaymentState

FOLDERS = sorted({path.split("/")[0] for path in PROJECT["tool"]["mypy"]["files"]} | {"tests", "docker"})
PATTERNS = ("*.md", *(f"{folder}/**/*.md" for folder in FOLDERS))
MARKDOWN = sorted(str(page.relative_to(ROOT)) for pattern in PATTERNS for page in ROOT.glob(pattern))


@pytest.mark.parametrize("page", written_pages())
def test_a_page_names_only_files_that_exist(page):
    """`make check` covers the links."""
    named = re.findall(rf"`((?:{'|'.join(FOLDERS)})/[\w./-]+)`", read(page))
    assert [path for path in named if not (ROOT / path).exists()] == []


def test_the_development_guide_explains_every_dependency():
    table = (ROOT / "docs/develop/recipes.md").read_text().partition("## Dependencies")[2]
    explained = {name for row in re.findall(r"^\| (.*?) \|", table, re.MULTILINE) for name in row.split(", ")}
    # A requirement with a marker only limits the version of another dependency.
    required = {re.match(r"[\w-]+", line)[0] for line in PROJECT["project"]["dependencies"] if ";" not in line}
    assert {re.sub(r"^opentelemetry-.*", "opentelemetry-*", name) for name in required} <= explained


def test_the_guide_to_orders_has_the_transitions_of_the_code():
    section = (ROOT / "docs/develop/shop.md").read_text().partition("## States")[2].partition("\n## ")[0]
    for state in (*PaymentState, *FulfilmentState):
        targets = {target for row in TRANSITIONS.values() if state in row.sources for target in row.targets}
        (shown,) = re.findall(rf"^\| {state} \|.*\|(.*)\|$", section, re.MULTILINE)
        assert shown.strip() == ", ".join(other for other in type(state) if other in targets), state
    assert ", ".join(DisputeStatus) in " ".join(section.split())


def excerpts():
    """Returns the file and the code of each excerpt in the tour."""
    tour = (ROOT / "docs/learn/tour.md").read_text()
    found = re.findall(r"^\[`([\w/]+\.py)`\]\(\.\./\.\./\1\)\n\n```python\n(.*?)^```", tour, re.MULTILINE | re.DOTALL)
    assert len(found) == tour.count("```python") > 0, "each excerpt follows a link to its file"
    return found


@pytest.mark.parametrize(("path", "code"), excerpts(), ids=[path for path, _ in excerpts()])
def test_an_excerpt_of_the_tour_equals_its_source(path, code):
    source = "\n" + (ROOT / path).read_text()
    # The tour removes the indentation that all lines share, and a line of dots stands for omitted lines.
    patterns = (
        "\n" + "(?:.*\n)+?".join(re.escape(indent(part, " " * width)) for part in re.split(r"(?m)^ *\.\.\.\n", code))
        for width in range(0, 24, 4)
    )
    assert any(re.search(pattern, source) for pattern in patterns), f"update docs/learn/tour.md from {path}:\n{code}"


def test_the_import_rule_covers_every_file_of_the_tour():
    (rule,) = (one for one in PROJECT["tool"]["importlinter"]["contracts"] if one["name"].endswith("import the shop"))
    covered = tuple(f"{module}.".replace(".", "/") for module in rule["source_modules"])
    assert [path for path, _ in excerpts() if not f"{path.removesuffix('.py')}/".startswith(covered)] == []


def test_each_requirement_names_a_test_that_exists():
    rows = re.findall(r"^(\d+)\. (.*)", (ROOT / "docs/learn/requirements.md").read_text(), re.MULTILINE)
    assert [int(number) for number, _ in rows] == list(range(1, 35))
    for number, row in rows:
        tests = re.findall(r'\]\(\.\./\.\./(tests/[\w/]+\.py) "(test_\w+)"\)', row)
        assert tests, f"requirement {number} names no test"
        for path, name in tests:
            assert f"def {name}(" in (ROOT / path).read_text(), f"{path} has no {name}"


def test_the_readme_has_at_most_900_words():
    assert len((ROOT / "README.md").read_text().split()) <= 900


def test_all_markdown_has_at_most_55000_words():
    assert sum(len(read(page).split()) for page in MARKDOWN) <= 55_000


def test_every_page_is_in_the_navigation_once():
    listed = [page for section in navigation().values() for page in section]
    assert sorted([HOME, INDEX, *listed]) == sorted(written_pages())


def test_the_booksellers_pages_name_no_source_file():
    source = rf"[\w/]+\.(?:py|proto|js)\b|\]\(\.\./\.\./(?:{'|'.join(FOLDERS)})\b"
    pages = [page for page in MARKDOWN if page.startswith("docs/shop/")]
    assert [(page, name) for page in pages for name in re.findall(source, read(page))] == []


def test_only_the_changelog_names_the_commit_of_a_release():
    commits = re.findall(r"\b([0-9a-f]{7})[0-9a-f]*\b", read("CHANGELOG.md"))
    assert [page for page in MARKDOWN if any(commit in read(page) for commit in commits)] == ["CHANGELOG.md"]


def build(*arguments):
    """Sphinx changes the logging of its process, so it gets its own."""
    program = f"from pathlib import PosixPath; from docs.builder.__main__ import build; exit(not build(*{arguments}))"
    return subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=False)


def test_the_site_shows_a_linked_source_file(tmp_path):
    result = build({HOME: "# Home\n[link](utils/config.py#L2)"}, tmp_path)
    assert result.returncode == 0, result.stderr
    assert 'href="source/utils/config.py.html#L-2"' in (tmp_path / "README.html").read_text()
    assert 'id="L-2"' in (tmp_path / "source/utils/config.py.html").read_text()


def test_the_site_fails_on_each_kind_of_broken_link():
    working = ["#home", "other.md#a-heading", "Makefile", "utils/raft", "utils/config.py#L1"]
    broken = ["absent.md", "other.md#no-heading", "utils/absent.py", "#nowhere", "#other", "#tests"]
    links = " ".join(f"[link]({target})" for target in working + broken)
    pages = {
        HOME: f"# Home\n{links} ![image](absent.png)\n```{{toctree}}\nother\n```",
        "other.md": "# Other\n## A heading",
    }
    result = build(pages)
    warnings = re.findall(r"WARNING: .*: '?([\w./-]+)", result.stderr)
    assert sorted(warnings) == sorted(target.split("#")[-1] for target in [*broken, "absent.png"]), result.stderr
    assert result.returncode == 1
