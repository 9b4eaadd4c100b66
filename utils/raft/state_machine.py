"""The state machine that a service implements. All nodes of a cluster apply the same commands to it."""

from typing import Any, Protocol


class StateMachine(Protocol):
    """Must be deterministic: no clock, no randomness, no I/O. One task calls it, in the order of the log."""

    def apply(self, index: int, command: bytes) -> Any:
        """Applies a committed command. The result is returned to the caller that proposed it on this node.

        Report a command that cannot be executed in the result. Raise only FormatTooNewError.
        """

    def snapshot(self) -> bytes:
        """Returns the whole state."""

    def restore(self, snapshot: bytes) -> None:
        """Replaces the whole state. Raises FormatTooNewError."""
