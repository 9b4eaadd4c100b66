"""Finds state outside the nodes. Through it, a node could read another's mind, or remember what it has not stored."""

import sys
from collections.abc import Iterator
from types import FunctionType
from typing import Any

from assignments.marking.raft_node.host import VALID, Program
from assignments.marking.submission import Broken


class SharedState:
    """Remembers the variables of the file as they are after loading."""

    def __init__(self, program: Program) -> None:
        self._module = sys.modules[program.node.__module__]
        self._loaded = self._variables()

    def check(self) -> None:
        """Raises Broken if a variable has changed."""
        now = self._variables()
        for name in now | self._loaded:
            if now.get(name) != self._loaded.get(name):
                raise Broken(VALID, f"the nodes change {name}, which all of them share. Keep state in `self`")

    def _variables(self) -> dict[str, str]:
        return dict(self._members("", self._module, set()))

    def _members(self, prefix: str, owner: object, seen: set[int]) -> Iterator[tuple[str, str]]:
        for name, value in list(vars(owner).items()):
            # Python itself fills in some special names later, such as __annotations__.
            if not name.startswith("__") or isinstance(value, FunctionType):
                yield from self._walk(prefix + name, value, seen)

    def _walk(self, name: str, value: Any, seen: set[int]) -> Iterator[tuple[str, str]]:
        value = getattr(value, "__func__", value) if isinstance(value, staticmethod | classmethod) else value
        definition = value if isinstance(value, type | FunctionType) else type(value)
        if definition.__module__ != self._module.__name__ or not hasattr(value, "__dict__"):
            yield name, _text(value)
        elif id(value) not in seen:
            seen.add(id(value))
            yield from self._members(f"{name}.", value, seen)
            if isinstance(value, FunctionType):
                yield f"a default argument of {name}", _text((value.__defaults__, value.__kwdefaults__))
                for variable, cell in zip(value.__code__.co_freevars, value.__closure__ or (), strict=True):
                    yield from self._walk(f"the variable {variable} of {name}", cell.cell_contents, seen)


def _text(value: object) -> str:
    try:
        return repr(value)
    except Exception:  # noqa: BLE001 - the student's __repr__ may be faulty, and nothing requires it
        return str(id(value))
