"""Reads the recipes in docs/develop/recipes.md, and makes the edits that they show as diffs."""

import re
from pathlib import Path
from textwrap import dedent

from utils.storage.format_levels import NEWEST_LEVEL

ROOT = Path(__file__).parents[2]
# A step names its file first, and ends with its diff.
_STEP = re.compile(r"^\d+\. In `(?P<path>[^`]+)`.*\n(?: +\S.*\n)*\n +```diff\n(?P<diff>(?s:.*?))^ +```", re.MULTILINE)


def edited_files(heading: str) -> dict[str, str]:
    """Returns each edited file's new text by its path. Raises AssertionError if an edit has no single place.

    An edit that a reader has already made is left out.
    """
    files = {}
    for step in _STEP.finditer(_recipe(heading)):
        text = (ROOT / step["path"]).read_text()
        diff = re.sub(r"\bN\b", str(NEWEST_LEVEL + 1), dedent(step["diff"]))
        for hunk in diff.split("@@\n"):
            before, after = _without("+", hunk), _without("-", hunk)
            if after in text:
                continue
            assert text.count(before) == 1, f"{step['path']} must have these lines once:{before}"
            text = text.replace(before, after)
        files[step["path"]] = text
    return files


def code_blocks(heading: str, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", _recipe(heading), re.MULTILINE | re.DOTALL)


def _recipe(heading: str) -> str:
    page = (ROOT / "docs/develop/recipes.md").read_text()
    return page.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]


def _without(sign: str, hunk: str) -> str:
    lines = [line[1:] for line in hunk.splitlines() if not line.startswith(sign)]
    return "\n" + "\n".join(lines) + "\n"
