"""The bugs, and how one gets into a function."""

import ast
import contextlib
import enum
import functools
import gc
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any, Final, NamedTuple

import pytest

from tests.faults.sweep.subject import Subject
from tests.faults.system.failing_orders import PlantedError
from utils.source import PACKAGES

_HOOK: Final = "__planted_bug__"
_Definition = ast.FunctionDef | ast.AsyncFunctionDef


class Kind(enum.StrEnum):
    """Each bug strikes after the function has done its work, so that there is something to roll back."""

    RAISE = "raise"
    NONE = "none"
    # The function returns None instead of True.
    FALSE = "false"
    WRONG_TYPE = "type"


class Function(NamedTuple):
    module: str
    name: str

    @staticmethod
    def name_of(code: CodeType) -> str:
        return code.co_qualname.replace(".<locals>", "")


class Bug:
    """A bug that strikes only while it has a subject, and only in the calls for that order."""

    def __init__(self, kind: Kind) -> None:
        self.kind = kind
        self.subject: Subject | None = None
        self.has_struck = False

    def __call__(self, result: object) -> object:
        if self.subject is None or not self.subject.is_concerned(sys._getframe(1), result):
            return result
        self.has_struck = True
        if self.kind is Kind.RAISE:
            raise PlantedError
        return _of_wrong_type(result) if self.kind is Kind.WRONG_TYPE else None


def _of_wrong_type(value: object) -> object:
    """Keeps a number's value, as `/` for `//` does, and any other value's truth, so that only the type is wrong."""
    if isinstance(value, int):
        return float(value)
    if isinstance(value, float):
        return str(value)
    return 7 if value else 0


class Program:
    """The functions that are loaded now. Create it after a run, which imports the services' extensions."""

    def __init__(self) -> None:
        self._functions: dict[str, list[FunctionType]] = defaultdict(list)
        self._caches: list[Any] = []
        # The services freeze what they have imported, which hides it from `get_objects`.
        gc.unfreeze()
        for found in gc.get_objects():
            if type(found) is FunctionType:
                self._functions[found.__code__.co_filename].append(found)
            elif type(found) is functools._lru_cache_wrapper and found.__module__.partition(".")[0] in PACKAGES:
                self._caches.append(found)
        # The collections between runs need not scan the imported modules.
        gc.freeze()

    def clear_caches(self) -> None:
        """The simulated processes share these caches, which would keep a wrong result beyond a restart."""
        for cache in self._caches:
            cache.cache_clear()

    @contextlib.contextmanager
    def planted(self, function: Function, bug: Bug) -> Iterator[None]:
        """Passes every result of the function through the bug.

        This replaces the function's code, so it also reaches imported names, properties, closures and coroutines.
        """
        module = sys.modules[function.module]
        path = str(module.__file__)
        tree = ast.parse(Path(path).read_text(encoding="utf-8"))
        definitions = [node for name, node in _definitions(tree) if name == function.name]
        if not definitions:
            raise LookupError(f"{function.module} has no function {function.name}")
        for definition in definitions:
            _Hooking(definition).add_hooks()
        compiled = compile(ast.fix_missing_locations(tree), path, "exec", dont_inherit=True)
        codes = {(code.co_qualname, code.co_firstlineno): code for code in _nested_codes(compiled)}
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(module, _HOOK, bug, raising=False)
            for loaded in self._functions[path]:
                code = loaded.__code__
                # The code of a closure is a constant of the functions around it.
                if f"{function.name}.".startswith(f"{Function.name_of(code)}."):
                    patch.setattr(loaded, "__code__", codes[code.co_qualname, code.co_firstlineno])
            yield


def _definitions(parent: ast.AST, prefix: str = "") -> Iterator[tuple[str, _Definition]]:
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, _Definition):
            yield prefix + node.name, node
        is_scope = isinstance(node, _Definition | ast.ClassDef)
        yield from _definitions(node, f"{prefix}{node.name}." if is_scope else prefix)  # type: ignore[attr-defined]


def _nested_codes(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested_codes(constant)


class _Hooking(ast.NodeTransformer):
    """Calls the hook wherever one function yields or returns, so the function's own `try` and `with` blocks apply."""

    def __init__(self, definition: _Definition) -> None:
        self._definition = definition

    def add_hooks(self) -> None:
        block = self._definition.body
        while isinstance(last := block[-1], ast.With | ast.AsyncWith | ast.Try):
            block = getattr(last, "orelse", None) or last.body
        block.append(ast.copy_location(ast.Return(), block[-1]))
        self.generic_visit(self._definition)

    def visit(self, node: ast.AST) -> Any:
        if isinstance(node, _Definition | ast.Lambda | ast.ClassDef):
            return node
        self.generic_visit(node)
        if isinstance(node, ast.Return | ast.Yield) and node.value is not None:
            node.value = _hooked(node.value)
        elif isinstance(node, ast.Return):
            # An asynchronous generator must not return a value.
            return [ast.copy_location(ast.Expr(_hooked(ast.copy_location(ast.Constant(None), node))), node), node]
        return node


def _hooked(value: ast.expr) -> ast.expr:
    return ast.copy_location(ast.Call(ast.Name(_HOOK, ast.Load()), [value], []), value)
