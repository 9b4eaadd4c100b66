"""The Python names that the manual shows exist, and accept the arguments that it passes.

The names are read from the manual's programs, from examples/ and from the generated reference.
"""

import ast
import inspect
import pkgutil
import re
import runpy
from collections.abc import Iterator
from pathlib import Path
from textwrap import dedent

import pytest

from tests.support.released import NEW_CODE, PREVIOUS_RELEASE, released_code

# The manual shows these only in prose.
IN_PROSE = """
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import ShopError
from utils.db_client.client import DatabaseClient
from utils.two_phase_commit.io.journal import StoredResourceManager

Shop(credentials=..., customers=CustomerData(order_id_key, delivery_key=...), payment_node=...)
"""


def programs(root: Path) -> Iterator[str]:
    yield IN_PROSE
    for example in root.glob("examples/*.py"):
        yield example.read_text()
    for page in root.glob("docs/**/*.md"):
        for block in map(dedent, re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)):
            # A block without imports is an excerpt of the source, or an edit of it.
            if re.search(r"^(from|import) ", block, re.MULTILINE):
                yield block


def names_in_reference(root: Path) -> Iterator[str]:
    page = runpy.run_path(str(root / "docs/builder/python.py"))["page"]()
    for name, members in re.findall(r"^\.\. auto\w+:: ([\w.]+).*(?:\n +:members: (.+))?", page, re.MULTILINE):
        yield name
        yield from (f"{name}.{member}" for member in re.findall(r"\w+", members))


def imports_of(program: ast.Module) -> dict[str, str]:
    """Maps each name that a `from` statement binds to its full name."""
    statements = (node for node in ast.walk(program) if isinstance(node, ast.ImportFrom))
    return {alias.asname or alias.name: f"{each.module}.{alias.name}" for each in statements for alias in each.names}


def uses_in(source: str) -> Iterator[tuple[str, ast.Call | None]]:
    """Yields the full name of everything that the program imports or reaches through an import, with any call of it."""
    program = ast.parse(source)
    imports = imports_of(program)
    yield from ((name, None) for name in imports.values())
    for node in ast.walk(program):
        call = node if isinstance(node, ast.Call) else None
        used = call.func if call else node
        if isinstance(used, ast.Name) and used.id in imports:
            yield imports[used.id], call
        elif isinstance(used, ast.Attribute) and isinstance(used.value, ast.Name) and used.value.id in imports:
            yield f"{imports[used.value.id]}.{used.attr}", call


def problem_with(name: str, call: ast.Call | None) -> str | None:
    try:
        value = pkgutil.resolve_name(name)
        if call:
            keywords = {keyword.arg: keyword.value for keyword in call.keywords if keyword.arg}
            inspect.signature(value).bind(*call.args, **keywords)
    except (ImportError, AttributeError, TypeError) as error:
        return f"{name}: {error}"
    return None


@pytest.mark.parametrize("commit", [None, PREVIOUS_RELEASE], ids=["today", "previous release"])
def test_the_python_names_in_the_manual_work(commit: str | None, tmp_path: Path) -> None:
    root = released_code(tmp_path, "docs", "examples", commit=commit) if commit else NEW_CODE
    uses = [use for program in programs(root) for use in uses_in(program)]
    uses += [(name, None) for name in names_in_reference(root)]
    # One name from a page, an example and the reference shows that each source was read.
    samples = {"bookstore.shop.books.catalogue.add_book", "utils.two_phase_commit.participant.HoldResult"}
    assert {*samples, "utils.raft.io.node.RaftNode.take_snapshot"} <= {name for name, _ in uses}
    assert [problem for name, call in uses if (problem := problem_with(name, call))] == []
