"""Generates the reference of the environment variables from the fields that `utils.config.variable` declares.

A variable's meaning is the comment above or beside its field, or else another field's comment that names it. A row of a
table in the reference's README adds a meaning too. A variable without any meaning is an error.
"""

import ast
import dataclasses
import importlib
import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from fnmatch import fnmatchcase
from itertools import takewhile
from pathlib import Path
from typing import Any, Final, NamedTuple

from docs.builder.pages import PROJECT, REFERENCE, ROOT, read

_SHARED: Final = "Several services"
_EXTENSIONS: Final = "bookstore/shop/extensions/"


class _Declaration(NamedTuple):
    path: str
    line: int
    field: dataclasses.Field[Any]
    comment: str


def page() -> str:
    by_name = defaultdict(list)
    for package in (*PROJECT["tool"]["hatch"]["build"]["only-include"], "deploy"):
        for file in sorted((ROOT / package).rglob("*.py")):
            for declaration in _declarations(str(file.relative_to(ROOT))):
                by_name[declaration.field.metadata["variable"]].append(declaration)
    sections: dict[str, list[str]] = {_SHARED: []}
    for name, declarations in sorted(by_name.items()):
        # The process that reads an extension's variables is the service that loads it.
        folders = {one.path.removeprefix(_EXTENSIONS).rpartition("/")[0] for one in declarations}
        sections.setdefault(folders.pop() if len(folders) == 1 else _SHARED, []).extend(_entry(name, declarations))
    parts = [
        "# Environment variables",
        (
            "The variables are grouped by the code that reads them. The defaults are those of the code, and a "
            "deployment may set others. See also [how to set a variable](README.md#set-a-variable)."
        ),
    ]
    for title, entries in sorted(sections.items()):
        parts += [f"## {title}", *entries]
    return "\n\n".join(parts)


def _declarations(path: str) -> Iterator[_Declaration]:
    source = read(path)
    if "= variable(" not in source:
        return
    lines = source.splitlines()
    module = importlib.import_module(path.removesuffix(".py").removesuffix("/__init__").replace("/", "."))
    for config in (node for node in ast.parse(source).body if isinstance(node, ast.ClassDef)):
        fields = [one for one in config.body if isinstance(one, ast.AnnAssign) and "= variable(" in ast.unparse(one)]
        comments = [_comment(lines[: node.lineno]) for node in fields]
        for node, comment in zip(fields, comments, strict=True):
            field = getattr(module, config.name).__dataclass_fields__[ast.unparse(node.target)]
            naming = (other for other in comments if field.metadata["variable"] in re.findall(r"\w+", other))
            yield _Declaration(path, node.lineno, field, comment or next(naming, ""))


def _comment(lines: list[str]) -> str:
    """Returns the comment above and beside the last of `lines`."""
    above = list(takewhile(lambda line: line.lstrip().startswith("#"), reversed(lines[:-1])))
    return " ".join(line.partition("  # ")[2] for line in (*reversed(above), lines[-1])).strip()


def _entry(name: str, declarations: list[_Declaration]) -> Iterator[str]:
    rows = re.findall(r"^\| (`.*`) \| ([^|]*) \|$", read(REFERENCE), re.MULTILINE)
    meanings = [text for names, text in rows if any(fnmatchcase(name, one.strip("` ")) for one in names.split(","))]
    if not meanings and not any(one.comment for one in declarations):
        sys.exit(f"{declarations[0].path}:{declarations[0].line}: explain {name} in a comment above its field")
    yield f"### {name}"
    yield from meanings
    yield from _description(declarations)
    if re.search(rf"\$\{{{name}\b", read("docker-compose.yaml")):
        yield "Compose passes this variable on."


def _description(declarations: list[_Declaration]) -> Iterator[str]:
    """States once what holds for every reader of a variable. A table has what differs between them."""
    comments = {one.comment for one in declarations if one.comment}
    common = list(comments) if len(comments) == 1 else []
    facts = [list(_facts(one.field)) for one in declarations]
    common += [fact for fact in facts[0] if fact in set(facts[0]).intersection(*facts)]
    readers = defaultdict(list)
    for one, own_facts in zip(declarations, facts, strict=True):
        difference = " ".join(text for text in (one.comment, *own_facts) if text and text not in common)
        reader = one.path.removeprefix(_EXTENSIONS).removesuffix("/config.py")
        readers[difference].append(f"[{reader}](../../{one.path}#L{one.line})")
    if len(readers) == 1:
        yield f"{' '.join(common)} Read by {', '.join(readers[''])}."
        return
    yield " ".join(common)
    rows = (f"| {', '.join(links)} | {difference} |" for difference, links in readers.items())
    yield "\n".join(["| read by | details |", "|---|---|", *rows])


def _facts(field: dataclasses.Field[Any]) -> Iterator[str]:
    default, limits = field.default, field.metadata
    minimum, maximum = limits["minimum"], limits["maximum"]
    if default is dataclasses.MISSING:
        yield "Required."
    # A default outside the range only marks the variable as unset.
    elif default in (None, "", ()) or (minimum is not None and default < minimum):
        yield "Optional."
    else:
        shown = ",".join(default) if isinstance(default, tuple) else str(default)
        yield f"Default: `{shown.replace(f'{Path.home()}/', '~/')}`."
    if limits["choices"]:
        yield f"Values: {', '.join(f'`{choice}`' for choice in limits['choices'])}."
    if minimum is not None:
        yield f"Minimum: {minimum}." if maximum is None else f"Range: {minimum} to {maximum}."
    if limits["alias"]:
        yield f"Alias: `{limits['alias']}`."
    if limits["secret"]:
        yield "It is a secret."
