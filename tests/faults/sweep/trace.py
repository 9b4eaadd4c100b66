"""Finds the functions that run for an order, and the bugs that each of them can have."""

import ast
import dis
import functools
import inspect
import re
import sys
from collections import defaultdict
from pathlib import Path
from types import CodeType, FrameType
from typing import Final, NamedTuple

from tests.faults.sweep.bugs import Function, Kind
from tests.faults.sweep.subject import Subject, is_swept

_CACHE: Final = re.compile(r"\b(lru_)?cache\b")


class _Signature(NamedTuple):
    allows_none: bool
    is_cached: bool


class Trace:
    """Records the calls for its subject while it has one. Install `on_event` with `sys.setprofile`."""

    def __init__(self) -> None:
        self.subject: Subject | None = None
        self.kinds: dict[Function, set[Kind]] = defaultdict(set)

    def on_event(self, frame: FrameType, event: str, result: object) -> None:
        if event != "return" or self.subject is None or not is_swept(frame):
            return
        code = frame.f_code
        # A lambda or a comprehension is a part of the function around it.
        if "<" in Function.name_of(code) or not _has_result(frame, result):
            return
        function = Function(frame.f_globals["__name__"], Function.name_of(code))
        signature = _signature(function.module, code)
        if signature is None:
            return
        kinds = _kinds(result, signature)
        if not kinds <= self.kinds.get(function, set()) and self.subject.is_concerned(frame, result):
            self.kinds[function] |= kinds


def _has_result(frame: FrameType, result: object) -> bool:
    """A profiler also sees a "return" when a function raises an exception, and when a coroutine waits."""
    code = frame.f_code
    if code.co_flags & inspect.CO_GENERATOR and result is not None:
        return True
    return dis.opname[code.co_code[frame.f_lasti]].startswith("RETURN_")


def _kinds(result: object, signature: _Signature) -> set[Kind]:
    """Leaves out the bugs that would be none, and those that a cache would pass on to other orders."""
    if result is None or signature.is_cached:
        return {Kind.RAISE}
    if result is False or signature.allows_none:
        return {Kind.RAISE, Kind.WRONG_TYPE}
    return {Kind.RAISE, Kind.WRONG_TYPE, Kind.FALSE if result is True else Kind.NONE}


def _signature(module: str, code: CodeType) -> _Signature | None:
    """Returns None for code without a definition in the module, such as the generated methods of a dataclass."""
    path = sys.modules[module].__file__
    return _signatures(path).get(code.co_firstlineno) if code.co_filename == path else None


@functools.cache
def _signatures(path: str) -> dict[int, _Signature]:
    """The keys are the first lines of the file's functions."""
    signatures = {}
    for node in ast.walk(ast.parse(Path(path).read_text(encoding="utf-8"))):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            first_line = min(part.lineno for part in (node, *node.decorator_list))
            annotation = ast.unparse(node.returns).strip("'") if node.returns else ""
            signatures[first_line] = _Signature(
                allows_none="None" in annotation.split(" | "),
                is_cached=any(_CACHE.search(ast.unparse(decorator)) for decorator in node.decorator_list),
            )
    return signatures
