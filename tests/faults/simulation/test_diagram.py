"""The Raft guide's diagram of replication and an election equals a scripted run of real cores."""

from collections.abc import Sequence

from tests.faults.simulation.scripted_cluster import NODES, CoreCluster
from tests.support.diagrams import assert_drawn
from utils.raft.core import messages
from utils.raft.core.messages import RaftMessage
from utils.raft.core.ready import Ready


def arrow(message: RaftMessage, request: str = "->>") -> str:
    name = type(message.body).__name__.removesuffix("Request")
    match message.body:
        case messages.PreVoteRequest(term, index, last_term) | messages.RequestVoteRequest(term, index, last_term):
            label = f"{name}(term {term}, last {index}/{last_term})"
        case messages.AppendEntriesRequest(term, index, prev_term, entries, commit):
            sent = " ".join(f"{entry.index}/{entry.term}" for entry in entries)
            label = f"{name}(term {term}, prev {index}/{prev_term},<br/>entries [{sent}], commit {commit})"
        case messages.AppendEntriesResponse(_, success, match_index, conflict_index):
            label = f"matches up to {match_index}" if success else f"refused, retry from {conflict_index}"
        case response:
            label = "granted" if response.granted else "refused"
    return f"{message.sender}{'-->>' if name.endswith('Response') else request}{message.recipient}: {label}"


class DrawnCluster(CoreCluster):
    """Draws each delivered message, and each change of a node's role, term, log or commit index."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[str] = []
        self.states: dict[str, str] = {}
        self._logs: dict[str, dict[int, int]] = {name: {} for name in NODES}

    def _store_and_send(self, name: str, received: Sequence[RaftMessage], ready: Ready | None) -> None:
        super()._store_and_send(name, received, ready)
        self.lines += map(arrow, received)
        core, log = self.cores[name], self._logs[name]
        log |= {entry.index: entry.term for entry in (ready.entries if ready else ())}
        entries = " ".join(f"{index}/{log[index]}" for index in range(1, core.last_index + 1))
        role = f"{core.role.name.lower().replace('_', '-')}, term {core.current_term}"
        state = f"Note over {name}: {role}<br/>log [{entries}], commit {core.commit_index}"
        if self.states.get(name) != state:
            self.states[name] = state
            self.lines.append(state)


def test_the_diagram_of_replication_and_an_election_shows_a_real_run() -> None:
    cluster = DrawnCluster()
    for name in NODES:
        cluster.start(name)
    cluster.time_out("node_1")
    cluster.deliver(*NODES)
    cluster.heartbeat("node_1")
    cluster.deliver(*NODES)
    cluster.lines = list(cluster.states.values())

    cluster.lines.append("Note over node_1: gets a command")
    cluster.propose("node_1", b"command")
    cluster.lines += [arrow(message, "-x") for message, _ in cluster._in_flight if message.recipient == "node_3"]
    cluster.deliver("node_1", "node_2")
    cluster.lose()
    del cluster.cores["node_1"]
    cluster.lines.append("Note over node_1: crashes")
    for name in ("node_3", "node_2"):
        cluster.lines.append(f"Note over {name}: election timeout")
        cluster.time_out(name)
        cluster.deliver(*NODES)
    cluster.heartbeat("node_2")
    cluster.deliver(*NODES)
    assert_drawn("docs/learn/raft.md", "Replication and an election", cluster.lines)
