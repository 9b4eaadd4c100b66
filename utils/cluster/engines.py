"""Selects the consensus engine that stores a service's log: our own Raft, or etcd."""

import errno
from functools import partial
from pathlib import Path
from typing import Final

from utils.config import ConfigError
from utils.etcd.config import EtcdConfig
from utils.observe import metrics
from utils.observe.metrics import Figure
from utils.raft.consensus import ConsensusNode
from utils.raft.io.node import RaftNode
from utils.raft.state_machine import StateMachine

RAFT: Final = "raft"
ETCD: Final = "etcd"
ENGINES: Final = (RAFT, ETCD)
# `bookstore restore` keeps a file of this name in each node's data directory until all data is written.
UNFINISHED_RESTORE: Final = "unfinished-restore"


def consensus_node(engine: str, config: EtcdConfig, machine: StateMachine) -> ConsensusNode:
    node = _etcd_node(config, machine) if engine == ETCD else RaftNode(config, machine)
    metrics.watch("bookstore.cluster.leading", lambda: int(node.status.ready))
    metrics.watch("bookstore.cluster.term", lambda: node.status.term)
    metrics.watch("bookstore.cluster.applied", lambda: node.status.last_applied)
    if isinstance(node, RaftNode):
        metrics.watch_all("bookstore.cluster.lag", partial(_lag, node))
        metrics.watch("bookstore.cluster.voters", lambda: sum(member.is_voter for member in node.members))
        metrics.watch("bookstore.cluster.doubt", lambda: int(bool(node.status.doubt)))
        metrics.watch("bookstore.cluster.disk_fault", lambda: int(bool(node.disk_fault)))
    return node


def _etcd_node(config: EtcdConfig, machine: StateMachine) -> ConsensusNode:
    from utils.etcd.node import EtcdNode  # noqa: PLC0415 - a service that uses our Raft starts faster without it

    return EtcdNode(config, machine)


def _lag(node: RaftNode) -> list[Figure]:
    """Omits a follower that has not responded to this leader, because its match index of 0 is only a lower bound."""
    members, status = node.members, node.status
    return [
        (status.last_log_index - member.match_index, {"follower": member.node_id})
        for member in members
        if member.node_id != status.node_id and member.match_index
    ]


def claim(data_dir: Path, file: str, variable: str, kind: str, advice: str) -> None:
    """Saves `kind`, the value of the `variable` setting, to `file` when a node first starts.

    One engine cannot read another's state, so the setting must not change by accident. If the node later starts with a
    different `kind`, this function raises a ConfigError whose message includes `advice` for the operator.
    """
    if (data_dir / UNFINISHED_RESTORE).exists():
        raise ConfigError(f"DATA_DIR: the restore into {data_dir} did not finish: run the restore again")
    path = data_dir / file
    has_log = (data_dir / "raft").exists()
    pinned = _read_pinned(path)
    before = _engine_named(pinned, kind)
    if not before:
        before = RAFT if has_log else kind
    if before != kind:
        raise ConfigError(
            f"{variable} is {kind}, but {before} keeps the state of this node: {advice}, then write {kind} into "
            f"{path} on each (docs/operate/etcd.md)"
        )
    if pinned != kind:
        data_dir.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{kind}\n")


def _engine_named(pinned: str, kind: str) -> str:
    """A truncated file still names its engine. Any other text is damage, and must not keep the node from starting."""
    for known in (kind, *ENGINES, "bully"):
        if pinned and known.startswith(pinned):
            return known
    return ""


def _read_pinned(path: Path) -> str:
    try:
        return path.read_text(errors="replace").strip()
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EIO):
            return ""
        raise
