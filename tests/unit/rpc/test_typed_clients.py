"""wrong_calls.py shows that mypy checks the calls of a stub. That helps only while the clients keep its type."""

import re
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[3]
UNTYPED_STUB = re.compile(r": Any = [\w.]+Stub\(|stubs?: (\w+\[str, )?Any[],)]")


def test_no_client_declares_its_stub_as_any() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    untyped = []
    for package in project["tool"]["importlinter"]["root_packages"]:
        untyped += [path for path in (ROOT / package).rglob("*.py") if UNTYPED_STUB.search(path.read_text())]
    assert untyped == []
