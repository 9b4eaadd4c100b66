"""Loads a student's file and calls its code, so that each of its failures is reported with the line that caused it."""

import builtins
import ctypes
import gc
import reprlib
import statistics
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from types import FrameType, ModuleType
from typing import Any, TypeVar

from assignments.marking import own_work
from tests.faults.model.invariants import Fault

# A correct call runs a few dozen lines. Unlike a timeout, a count gives the same result on every machine.
LINES_PER_CALL_MAX = 10_000
VALID, NO_EXCEPTION, TERMINATION = "valid code", "no exception", "termination"
OWN_WORK, SPECIFICATION = "own work", "specification"
ResultT = TypeVar("ResultT")


class Broken(Exception):
    """The student's code has broken a property."""

    def __init__(self, guarantee: str, what: str) -> None:
        super().__init__(f"{guarantee}: {what}")
        self.fault = Fault(guarantee, what)


class _TooManyLines(BaseException):
    """Is no Exception, so that `except Exception` in the student's loop does not swallow it."""


class Submission:
    """This is no sandbox: the file can do whatever its user can."""

    def __init__(self, path: Path, running_line: ctypes.c_int) -> None:
        """Keeps the student's current line in `running_line`, or 0 between calls. Raises Broken."""
        self._path, self._running_line = path, running_line
        self._line = self._lines_left = 0
        self._call = ""
        # Is kept instead of raised, because the student's code could catch an exception.
        self._borrowed: Broken | None = None
        try:
            code = compile(path.read_bytes(), str(path), "exec", dont_inherit=True)
        except SyntaxError as error:
            raise Broken(VALID, f"{path.name}, line {error.lineno or 1}: {type(error).__name__}: {error.msg}") from None
        except ValueError as error:
            raise Broken(VALID, f"{path.name} is not Python source code: {error}") from None
        # Dataclasses look their module up by its name.
        self._module = sys.modules["submission"] = ModuleType("submission")
        self._module.__file__ = str(path)
        vars(self._module)["__builtins__"] = vars(builtins) | {"__import__": self._import}
        self.run("loading the file", lambda: exec(code, vars(self._module)))  # noqa: S102

    def find(self, name: str) -> Any:
        """Returns a function, a class or a "Class.method". Raises Broken."""
        found: Any = self._module
        for part in name.split("."):
            if not callable(found := getattr(found, part, None)):
                raise Broken(VALID, f"{self._path.name} does not define {name}")
        return found

    def call(self, name: str, *arguments: Any) -> Any:
        """Calls a function of the file. Raises Broken."""
        function = self.find(name)
        return self.run(f"{name}({', '.join(map(repr, arguments))})", lambda: function(*arguments))

    def run(self, call: str, action: Callable[[], ResultT]) -> ResultT:
        """Returns the result of `action`, which `call` describes. Raises Broken."""
        self._call, self._line, self._lines_left = call, 0, LINES_PER_CALL_MAX
        self._borrowed = None
        tracer, was_collecting = sys.gettrace(), gc.isenabled()
        # A collection runs the finalizers of unrelated objects, which the tracer would take for the student's calls.
        gc.disable()
        sys.settrace(self._trace)
        try:
            return action()
        except _TooManyLines:
            raise self.blame(f"is still running after {LINES_PER_CALL_MAX:,} lines", TERMINATION) from None
        except KeyboardInterrupt:
            raise
        except BaseException as error:  # noqa: BLE001 - even sys.exit() is the student's mistake
            frames = traceback.walk_tb(error.__traceback__)
            lines = [line for frame, line in frames if self._is_theirs(frame)] or [0]
            # The line at which the stack overflows is arbitrary, unlike the one that recurses.
            self._line = statistics.mode(lines) if isinstance(error, RecursionError) else lines[-1]
            if isinstance(error, NotImplementedError):
                raise self.blame("is not written yet") from None
            raise self.blame(f"raises {traceback.format_exception_only(error)[0].strip()}", NO_EXCEPTION) from None
        finally:
            sys.settrace(tracer)
            if was_collecting:
                gc.enable()
            self._running_line.value = 0
            if self._borrowed:
                raise self._borrowed

    def require(self, is_valid: bool, result: object, expected: str, guarantee: str = VALID) -> None:
        """Rejects the result of the latest call unless it is valid."""
        if not is_valid:
            raise self.blame(f"returns {reprlib.repr(result)}, but must return {expected}", guarantee)

    def blame(self, what: str, guarantee: str = VALID) -> Broken:
        """Returns an error about the latest call, at the last line that it ran."""
        return Broken(
            guarantee, f"{self._path.name}{f', line {self._line}' if self._line else ''}: {self._call} {what}"
        )

    def _import(self, name: str, *arguments: Any, **keywords: Any) -> ModuleType:
        if not own_work.may_import(name):
            self._borrow(f"imports {name or 'its own folder'}")
            raise ImportError(name)
        return builtins.__import__(name, *arguments, **keywords)

    def _borrow(self, what: str) -> None:
        self._borrowed = self._borrowed or self.blame(f"{what}, but may use only the standard library", OWN_WORK)

    def _is_theirs(self, frame: FrameType) -> bool:
        return frame.f_code.co_filename == str(self._path)

    def _trace(self, frame: FrameType, event: str, _: object) -> Any:
        if not self._is_theirs(frame):
            # There are ways to a module that bypass `_import`, such as importlib.
            if answer := own_work.answer_in(frame.f_code.co_filename):
                self._borrow(f"runs {answer}")
            return None
        self._line = self._running_line.value = frame.f_lineno or self._line
        self._lines_left -= event == "line"
        if self._lines_left < 0:
            raise _TooManyLines
        return self._trace
