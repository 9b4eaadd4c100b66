"""The manual names only files that exist, and explains every dependency."""

import re
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/*.md"), *ROOT.glob("utils/*/*.md"), *ROOT.glob("deploy/*/*.md")])
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
FOLDERS = "|".join([*PROJECT["tool"]["mypy"]["files"], "tests", "docker", "docs"])


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_a_page_names_and_links_only_files_that_exist(page):
    text = page.read_text()
    named = [ROOT / path for path in re.findall(rf"`((?:{FOLDERS})/[\w./-]+)`", text)]
    linked = [page.parent / path for path in re.findall(r"\]\(([\w./-]+)[#)]", text)]
    assert [str(path) for path in named + linked if not path.exists()] == []


def test_the_development_guide_explains_every_dependency():
    table = (ROOT / "docs/development.md").read_text().partition("## Dependencies")[2]
    explained = {name for row in re.findall(r"^\| (.*?) \|", table, re.MULTILINE) for name in row.split(", ")}
    # A requirement with a marker only limits the version of another dependency.
    required = {re.match(r"[\w-]+", line)[0] for line in PROJECT["project"]["dependencies"] if ";" not in line}
    assert {re.sub(r"^opentelemetry-.*", "opentelemetry-*", name) for name in required} <= explained
