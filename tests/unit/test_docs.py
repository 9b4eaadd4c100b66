"""The manual names only files and tests that exist, quotes the code correctly, and explains every dependency."""

import re
import tomllib
from pathlib import Path
from textwrap import indent

import pytest

from utils.domain.disputes import DisputeStatus
from utils.domain.order_states import TRANSITIONS, FulfilmentState, PaymentState

ROOT = Path(__file__).parents[2]
PATTERNS = ("*.md", "docs/**/*.md")
PAGES = sorted(page for pattern in PATTERNS for page in ROOT.glob(pattern))
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
FOLDERS = "|".join([*PROJECT["tool"]["mypy"]["files"], "tests", "docker", "docs"])


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_a_page_names_and_links_only_files_that_exist(page):
    text = page.read_text()
    named = [ROOT / path for path in re.findall(rf"`((?:{FOLDERS})/[\w./-]+)`", text)]
    linked = [page.parent / path for path in re.findall(r"\]\(([\w./-]+)[#)]", text)]
    assert [str(path) for path in named + linked if not path.exists()] == []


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


def test_the_index_links_every_page():
    linked = set(re.findall(r"\]\(([\w.]+)[#)]", (ROOT / "docs/README.md").read_text()))
    assert {page.name for page in ROOT.glob("docs/*.md")} - linked == {"README.md"}
