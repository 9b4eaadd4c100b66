"""A compact world state, in which node states and messages are interned as integers."""

from collections.abc import Hashable, Iterator
from typing import Any, NamedTuple


class State(NamedTuple):
    """The state of the whole world, with each node's state interned as an integer.

    `leaders` is sorted by epoch. Only the last leader can get a proposal committed.
    """

    log: int
    queue: int
    database: int
    payment: int
    leaders: tuple[int, ...]
    # The messages in the network, as a bit set.
    messages: int

    @property
    def nodes(self) -> tuple[int, ...]:
        """The nodes that are not leaders, at their PLACES."""
        return self[:4]


# The index in a State of each node that is not a leader.
PLACES: dict[str | int, int] = {name: place for place, name in enumerate(State._fields[:4])}


class Step(NamedTuple):
    """One transition of the world.

    `actor` is a participant's name, a leader's epoch, "log", "queue", or the name of an election step. `message` is the
    integer that identifies an interned message.
    """

    actor: str | int
    message: int


HEAL = Step("heal", -1)


class Move(NamedTuple):
    step: Step
    before: State
    after: State


class Numbers:
    """Interns values: equal values get the same number."""

    def __init__(self) -> None:
        self.values: list[Any] = []
        self._numbers: dict[Hashable, int] = {}

    def number(self, value: Hashable) -> int:
        if (number := self._numbers.get(value)) is None:
            number = self._numbers[value] = len(self.values)
            self.values.append(value)
        return number


def bits_of(bits: int) -> Iterator[int]:
    """Yields the indexes of the set bits."""
    while bits:
        bit = bits & -bits
        bits ^= bit
        yield bit.bit_length() - 1
