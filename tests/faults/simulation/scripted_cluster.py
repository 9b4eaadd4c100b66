"""Real Raft cores, for which a script decides every timeout, delivery and power cut.

The random simulation stops at the first broken invariant, such as a vote that is not on the disk. These clusters go on
until the harm is done.
"""

import random
from collections.abc import Callable, Sequence
from pathlib import Path

from lab.pairing import Event
from tests.faults.simulation.disk import SimulatedFiles
from tests.support.handout import Handout
from utils.observe import recording
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import LogBase, LogEntry, RaftMessage, RaftSnapshot
from utils.raft.core.ready import HardState, RaftRole, Ready
from utils.raft.core.replication import CoreLimits
from utils.raft.io.recorder import RaftRecorder
from utils.raft.io.storage import FileStorage

NODES = ("node_1", "node_2", "node_3")
_ELECTION_TICKS, _HEARTBEAT_TICKS = 10, 1
_DELIVERIES_MAX = 200


class CoreCluster:
    """Has no disks. `violations` describes each broken safety property (paper, figure 3)."""

    def __init__(self, nodes: Sequence[str] = NODES) -> None:
        self.cores: dict[str, RaftCore] = {}
        self.violations: dict[str, str] = {}
        # For each index, the first node that applied an entry there, and the entry's term.
        self.applied: dict[int, tuple[str, int]] = {}
        self._nodes = nodes
        self._in_flight: list[tuple[RaftMessage, Event | None]] = []
        self._leaders: dict[int, str] = {}

    def leads(self, name: str) -> bool:
        return self.cores[name].role is RaftRole.LEADER

    def start(self, name: str) -> None:
        self._create_core(name, HardState(), RaftSnapshot(), LogBase(), ())

    def time_out(self, name: str) -> None:
        """Runs the node's election timer down. The other followers have waited long enough to grant a pre-vote."""
        for other, core in self.cores.items():
            _, ticks_left = core.election_timer
            for _ in range(0 if self.leads(other) else ticks_left - (other != name)):
                core.tick()
        self._work(name)

    def campaign(self, name: str) -> None:
        """Starts an election without a pre-vote."""
        self.cores[name]._campaign._start_election("the election timeout elapsed")
        self._work(name)

    def heartbeat(self, name: str) -> None:
        self.cores[name].tick()
        self._work(name)

    def propose(self, name: str, command: bytes) -> None:
        self.cores[name].propose([command])
        self._work(name)

    def deliver(self, *names: str, until: Callable[[], bool] = lambda: False) -> None:
        """Delivers the messages among these nodes, oldest first, until there are no more. All others stay under way."""
        for _ in range(_DELIVERIES_MAX):
            due = [pair for pair in self._in_flight if {pair[0].sender, pair[0].recipient} <= set(names)]
            if not due or until():
                return
            self._in_flight.remove(due[0])
            message, _ = due[0]
            self.cores[message.recipient].step(message)
            self._work(message.recipient, message)
        raise AssertionError("the nodes never stop sending")

    def lose(self, is_lost: Callable[[RaftMessage], bool] = lambda _: True) -> None:
        self._in_flight = [pair for pair in self._in_flight if not is_lost(pair[0])]

    def _create_core(
        self, name: str, hard_state: HardState, snapshot: RaftSnapshot, base: LogBase, entries: Sequence[LogEntry]
    ) -> None:
        self.cores[name] = RaftCore(
            node_id=name,
            voters={node: f"{node}:1" for node in self._nodes},
            hard_state=hard_state,
            snapshot=snapshot,
            base=base,
            entries=entries,
            random_ticks=max,
            election_ticks=_ELECTION_TICKS,
            heartbeat_ticks=_HEARTBEAT_TICKS,
            limits=CoreLimits(entries_per_message=1),
            # The scripts show the paper's algorithm, which has no foundings and trusts its disks.
            may_be_new=False,
            new_founding_id=0,
            recovers=False,
        )

    def _work(self, name: str, *received: RaftMessage) -> None:
        """Handles the core's output as utils/raft/io/owner.py does, with a disk that takes no time."""
        core = self.cores[name]
        ready = core.ready()
        self._store_and_send(name, received, ready)
        if ready is None:
            return
        self.lose(lambda message: message.recipient not in self.cores)
        if self.leads(name) and (first := self._leaders.setdefault(core.current_term, name)) != name:
            self.violations["Election Safety"] = f"{first} and {name} both lead term {core.current_term}"
        for entry in ready.committed:
            first, term = self.applied.setdefault(entry.index, (name, entry.term))
            if term != entry.term:
                what = f"at index {entry.index}, {first} applied an entry of term {term}, and {name} one of term"
                self.violations.setdefault("State Machine Safety", f"{what} {entry.term}")
        if ready.entries:
            core.persisted(ready.entries[-1].index, ready.entries[-1].term)
        self._work(name)

    def _store_and_send(self, name: str, received: Sequence[RaftMessage], ready: Ready | None) -> None:
        if ready is not None:
            self._in_flight += [(message, None) for message in (*ready.early_messages, *ready.messages)]


class ScriptedCluster(CoreCluster, recording.Recorder):
    """Adds the real storage, and records everything for the lab's player. Must be the process's recorder."""

    def __init__(self, nodes: Sequence[str] = NODES) -> None:
        CoreCluster.__init__(self, nodes)
        recording.Recorder.__init__(self)
        self.handout = Handout()
        self._disks = {name: SimulatedFiles() for name in nodes}
        self._storages: dict[str, FileStorage] = {}
        self._recorders: dict[str, RaftRecorder] = {}
        self._sent: list[Event] = []

    def is_on(self) -> bool:
        return True

    def record(self, *events: recording.Event) -> None:
        for event in events:
            if isinstance(event, recording.StateChanged):
                event.timeout_ms = event.timer_ms = 0
            added = self.handout.add(event)
            if isinstance(event, recording.MessageSent):
                self._sent.append(added)

    def start(self, name: str) -> None:
        self._storages[name] = FileStorage(
            Path("/raft"), cluster_id="scripted", node_id=name, space_bytes=1_000, files=self._disks[name]
        )
        stored = self._storages[name].open()
        self._create_core(name, stored.hard_state, stored.snapshot, stored.base, stored.entries)
        self._recorders[name] = RaftRecorder(name, tick_s=1)
        self._recorders[name].started(self.cores[name])
        self.record(recording.Happened("started", node=name))
        self._work(name)

    def cut_power(self, name: str) -> None:
        """The node's messages that are still under way are lost, too."""
        del self.cores[name]
        self._disks[name].cut_power(random.Random(0))
        self.record(recording.Happened("exited", node=name))
        self.lose(lambda message: message.sender == name)

    def lose(self, is_lost: Callable[[RaftMessage], bool] = lambda _: True) -> None:
        for message, event in list(self._in_flight):
            if is_lost(message):
                self._in_flight.remove((message, event))
                assert event is not None
                self.handout.retire(event, is_lost=True)

    def _store_and_send(self, name: str, received: Sequence[RaftMessage], ready: Ready | None) -> None:
        recorder = self._recorders[name]
        recorder.round(self.cores[name], received, ready, ticks=0)
        if ready is None:
            return
        if ready.hard_state or ready.entries:
            self._storages[name].append(ready.hard_state, ready.entries)
        recorder.sent(ready.messages)
        self._in_flight += zip((*ready.early_messages, *ready.messages), self._sent, strict=True)
        self._sent.clear()
