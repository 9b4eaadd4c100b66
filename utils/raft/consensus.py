"""The interface through which services use a consensus node.

`utils.raft.io.node.RaftNode` and `utils.etcd.node.EtcdNode` implement the interface. RaftNode documents the methods.
"""

from collections.abc import Coroutine
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from utils.rpc.server import RpcServer


class ConsensusStatus(Protocol):
    """See `utils.raft.io.status.RaftStatus`."""

    @property
    def node_id(self) -> str: ...
    @property
    def term(self) -> int: ...
    @property
    def leader_id(self) -> str | None: ...
    @property
    def leader_address(self) -> str | None: ...
    @property
    def last_applied(self) -> int: ...
    @property
    def ready(self) -> bool: ...


class Consensus(Protocol):
    """One node of a replicated state machine, whichever engine orders its commands."""

    @property
    def status(self) -> ConsensusStatus: ...
    async def propose(self, command: bytes, *, timeout_s: float) -> Any: ...
    async def read_barrier(self, *, timeout_s: float, allow_follower: bool = False) -> None: ...
    def changed(self) -> Coroutine[Any, Any, None]: ...


class TermConsensus(Consensus, Protocol):
    """The consensus interface for a service that uses the leader's term as a fencing token."""

    async def propose(self, command: bytes, *, term: int | None = None, timeout_s: float) -> Any: ...
    async def transfer_leadership(self, to: str | None = None, *, timeout_s: float) -> None: ...


class ConsensusNode(TermConsensus, Protocol):
    """TermConsensus plus the lifecycle methods, which only the process that runs the node needs."""

    def add_to(self, server: "RpcServer") -> None: ...
    async def start(self) -> None: ...
    async def stop(self) -> None: ...
