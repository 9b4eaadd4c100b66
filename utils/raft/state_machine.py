"""The state machine that a service implements. All nodes of a cluster apply the same commands to it."""

from collections.abc import Callable, Sequence
from typing import Any, Protocol, runtime_checkable


class StateMachine(Protocol):
    """Must be deterministic: no clock, no randomness, no I/O. A single task applies the commands, in log order."""

    def apply(self, index: int, command: bytes) -> Any:
        """Applies a committed command. If the command was proposed on this node, its proposer gets the result.

        If a command cannot be executed, say so in the result instead of raising. The only exception that this method
        may raise is FormatTooNewError.
        """

    def snapshot(self) -> bytes:
        """Returns the whole state."""

    def restore(self, snapshot: bytes) -> None:
        """Replaces the whole state. Raises FormatTooNewError."""


@runtime_checkable
class Capturing(Protocol):
    """An optional interface for large state machines.

    Implement it if `snapshot` is slow enough to delay heartbeats and cause elections.
    """

    def capture(self) -> Callable[[], bytes]:
        """Makes a quick copy of the state, and returns a function that encodes the copy for `restore`.

        The function is called once, in another thread, while further commands are applied.
        """


@runtime_checkable
class Checked(Protocol):
    """An optional interface that keeps a state machine's bugs out of its log and its snapshots.

    Without it, a command for which `apply` raises an exception crashes every node, and again at each restart.
    """

    def dry_run(self, commands: Sequence[bytes], /) -> None:
        """Applies the commands to a scratch copy of what they touch, and reads that copy back. The state is unchanged.

        The leader calls this for every batch of proposals, and keeps a command that raises out of the log.
        """

    def check_snapshot(self, snapshot: bytes) -> None:
        """Raises an exception if `restore` could not decode the snapshot, which then replaces no log.

        It is called in another thread, so it must not use the state.
        """


def capture(machine: StateMachine) -> Callable[[], bytes]:
    """Captures the current state, and returns a function that produces the encoded snapshot.

    The function is safe to call from another thread.
    """
    if isinstance(machine, Capturing):
        return machine.capture()
    data = machine.snapshot()
    if not isinstance(data, bytes):
        raise TypeError(f"StateMachine.snapshot must return bytes, not {type(data).__name__}")
    return lambda: data
