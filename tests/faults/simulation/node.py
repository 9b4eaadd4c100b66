"""A real RaftNode that runs as a process in virtual time, on a simulated disk."""

import asyncio
import contextvars
import copy
import dataclasses
import errno
import random
from collections import Counter
from collections.abc import Callable, Collection, Coroutine, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from tests.faults.simulation import commands
from tests.faults.simulation.chain import HashChain
from tests.faults.simulation.cpu import SlowCpu
from tests.faults.simulation.damage import Damage, is_flip_refused
from tests.faults.simulation.disk import SimulatedFiles
from tests.faults.simulation.durable import Witness, WitnessedStorage
from tests.faults.simulation.invariants import Invariants, require
from tests.faults.simulation.loop import Handle, Process, SimulatedLoop
from tests.faults.simulation.machines import Commands, SimulatedMachine
from tests.faults.simulation.network import SimulatedNetwork, SimulatedTransport
from tests.faults.simulation.settings import Settings
from utils.raft.config import RaftConfig
from utils.raft.core.configuration import Configuration
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import Doubt, RaftMessage
from utils.raft.core.ready import RaftRole, Ready
from utils.raft.errors import (
    NotLeaderError,
    OutcomeUnknownError,
    ProposalDroppedError,
    ProposalRefusedError,
    TransferFailedError,
)
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.node import RaftNode
from utils.raft.io.status import RaftStatus
from utils.raft.io.storage import FileStorage
from utils.rpc.errors import ServiceError

_FILE_BYTES_MAX = 4_000
_SPACE_BYTES = 1_000
_ABANDONED_WITHIN_US = 300_000
_DIRECTORY = Path("/raft")


@dataclasses.dataclass(frozen=True)
class World:
    """The state that all nodes of one simulation run share."""

    rng: random.Random
    loop: SimulatedLoop
    invariants: Invariants
    commands: Commands
    # The initial voters.
    node_ids: Sequence[str]
    snapshot_entries: int
    snapshot_log_bytes: int
    nodes: "dict[str, SimulatedNode]" = dataclasses.field(default_factory=dict)
    # Event counts, by event name.
    happened: Counter[str] = dataclasses.field(default_factory=Counter)
    # The nodes' RAFT_RECOVERY, or "mixed" if each start chooses it.
    recovery: str = "off"

    @property
    def faulty(self) -> set[str]:
        """The nodes that count in no majority, although no restart and no repair of the network is due."""
        return {node.node_id for node in self.nodes.values() if node.is_dead or node.lacks_data}

    @property
    def ready_leaders(self) -> "list[SimulatedNode]":
        """A deposed leader is among them until it notices."""
        return [node for node in self.nodes.values() if node.raft is not None and node.raft.status.ready]

    @property
    def leader(self) -> "SimulatedNode":
        leaders = self.ready_leaders
        assert len(leaders) == 1, f"the cluster has {len(leaders)} leaders"
        return leaders[0]

    @property
    def members(self) -> "list[SimulatedNode]":
        """The members in the leader's configuration, except for dead machines."""
        core = self.leader.core
        assert core is not None
        return [self.nodes[node_id] for node_id in core.configuration.members if not self.nodes[node_id].is_dead]

    def run_for(self, duration_us: int) -> None:
        self.loop.run_until(self.loop.now_us + duration_us)


class SimulatedNode:
    """A node that is running, paused (as by SIGSTOP) or down."""

    def __init__(self, node_id: str, world: World) -> None:
        self.node_id = node_id
        self.files = SimulatedFiles()
        self.witness = Witness(node_id, world.invariants.prefix)
        # The logs that were on this node's disk when the disk was lost or damaged.
        self._lost: list[HashChain] = []
        self._was_damaged = False
        self.settings = Settings(world.recovery)
        self.sync_us_max = 1_000
        self._slow_cpu: SlowCpu | None = None
        # A spare node may join later.
        self.is_spare = node_id not in world.node_ids
        # A dead machine never returns.
        self.is_dead = False
        # True if the node had recovered as a learner before it lost its latest disk, so that a leader may promote it.
        self.was_ready_for_promotion = False
        # True if the node has RAFT_JOIN: it is not an initial voter, or it has got a new disk.
        self._joins = self.is_spare
        # If True, the next process sends on streams (streams.py), and not on `network`.
        self.has_real_transport = False
        self.network: SimulatedNetwork | None = None
        # Called whenever the node's process exits or crashes.
        self.went_down: Callable[[SimulatedNode], None] = lambda _: None
        self.was_elected: Callable[[], None] = lambda: None
        self.took_configuration: Callable[[SimulatedNode, Configuration], None] = lambda *_: None
        self.process: Process | None = None
        self.machine: SimulatedMachine | None = None
        self.raft: RaftNode | None = None
        self._world = world
        self._log = HashChain()
        self._commit_index = 0
        self._voters: Collection[str] = ()
        self._led_term = 0
        # The nodes that this process is asked to remove.
        self._removals: list[str] = []

    @property
    def core(self) -> RaftCore | None:
        return self.raft._owner.core if self.raft is not None else None

    @property
    def status(self) -> RaftStatus:
        assert self.raft is not None, f"{self.node_id} is down"
        return self.raft.status

    @property
    def durable_logs(self) -> tuple[HashChain, ...]:
        """Returns the log on the node's current disk, and those that the node has lost.

        Entries that the node acknowledged before it lost the disk still count as durable.
        """
        return self.witness.chain, *self._lost

    @property
    def lacks_data(self) -> bool:
        """True if the node has no data yet, or has not durably recovered from a damage."""
        stored = self.witness.hard_state
        return (
            self.witness.is_damaged
            or not stored.current_term
            or stored.doubt >= (Doubt.UNCONFIRMED if self._was_damaged else Doubt.EMPTY)
        )

    @property
    def has_lost_data(self) -> bool:
        return self._was_damaged and self.lacks_data

    @property
    def is_joining(self) -> bool:
        return self.raft is not None and self.raft._joining is not None and not self.raft._joining.done()

    @property
    def is_awake(self) -> bool:
        return self.process is not None and not self.process.is_stopped

    @property
    def leads(self) -> bool:
        return self.is_awake and self.raft is not None and self.raft._owner.leads

    @property
    def address(self) -> str:
        return f"{self.node_id}:{self.settings.port}"

    def true_us(self, duration_us: int) -> int:
        """Converts a duration by this node's clock into virtual time."""
        assert self.process is not None
        return round(duration_us / self.process.clock_rate)

    def start(self) -> None:
        assert self.process is None
        world = self._world
        self.process = Process(
            clock_rate=world.rng.choice((0.7, 0.9, 1.0, 1.0, 1.1, 1.4)),
            disk_delay_us=lambda: world.rng.randint(1, self.sync_us_max),
            point=self.files.point,
            power_failed=self.cut_power,
            ended=self._ended,
            join=self._join,
        )
        self.process.slow_cpu = self._slow_cpu
        self.machine = SimulatedMachine(
            world.rng, lambda index, machine: world.invariants.applied(self.node_id, index, machine)
        )
        settings = self.settings
        # An initial voter that was not removed must keep its RAFT_PEERS, because no log entry may list the voters.
        keeps_peers = not self._joins or (self._was_damaged and self.node_id in world.node_ids)
        listed = world.node_ids if keeps_peers or settings.lists_initial_voters else ()
        config = RaftConfig(
            node_id=self.node_id,
            port=settings.port,
            peers={node_id: f"{node_id}:1" for node_id in listed} | {self.node_id: self.address},
            join=("anybody:1",) if self._joins else (),
            data_dir="",
            election_timeout_ms=settings.election_timeout_ms,
            heartbeat_interval_ms=settings.heartbeat_interval_ms,
            snapshot_entries=world.snapshot_entries,
            snapshot_log_bytes=world.snapshot_log_bytes,
            recovery=settings.recovery,
        )
        self.raft = RaftNode(
            config,
            self.machine,
            storage=WitnessedStorage(self._storage(self.files), self.witness),
            transport=None if self.has_real_transport else SimulatedTransport(self._send),
            random_ticks=world.rng.randint,
            limits=settings.limits,
        )
        self.spawn(self._start(self.raft))

    def kill(self) -> None:
        """Kills the process. Unsynced writes stay in the page cache, and a later power failure may lose them."""
        self._drop_process()
        self.files.kill()

    def cut_power(self) -> None:
        self._drop_process()
        self.files.cut_power(self._world.rng)

    def replace_disk(self, *, joins: bool = True) -> None:
        """Replaces the node with a new one that has the same id and an empty disk. `joins` gives it RAFT_JOIN."""
        if self.process is not None:
            self._drop_process()
        is_learner = any(self.node_id in it.learners for it in self._world.invariants.membership.possible)
        self.was_ready_for_promotion = is_learner and not self.witness.hard_state.doubt
        self._lost.append(self.witness.chain)
        self._world.invariants.disk_lost(self.node_id)
        self.files = SimulatedFiles()
        self.witness = Witness(self.node_id, self._world.invariants.prefix)
        self._joins = joins
        self._was_damaged = self._world.invariants.membership.may_be_member(self.node_id)

    def damage_disk(self, damage: Damage) -> None:
        """Damages the disk of this node, which must be down. It is started as before, and nobody is told."""
        assert self.process is None
        self.files.write_back()
        damage(self.files, self._world.rng)
        self._lost.append(copy.deepcopy(self.witness.chain))
        self._world.invariants.disk_lost(self.node_id)
        self.witness.is_damaged = self._was_damaged = True

    def shut_down(self) -> None:
        """Shuts down gracefully, as on SIGTERM."""
        assert self.raft is not None
        self.spawn(self._stop(self.raft))

    def stop(self) -> None:
        assert self.process is not None
        self.process.is_stopped = True

    def resume(self) -> None:
        """Resumes a paused node. The node handles new client requests before its queued messages."""
        assert self.process is not None
        self.process.is_stopped = False
        self.read()
        if self.leads:
            self.propose()
        self._world.loop.resume(self.process)

    def set_cpu(self, slow_cpu: SlowCpu | None) -> None:
        """With None, work takes no time. The CPU belongs to the machine, so a restart keeps it."""
        self._slow_cpu = slow_cpu
        if self.process is not None:
            self.process.slow_cpu = slow_cpu

    def deliver(self, message: RaftMessage) -> None:
        process, raft = self.process, self.raft
        if process is None or raft is None:
            return
        sender = self._world.nodes.get(message.sender)
        arguments = ([message], sender.address if sender else "")
        if process.is_stopped:
            process.backlog.append(Handle(raft.receive, arguments, process.context, 0.0))
        elif process.is_slow:
            self._world.loop.call_soon(raft.receive, *arguments, context=process.context)
        else:
            process.context.run(raft.receive, *arguments)

    # Client requests

    def propose(self) -> None:
        assert self.raft is not None
        number, command = self._world.commands.next()
        term = self.raft.status.term if self._world.rng.random() < 0.2 else None
        self.spawn(self._propose(self.raft, number, command, term))

    def propose_of_size(self, size_bytes: int) -> None:
        assert self.raft is not None
        number, command = self._world.commands.of_size(size_bytes)
        self.spawn(self._propose(self.raft, number, command, None))

    def propose_in_another_term(self) -> None:
        assert self.raft is not None
        number, command = self._world.commands.next()
        self.spawn(self._propose(self.raft, number, command, self.raft.status.term - 1))

    def read(self) -> None:
        assert self.raft is not None
        self.spawn(self._read(self.raft))

    def transfer_leadership(self, to: str | None) -> None:
        assert self.raft is not None
        self.spawn(self._transfer(self.raft, to))

    def administer(self, command: commands.Command, node_id: str) -> list[str]:
        """Starts an operator's call, which its caller may abandon. The returned list gets the outcome, if any."""
        assert self.raft is not None
        world, outcome = self._world, list[str]()
        call = commands.Call(self.raft, world.invariants, node_id, timeout_s=world.rng.choice((0.05, 2.0, 5.0)))
        if command is commands.remove:
            self._removals.append(node_id)
            world.invariants.membership.removals[node_id] += 1
        task = self.spawn(self._administer(command, call, outcome))
        if world.rng.random() < 0.1:
            assert self.process is not None
            # The cancellation waits its turn in the process, so that a slow one first begins the call.
            cancel = partial(world.loop.call_soon, task.cancel, context=self.process.context)
            world.loop.schedule(world.rng.randint(1, _ABANDONED_WITHIN_US), cancel)
        return outcome

    async def _propose(self, raft: RaftNode, number: int, command: bytes, term: int | None) -> None:
        invariants = self._world.invariants
        committed_before = invariants.committed_index
        try:
            result = await raft.propose(command, term=term, timeout_s=self._world.rng.choice((0.2, 1.0, 5.0)))
        except (NotLeaderError, ProposalRefusedError):
            invariants.check_never_applied(number, "refused")
        except ProposalDroppedError:
            invariants.check_never_applied(number, "dropped")
        except OutcomeUnknownError:
            invariants.outcomes["unknown"] += 1
        else:
            invariants.check_result(number, result, committed_before)

    async def _read(self, raft: RaftNode) -> None:
        invariants = self._world.invariants
        committed_before, leads = invariants.committed_index, self.leads
        try:
            await raft.read_barrier(timeout_s=self._world.rng.choice((0.2, 1.0, 5.0)), allow_follower=True)
        except (NotLeaderError, OutcomeUnknownError):
            invariants.outcomes["read refused"] += 1
        else:
            assert self.machine is not None
            invariants.read_done(self.node_id, raft.status.last_applied, committed_before, leads=leads)

    async def _transfer(self, raft: RaftNode, to: str | None) -> None:
        term = raft.status.term
        try:
            await raft.transfer_leadership(to, timeout_s=5.0)
        except (NotLeaderError, OutcomeUnknownError, TransferFailedError):
            return
        status = raft.status
        leads = status.role is RaftRole.LEADER and status.term == term
        require(not leads, "a completed transfer ends leadership", f"{self.node_id} still leads in term {term}")
        self._world.happened["transfers"] += 1

    async def _administer(self, command: commands.Command, call: commands.Call, outcome: list[str]) -> None:
        result = "abandoned"
        try:
            await command(call)
            result = "done"
        except ServiceError as error:
            result = "unknown" if error.outcome_unknown else type(error).__name__
        finally:
            # The coroutine of a killed process ends only when it is garbage-collected.
            if call.raft is self.raft:
                outcome.append(result)
                self._world.happened[f"{command.__name__}: {result}"] += 1
                if command is commands.remove:
                    self._end_removal(call.node_id)

    def _end_removal(self, node_id: str) -> None:
        self._removals.remove(node_id)
        self._world.invariants.membership.removals[node_id] -= 1

    async def _join(self) -> None:
        """Simulates `join_cluster`. An operator reads each refusal in the log, and removes the former member."""
        outcomes: list[list[str]] = []
        while ["done"] not in outcomes:
            is_refused = ["FailedPrecondition"] in outcomes
            outcomes = [outcome for outcome in outcomes if not outcome]
            for leader in [node for node in self._world.nodes.values() if node.leads]:
                if is_refused and self._world.invariants.membership.survives(self._world.faulty):
                    leader.administer(commands.remove, self.node_id)
                else:
                    outcomes.append(leader.administer(commands.join, self.node_id))
            await asyncio.sleep(0.2)

    # The lifecycle of the process

    async def _start(self, raft: RaftNode) -> None:
        world = self._world
        if (
            self.settings.recovery == "off"
            and world.rng.random() < 0.1
            and is_flip_refused(self.files, world.rng, self._storage)
        ):
            world.happened["damages refused"] += 1
        try:
            await raft.start()
        except (OSError, StorageFullError):
            # The storage failed, so the process exits. The fault injector restarts the process later.
            self.cut_power()
            return
        core = raft._owner.core
        assert core is not None
        base, entries = core._state.log.base.index, core._state.log
        self._log.begin_at(base, self._world.invariants.prefix(base))
        self._log.put(entries.entries_between(base + 1, entries.last_index))
        self._commit_index = core.commit_index
        self._voters = core.configuration.voters
        take_ready = core.ready

        def ready() -> Ready | None:
            taken = take_ready()
            self._observe(core, taken)
            return taken

        setattr(core, "ready", ready)  # noqa: B010 wraps a method
        self._world.happened["starts"] += 1

    async def _stop(self, raft: RaftNode) -> None:
        await raft.stop()
        self.kill()

    def _ended(self, status: int, error: BaseException) -> None:
        del status
        if isinstance(error, OSError) and error.errno == errno.EIO:
            self._world.happened["failed syncs"] += 1
            self.cut_power()
        else:
            self._world.loop.failure = error

    def _drop_process(self) -> None:
        assert self.process is not None
        self.process.is_alive = False
        for close in self.process.on_exit:
            close()
        for node_id in list(self._removals):
            self._end_removal(node_id)
        if self._led_term > self.witness.hard_state.current_term:
            self._world.invariants.term_forgotten(self._led_term)
        self._led_term = 0
        self.process = self.raft = self.machine = None
        self.went_down(self)

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        assert self.process is not None
        task = self.process.context.run(self._world.loop.create_task, work)
        # The simulator must learn of a failure, even if the process dies first.
        task.add_done_callback(self._note_failure, context=contextvars.Context())
        return task

    def _note_failure(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and isinstance(error := task.exception(), Exception):
            self._world.loop.failure = error

    def _send(self, message: RaftMessage) -> None:
        assert self.network is not None
        self._world.invariants.message_sent(message, self.witness.hard_state)
        self.network.send(message)

    def _observe(self, core: RaftCore, ready: Ready | None) -> None:
        invariants, log = self._world.invariants, core._state.log
        if ready is not None:
            if ready.snapshot is not None:
                index = ready.snapshot.last_included_index
                self._log.begin_at(index, invariants.prefix(index))
                self._world.happened["snapshots installed"] += 1
            if ready.entries:
                self._log.put(ready.entries)
                invariants.entries_taken(self._log, ready.entries)
        if log.commit_index != self._commit_index:
            invariants.committed(self._log, self._commit_index, self._voters, core)
            self._commit_index = log.commit_index
        if log.configuration.voters is not self._voters:
            self._voters = log.configuration.voters
            self.took_configuration(self, log.configuration)
        if core.role is RaftRole.LEADER and self._led_term != core.current_term:
            self._led_term = core.current_term
            is_member = self.node_id in self._world.node_ids or log.configuration is not log.bootstrap
            require(is_member, "only a member leads", f"{self.node_id} leads, but no log entry has added it")
            invariants.elected(self.node_id, core.current_term, self._log, core.configuration.voters)
            self.was_elected()

    def _storage(self, files: SimulatedFiles) -> FileStorage:
        return FileStorage(
            _DIRECTORY,
            cluster_id="simulated",
            node_id=self.node_id,
            file_bytes_max=_FILE_BYTES_MAX,
            space_bytes=_SPACE_BYTES,
            files=files,
            recovers=self.settings.recovery == "on",
        )
