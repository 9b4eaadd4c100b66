"""Marks assignments/raft_rules.py: the student's rules run in real Raft cores, and the search tries every short script.

A step is a whole exchange, such as one election. Pre-votes and the loyalty to a known leader are off, because they only
prevent needless elections, and would hide a wrong vote.
"""

import asyncio
import contextlib
import functools
import itertools
import pickle
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any
from unittest import mock

import msgspec

from tests.faults.marking.finding import Finding
from tests.faults.marking.submission import Broken, Submission
from tests.faults.model.explorer import Explorer
from tests.faults.model.invariants import Fault
from tests.faults.simulation.scripted_cluster import CoreCluster, ScriptedCluster
from utils.observe import recording
from utils.raft.core import election
from utils.raft.core.log import RaftLog
from utils.raft.core.replication import Replication
from utils.raft.core.state import NodeState

NAMES = ("grants_vote", "new_commit_index")
THEORY = (
    "Any two majorities share a node. That node must stop a second leader, and a leader that lacks a committed entry."
)
# For each size of cluster, the number of steps after the first election. Figure 8 of the paper takes five. Four nodes
# show whether half counts as a majority.
STEPS_MAX = {4: 2, 3: 5}
_SALE = b"\x02" + msgspec.msgpack.encode({"type": "Sale"})

# A method of _Director, and its arguments.
Step = tuple[Any, ...]


def search(submission: Submission) -> Finding:
    states, failures = 0, []
    with _rules_of(submission):
        for size, steps_max in STEPS_MAX.items():
            world = _World(tuple(f"node_{number}" for number in range(1, size + 1)))
            depth_max = min([1 + steps_max, *(len(script) for _, script, _ in failures)])
            explorer = Explorer(world, reduces=False, checks_liveness=False, depth_max=depth_max)
            explored = explorer.run()
            states += explored.states
            if example := explored.counter_example:
                failures.append((world.nodes, tuple(move.step for move in example.moves), example.fault))
            elif stuck := world.first_without_progress(explorer):
                failures.append((world.nodes, *stuck))
        if not failures:
            return Finding(states)
        nodes, script, fault = min(failures, key=lambda failure: (len(failure[1]), len(failure[0])))
        return Finding(states, fault, asyncio.run(_recorded(nodes, script)).handout, {"node": nodes})


@contextlib.contextmanager
def _rules_of(submission: Submission) -> Iterator[None]:
    @functools.cache
    def vote(voted_for: str | None, log: tuple[int, ...], *request: Any) -> bool:
        granted = submission.call("grants_vote", voted_for, list(log), *request)
        submission.require(isinstance(granted, bool), granted, "True or False")
        return granted

    @functools.cache
    def commit(term: int, log: tuple[int, ...], stored: tuple[int, ...], commit_index: int) -> int:
        index = submission.call("new_commit_index", term, list(log), list(stored), commit_index)
        is_index = type(index) is int and commit_index <= index <= len(log)
        submission.require(is_index, index, f"an integer from {commit_index} to {len(log)}")
        return index

    def grants_vote(hard_state: Any, candidate: str, request: Any, log: RaftLog) -> bool:
        return request.term == hard_state.current_term and vote(
            hard_state.voted_for, _terms(log), candidate, request.last_log_index, request.last_log_term
        )

    def committed_index(self: Replication) -> int:
        return commit(self._term, _terms(self._log), tuple(map(self.match_index, self._voters)), self._log.commit_index)

    with (
        mock.patch.object(election, "grants_vote", grants_vote),
        mock.patch.object(Replication, "committed_index", committed_index),
        mock.patch.object(NodeState, "hears_leader", False),
    ):
        yield


def _terms(log: RaftLog) -> tuple[int, ...]:
    return tuple(entry.term for entry in log.entries_between(1, log.last_index))


def _listed(names: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))


class _Director:
    """Performs and narrates the steps of a script. Each step raises Broken if it breaks a property."""

    def __init__(self, cluster: CoreCluster, tell: Callable[[str], None] = lambda _: None) -> None:
        self._cluster, self._cores, self._tell = cluster, cluster.cores, tell

    def log(self, name: str) -> tuple[int, ...]:
        return _terms(self._cores[name]._state.log)

    def perform(self, step: Step) -> None:
        getattr(self, step[0])(*step[1:])

    def campaign(self, name: str, voters: tuple[str, ...]) -> None:
        cluster, core, log = self._cluster, self._cores[name], list(self.log(name))
        cluster.campaign(name)
        term = core.current_term
        cluster.lose(lambda message: message.recipient not in voters)
        lost = " Its other requests are lost." if len(voters) < len(self._cores) - 1 else ""
        self._tell(f"{name}, with the log {log}, asks {_listed(voters)} for a vote in term {term}.{lost}")
        cluster.deliver(name, *voters, until=lambda: cluster.leads(name))
        cluster.lose()
        granted = [v for v in voters if (self._cores[v].current_term, self._cores[v].voted_for) == (term, name)]
        votes = "; ".join(
            f"{v}, with {list(self.log(v))}, {'grants it' if v in granted else 'refuses'}" for v in voters
        )
        result = f"leads term {term}, and appends entry {core.last_index}" if cluster.leads(name) else "does not win"
        self._tell(f"{votes}. {name} {result}.")
        if what := cluster.violations.get("Election Safety"):
            raise Broken("election safety", what)
        for index, (first, entry_term) in cluster.applied.items() if cluster.leads(name) else ():
            if self.log(name)[index - 1 : index] != (entry_term,):
                what = f"{name} leads term {term} without entry {index} of term {entry_term}, which {first} committed"
                raise Broken("leader completeness", what)
        self._check_commits()

    def propose(self, name: str) -> None:
        self._cluster.propose(name, _SALE)
        self._cluster.lose()
        self._tell(f"{name} appends a sale as entry {self._cores[name].last_index}. Its AppendEntries are lost.")
        self._check_commits()

    def copy(self, name: str, follower: str) -> None:
        """Gives the follower the first entry that it lacks, if any. Only its response gets back to the leader."""
        cluster, core = self._cluster, self._cores[name]
        log = self.log(name)
        index = next((at for at in range(1, len(log)) if self.log(follower)[:at] != log[:at]), len(log))
        cluster.heartbeat(name)
        cluster.deliver(name, follower, until=lambda: self.log(follower)[:index] == log[:index])
        if index < len(log):
            cluster.lose(lambda message: message.sender == name)
        cluster.deliver(
            name, follower, until=lambda: not cluster.leads(name) or core.replication.match_index(follower) >= index
        )
        cluster.lose()
        if cluster.leads(name):
            copied = f"{name} copies its log to {follower} up to entry {index}, which is of term {log[index - 1]}"
            self._tell(f"{copied}. The commit index of {name} is now {core.commit_index}.")
        else:
            self._tell(f"{name} learns of term {core.current_term} from {follower}, and steps down.")
        self._check_commits()

    def settle(self, partitioned: str = "") -> None:
        """Lets the other nodes campaign in turn, without losses. A node may need one turn to learn the latest term."""
        cluster, names = self._cluster, tuple(name for name in self._cores if name != partitioned)
        if partitioned:
            cluster.note(recording.Happened("fault began", {"fault": "cut"}, node=partitioned))
            self._tell(f"{partitioned} is partitioned. The others are a majority, and can reach each other.")
        for name in names * 2:
            self.campaign(name, tuple(other for other in names if other != name))
            if cluster.leads(name):
                core = self._cores[name]
                cluster.heartbeat(name)
                cluster.deliver(*names)
                cluster.lose()
                followers = _listed([other for other in names if other != name])
                self._tell(f"{name} copies its whole log to {followers}. Its commit index is now {core.commit_index}.")
                if core.commit_index < core.last_index:
                    what = f"a majority has stored entry {core.last_index}, of the current term"
                    raise Broken("progress", f"{what}, but {name} does not commit it")
                return
        raise Broken("progress", f"{_listed(names)} have each asked twice, but no leader is elected")

    def _check_commits(self) -> None:
        for index, (first, term) in self._cluster.applied.items():
            holders = [name for name in self._cores if self.log(name)[index - 1 : index] == (term,)]
            if 2 * len(holders) <= len(self._cores):
                what = (
                    f"{first} commits entry {index}, which only {len(holders)} of {len(self._cores)} nodes have stored"
                )
                raise Broken("durable commit", what)


@dataclass(frozen=True)
class _State:
    """Two states are equal if their clusters differ only in the names of the nodes and in flow control."""

    key: Hashable
    pickled: bytes = field(compare=False)
    script: tuple[Step, ...] = field(compare=False)


class _World:
    def __init__(self, nodes: tuple[str, ...]) -> None:
        self.nodes = nodes

    def initial(self) -> _State:
        cluster = CoreCluster(self.nodes)
        for name in self.nodes:
            cluster.start(name)
        return _State(None, pickle.dumps(cluster), ())

    def steps(self, state: _State) -> Iterator[tuple[Step, _State, Fault | None]]:
        for step in self._choices(pickle.loads(state.pickled)) if state.script else [("settle",)]:
            cluster, fault = self._after(state, step)
            yield step, _State(self._key(cluster), pickle.dumps(cluster), (*state.script, step)), fault

    def check(self, state: _State) -> None:
        """`steps` has already checked each step."""

    def describe(self, step: Step, before: _State, after: _State) -> str:
        return str(step)

    def first_without_progress(self, explorer: Explorer) -> tuple[tuple[Step, ...], Fault] | None:
        """Partitions each node in each visited state. What the others then do depends only on their logs."""
        tried = set()
        for state in explorer.known:
            cluster = pickle.loads(state.pickled)
            for partitioned in self.nodes if state.script else ():
                others = [name for name in self.nodes if name != partitioned]
                logs = tuple(sorted(map(_Director(cluster).log, others)))
                if logs not in tried and not any(map(cluster.leads, others)):
                    tried.add(logs)
                    if fault := self._after(state, ("settle", partitioned))[1]:
                        return (*state.script, ("settle", partitioned)), fault
        return None

    def _choices(self, cluster: CoreCluster) -> Iterator[Step]:
        for name, core in cluster.cores.items():
            others = tuple(other for other in self.nodes if other != name)
            if cluster.leads(name):
                yield "propose", name
                yield from (("copy", name, it) for it in others if core.replication.match_index(it) < core.last_index)
            else:
                yield from (("campaign", name, voters) for voters in (*zip(others, strict=True), others))

    def _after(self, state: _State, step: Step) -> tuple[CoreCluster, Fault | None]:
        cluster = pickle.loads(state.pickled)
        try:
            _Director(cluster).perform(step)
        except Broken as broken:
            return cluster, broken.fault
        return cluster, None

    def _key(self, cluster: CoreCluster) -> Hashable:
        logs = {name: _Director(cluster).log(name) for name in self.nodes}

        def renamed(order: tuple[str, ...]) -> Iterator[Hashable]:
            for name in order:
                core = cluster.cores[name]
                vote = order.index(core.voted_for) if core.voted_for else -1
                stored = tuple(map(core.replication.match_index, order)) if core.replication else ()
                yield core.current_term, logs[name], core.commit_index, vote, stored

        return min(tuple(renamed(order)) for order in itertools.permutations(self.nodes))


async def _recorded(nodes: tuple[str, ...], script: tuple[Step, ...]) -> ScriptedCluster:
    """Plays the script again for the player. The recorder reads the event loop's clock."""
    cluster = ScriptedCluster(nodes)
    with mock.patch.object(recording, "_recorder", cluster), contextlib.suppress(Broken):
        for name in nodes:
            cluster.start(name)
        cluster.handout.tell(f"{len(nodes)} nodes start with empty logs.")
        for step in script:
            _Director(cluster, cluster.handout.tell).perform(step)
    return cluster
