"""The state machine that a service implements. All nodes of a cluster apply the same commands to it."""

from collections.abc import Callable
from typing import Any, Protocol, runtime_checkable


class StateMachine(Protocol):
    """Must be deterministic: no clock, no randomness, no I/O. A single task applies the commands, in log order."""

    def apply(self, index: int, command: bytes) -> Any:
        """Applies a committed command. The result is returned to the caller that proposed it on this node.

        If a command cannot be executed, say so in the result instead of raising. The only exception that this method
        may raise is FormatTooNewError.
        """

    def snapshot(self) -> bytes:
        """Returns the whole state."""

    def restore(self, snapshot: bytes) -> None:
        """Replaces the whole state. Raises FormatTooNewError."""


@runtime_checkable
class Capturing(Protocol):
    """An optional extension for state machines so large that `snapshot` would delay heartbeats and cause elections."""

    def capture(self) -> Callable[[], bytes]:
        """Quickly copies the state, and returns a function that encodes the copy as `snapshot` would.

        The function is called once, in another thread, while further commands are applied.
        """


def capture(machine: StateMachine) -> Callable[[], bytes]:
    """Returns a function that gives the snapshot of the current state. The function may run in another thread."""
    if isinstance(machine, Capturing):
        return machine.capture()
    data = machine.snapshot()
    if not isinstance(data, bytes):
        raise TypeError(f"StateMachine.snapshot must return bytes, not {type(data).__name__}")
    return lambda: data
