"""Serves the released import paths and `python -m` entry points in table.py. An import of this package installs it."""

import pkgutil
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import ModuleType
from typing import Final

from utils.moved.table import ADAPTED, MOVED, MOVED_NAMES

__all__ = ["ADAPTED", "MOVED", "MOVED_NAMES"]


def _names_by_present_module() -> dict[str, dict[str, str]]:
    names: dict[str, dict[str, str]] = {}
    for old, new in MOVED_NAMES.items():
        module, _, name = old.partition(":")
        present_module = MOVED.get(module, module)
        names.setdefault(present_module, {})[name] = new
    return names


_NAMES_BY_MODULE: Final = _names_by_present_module()
_ALIAS_FILE: Final = str(Path(__file__).with_name("_alias.py"))


class _WithMovedNames(SourceFileLoader):
    """Gives a module a `__getattr__` (PEP 562), so that a moved name is imported only if somebody asks for it."""

    def exec_module(self, module: ModuleType) -> None:
        moved_names = _NAMES_BY_MODULE[self.name]

        def moved(name: str) -> object:
            if name in moved_names:
                return pkgutil.resolve_name(moved_names[name])
            if name == "__all__":
                # Without it, `from module import *` would leave out the moved names.
                return [each for each in (*vars(module), *moved_names) if not each.startswith("_")]
            raise AttributeError(f"module {self.name!r} has no attribute {name!r}", name=name, obj=module)

        vars(module)["__getattr__"] = moved
        super().exec_module(module)


class _Finder:
    """Finds the modules that have moved, and those that a name has left."""

    def find_spec(self, fullname: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        if fullname in MOVED:
            return ModuleSpec(fullname, SourceFileLoader(fullname, _ALIAS_FILE))
        if fullname not in _NAMES_BY_MODULE:
            return None
        spec = PathFinder.find_spec(fullname, path)
        if spec and spec.origin:
            spec.loader = _WithMovedNames(fullname, spec.origin)
        return spec


# This finder must come first. Otherwise Python's path finder would load a second copy of each submodule of a moved
# package.
sys.meta_path.insert(0, _Finder())
