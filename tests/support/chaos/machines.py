"""The interface between a chaos run and the bookstore under test, which runs as processes or in containers."""

from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager
from typing import Protocol, TypeGuard, runtime_checkable

from tests.support.chaos.schedule import DISK_FAULTS, Kind

# Injects a fault into the named nodes (all if the list is empty) for a duration in seconds. When the function returns,
# the fault is over, but the nodes may still be starting.
Harm = Callable[[list[str], float], None]


class Machines(Protocol):
    """A bookstore under test: its addresses, its health, and the faults that it supports."""

    @property
    def harms(self) -> Mapping[Kind, Harm]:
        """The faults that this environment supports."""

    @property
    def shop_port(self) -> int:
        """The orchestrator's port, which may change after a full restart."""

    @property
    def database_url(self) -> str:
        """The PostgreSQL connection URL."""

    def address(self, name: str) -> str:
        """Returns the current host:port of a process."""

    def logged(self, name: str) -> Iterable[str]:
        """Returns the retained log lines of a process, oldest first."""

    def absent(self) -> list[str]:
        """Returns the processes that are not running."""

    def unhealthy(self) -> list[str]:
        """Returns the processes that fail their health check."""


@runtime_checkable
class Supervised(Protocol):
    """Machines whose supervisor can be asked about its processes without disturbing them."""

    def memory_bytes(self) -> dict[str, int]:
        """Returns the memory of each running process."""

    def reported_unhealthy(self) -> list[str]:
        """Returns the processes that failed the supervisor's latest health check."""


class WithDisks(Machines, Protocol):
    """Machines whose nodes' data can be damaged."""

    def halted(self, nodes: list[str]) -> AbstractContextManager[None]:
        """The nodes (all processes if the list is empty) do nothing during the block, and then restart from disk."""

    def on_disk(self, node: str, script: str) -> None:
        """Runs shell commands in the node's data directory, and fails if one of them does."""


def has_disks(machines: Machines) -> TypeGuard[WithDisks]:
    """`isinstance` would evaluate the protocol's properties, which need a running shop."""
    return hasattr(machines, "on_disk")


def possible_faults(machines: Machines) -> set[Kind]:
    return {*machines.harms, *(DISK_FAULTS if has_disks(machines) else ())}
