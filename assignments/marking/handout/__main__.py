"""Builds the students' handout: the tasks, the marker with all that it imports, and the player, but no answers."""

import argparse
import ast
import shutil
import tomllib
from collections.abc import Iterator
from pathlib import Path

from assignments.marking import raft_specification
from assignments.marking.tasks import ASSIGNMENT_NAMES, ASSIGNMENTS, ROOT
from lab.player import PAGE

_ENTRY_POINTS = tuple(f"assignments.marking.{name}" for name in ("__main__", *ASSIGNMENT_NAMES))
# These give an answer away. The marker does not use them, but it imports modules that name them.
_WITHHELD = {
    "utils.clocks.vector_clock": "VectorClock",
    "tests.faults.model.participant": "ModelParticipant",
    "tests.faults.model.rules": "RULES",
    # This table is built with VectorClock. The player needs only the events' names.
    "utils.verification.events": "CLOCK_OF",
}


def build(folder: Path) -> None:
    """`folder` must not exist, because it could hold a student's work. Raises OSError."""
    folder.mkdir(parents=True)
    shutil.copytree(PAGE, folder / PAGE.relative_to(ROOT), ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("README.md", "Makefile"):
        shutil.copy(Path(__file__).with_name(name), folder)
    (folder / "requirements.txt").write_text(_locked("msgspec") + _locked("psutil"), encoding="utf-8")
    # The tasks' folder also holds the answers, so it is not copied as a whole.
    (folder / ASSIGNMENTS.name).mkdir()
    for name in ASSIGNMENT_NAMES:
        shutil.copy(ASSIGNMENTS / f"{name}.py", folder / ASSIGNMENTS.name)
    _copy_marker(folder)


def _copy_marker(folder: Path) -> None:
    """Copies the marker's entry points, and each module of this repository that they import, even indirectly."""
    pending = list(_ENTRY_POINTS)
    copied = set()
    while pending:
        module = pending.pop()
        path = _file_of(module)
        if path is None or module in copied:
            continue
        source = _for_students(module, path)
        target = folder / path.relative_to(ROOT)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(source, encoding="utf-8")
        copied.add(module)
        pending += _imports(module, source)


def _file_of(module: str) -> Path | None:
    """Returns None for anything but a module of this repository."""
    path = ROOT.joinpath(*module.split("."))
    # A file system may ignore case, and take an imported class for the module of the same name.
    candidates = (path / "__init__.py", path.with_suffix(".py")) if module.islower() else ()
    return next((each for each in candidates if each.is_file()), None)


def _imports(module: str, source: str) -> Iterator[str]:
    """Yields each name that may be a module that this one needs, including its packages."""
    parts = module.split(".")
    yield from (".".join(parts[:length]) for length in range(1, len(parts)))
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module:
            yield from (node.module, *(f"{node.module}.{alias.name}" for alias in node.names))


def _for_students(module: str, path: Path) -> str:
    if module == raft_specification.__name__:
        summary = "The arguments with which the marker calls the two rules of Raft, and the right results."
        return f'"""{summary}"""\n\n\ndef cases():\n    return {raft_specification.cases()!r}\n'
    source = path.read_text(encoding="utf-8")
    if (name := _WITHHELD.get(module)) is None:
        return source
    (definition,) = (node for node in ast.parse(source).body if _name_of(node) == name)
    lines = source.splitlines(keepends=True)
    lines[definition.lineno - 1 : definition.end_lineno] = [f'class {name}:\n    """The handout leaves this out."""\n']
    return "".join(lines)


def _name_of(node: ast.stmt) -> str | None:
    return ast.unparse(node.target) if isinstance(node, ast.AnnAssign) else getattr(node, "name", None)


def _locked(name: str) -> str:
    """Returns a requirement for pip, with the version and the hashes of uv.lock."""
    packages = tomllib.loads((ROOT / "uv.lock").read_text(encoding="utf-8"))["package"]
    (package,) = (each for each in packages if each["name"] == name)
    hashes = (f"--hash={file['hash']}" for file in (package["sdist"], *package["wheels"]))
    return " \\\n    ".join((f"{name}=={package['version']}", *hashes)) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m assignments.marking.handout", description=__doc__)
    parser.add_argument("folder", type=Path, help="a folder that does not exist yet")
    folder = parser.parse_args().folder
    try:
        build(folder)
    except OSError as error:
        parser.error(f"cannot write {error.filename or folder}: {error.strerror}")
    print(f"Wrote {folder}. Give that folder to the students.")


if __name__ == "__main__":
    main()
