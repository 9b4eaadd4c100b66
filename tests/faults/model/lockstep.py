"""Runs the real code and the model side by side on the same inputs. Any difference in output is a fault."""

import functools
from collections.abc import Callable
from typing import Any, NamedTuple

from tests.faults.model.messages import plain
from tests.faults.model.participant import Resource
from tests.faults.model.parts import Parts, model_parts
from tests.faults.model.real import real_parts

# The names of the methods that change a node's state. Those in _CHANGES return the next state, and those in _STEPS
# return (next state, output).
_CHANGES = frozenset({"initial", "finish", "raise_epoch", "learn"})
_STEPS = frozenset({"start", "step", "record"})


class DriftError(Exception):
    """The real code and the model returned different results."""

    def __init__(self, asked: object, code: object, model: object) -> None:
        super().__init__(f"for {asked} the code returns {code}, but the model returns {model}")


class Pair(NamedTuple):
    """The state of one node, in the real code and in the model."""

    code: Any
    model: Any


class Lockstep:
    """Forwards every call to both the real code and the model, each with its own state, and compares the results.

    The results depend only on the arguments, so each distinct call runs once.
    """

    def __init__(self, code: Any, model: Any) -> None:
        self._code, self._model = code, model

    def __getattr__(self, name: str) -> Callable[..., Any]:
        @functools.cache
        def ask(*asked: Any, **more: Any) -> Any:
            code = getattr(self._code, name)(*(it.code if isinstance(it, Pair) else it for it in asked), **more)
            model = getattr(self._model, name)(*(it.model if isinstance(it, Pair) else it for it in asked), **more)
            if name in _CHANGES:
                return Pair(code, model)
            if name in _STEPS:
                return Pair(code[0], model[0]), _agreed(asked, code[1], model[1])
            return _agreed(asked, code, model)

        setattr(self, name, ask)
        return ask


def _agreed(asked: tuple[Any, ...], code: Any, model: Any) -> Any:
    if isinstance(code, list):
        code, model = list(map(plain, code)), list(map(plain, model))
    if code != model:
        raise DriftError(asked[-1] if asked else "nothing", code, model)
    return code


def lockstep_parts(database: Resource, payment: Resource) -> Parts:
    code, model = real_parts(database, payment), model_parts(database, payment)
    return Parts(
        Lockstep(code.coordinator, model.coordinator),
        {name: Lockstep(part, model.participants[name]) for name, part in code.participants.items()},
        Lockstep(code.log, model.log),
    )
