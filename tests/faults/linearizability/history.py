"""A history of client operations: each call, its result, and their order in real time."""

import itertools
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final


class _Unknown:
    def __repr__(self) -> str:
        return "unknown"


# The result of an operation without a response. The operation may take effect at any time after its call, or never.
UNKNOWN: Final = _Unknown()


@dataclass(frozen=True)
class Operation:
    """One client call and its result.

    `called_at` and `returned_at` are logical timestamps from a counter that orders all calls and responses. If no
    response arrived, `returned_at` is None, and `result` is UNKNOWN unless other operations reveal it.
    """

    client: str
    call: Any
    called_at: int
    returned_at: int | None = None
    result: Any = UNKNOWN


@dataclass
class History:
    """The history of one object. All its clients run in one process, so a single counter orders their events."""

    operations: list[Operation] = field(default_factory=list)
    _moments: Iterator[int] = field(default_factory=itertools.count)

    def call(self) -> int:
        """Returns the logical timestamp of a call that starts now."""
        return next(self._moments)

    def answered(self, client: str, call: Any, called_at: int, result: Any) -> None:
        self.operations.append(Operation(client, call, called_at, next(self._moments), result))

    def unanswered(self, client: str, call: Any, called_at: int) -> None:
        """Records a call that got no response.

        The call stays pending forever, so the client must continue under a new name.
        """
        self.operations.append(Operation(client, call, called_at))

    @property
    def answered_count(self) -> int:
        return sum(operation.returned_at is not None for operation in self.operations)
