"""One instance of the student's Participant, with its disk and its resource."""

import _thread
import enum
from collections.abc import Hashable
from typing import Any, NamedTuple

from assignments.marking.submission import Broken, Submission


class Call(NamedTuple):
    method: str
    attempt: tuple[int, int] | None = None

    def __str__(self) -> str:
        return f"{self.method}({self.attempt or 'disk, resource'})"


RESTART = Call("Participant")


class _Resource:
    """The Resource of the assignment. Its fields are private to this module, because the student's code gets it."""

    def __init__(self, *, is_declined: bool, is_copy: bool) -> None:
        self._is_declined, self._is_copy = is_declined, is_copy
        self._held = self._done = 0
        self._calls: list[str] = []

    def hold(self) -> bool:
        is_free = not (self._is_declined or self._held or (self._done and self._is_copy))
        self._held |= is_free
        self._calls.append(f"hold() -> {is_free}")
        return is_free

    def release(self) -> None:
        self._held = 0
        self._calls.append("release()")

    def commit(self) -> None:
        self._held, self._done = 0, self._done + 1
        self._calls.append("commit()")


class Instance:
    """Every method but `narrate` raises Broken if the student's code fails."""

    def __init__(self, submission: Submission, *, is_declined: bool, is_copy: bool) -> None:
        self.is_declined = is_declined
        # These two describe the latest call of `narrate`, as `resource_calls` does.
        self.result: Any = None
        self.has_failed = False
        self._submission = submission
        self._disk: dict[str, Any] = {}
        self._resource = _Resource(is_declined=is_declined, is_copy=is_copy)
        self._participant: Any = None
        self.perform(RESTART)

    @property
    def held(self) -> int:
        return self._resource._held

    @property
    def done(self) -> int:
        return self._resource._done

    @property
    def resource_calls(self) -> list[str]:
        return self._resource._calls

    def perform(self, call: Call) -> Any:
        submission = self._submission
        if call == RESTART:
            kind = submission.find("Participant")
            self._participant = submission.run(str(call), lambda: kind(self._disk, self._resource))
            return None
        result = submission.run(str(call), lambda: getattr(self._participant, call.method)(call.attempt))
        submission.require(call.method != "prepare" or isinstance(result, bool), result, "True or False")
        return result

    def narrate(self, call: Call) -> str:
        """Performs the call, and returns what it has done in words."""
        self._resource._calls.clear()
        try:
            self.result = self.perform(call)
            disk = self._submission.run("printing its disk", lambda: repr(self._disk))
        except Broken:
            self.has_failed = True
            return f"Your {call} fails"
        used = ", ".join(f"resource.{each}" for each in self._resource._calls)
        returns = f", and returns {self.result}" if call.method == "prepare" else ""
        return f"Your {call} {f'calls {used}' if used else 'does not use the resource'}{returns}. Now disk = {disk}"

    def key(self) -> Hashable:
        """Returns a value that is equal for equal states."""
        objects = (self._participant, self._disk, self._resource)
        return self._submission.run("comparing its state", lambda: _frozen(objects, ()))


def _frozen(value: Any, owners: tuple[int, ...]) -> Hashable:
    """`owners` has the ids of the objects through which `value` was reached."""
    if value is None or isinstance(value, str | bytes | int | float | enum.Enum):
        return value
    if isinstance(value, _Resource):
        return value._held, value._done
    if isinstance(value, _thread.LockType | _thread.RLock):
        return type(value).__name__, isinstance(value, _thread.LockType) and value.locked()
    if callable(value) and hasattr(value, "__qualname__"):
        code: Hashable = getattr(value, "__code__", value.__qualname__)
        return code
    if id(value) in owners:
        return "owner", owners.index(id(value))
    owners = (*owners, id(value))
    if isinstance(value, dict):
        return dict, frozenset((_frozen(key, owners), _frozen(item, owners)) for key, item in value.items())
    if isinstance(value, list | tuple):
        return type(value), tuple(_frozen(item, owners) for item in value)
    if isinstance(value, set | frozenset):
        return type(value), frozenset(_frozen(item, owners) for item in value)
    try:
        # This is how pickle takes any other object apart.
        _, arguments, *rest = value.__reduce_ex__(4)
    except TypeError:
        raise TypeError(f"the marker cannot look into a {type(value).__name__}, so keep plain data instead") from None
    kind: type = type(value)
    return kind, _frozen([arguments, *(list(it) if hasattr(it, "__next__") else it for it in rest)], owners)
