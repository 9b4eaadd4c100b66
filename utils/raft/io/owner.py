"""Drives a node's Raft core on the event loop.

The owner works in rounds. Each round feeds the core all pending input: ticks, messages and proposals.
The round then handles one Ready, as core/ready.py specifies. A round never waits for the disk or a peer, so no other
task runs during it. Between rounds, other code may call the core and then `wake`.

A completed write starts a round only if it commits entries, or if the disk was hung or full. Otherwise the entries
still need a follower's response, which starts its own round, however late it is.
"""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from contextvars import copy_context
from functools import partial

from utils.observe.logging import get_logger
from utils.raft.config import RaftConfig
from utils.raft.core.configuration import Change, Move, Promote
from utils.raft.core.core import RaftCore
from utils.raft.core.founding import FOUNDING_ID_MAX
from utils.raft.core.messages import Doubt, LogEntry, RaftMessage
from utils.raft.core.ready import (
    ConfigurationChanged,
    CoreEvent,
    DoubtChanged,
    HardState,
    LogTruncated,
    PeerLostLog,
    RaftRole,
    Ready,
    RoleChanged,
    SnapshotInstalled,
    TransferTimedOut,
)
from utils.raft.core.replication import CoreLimits
from utils.raft.errors import MembershipBusyError, NotLeaderError
from utils.raft.io.addresses import AddressBook
from utils.raft.io.applier import Applier
from utils.raft.io.failure import FORMAT_TOO_NEW, INVARIANT_BROKEN, end_process
from utils.raft.io.majority import MajorityDelay
from utils.raft.io.proposals import Proposals, trial_of
from utils.raft.io.recorder import RaftRecorder
from utils.raft.io.role_log import RoleLog
from utils.raft.io.snapshots import SnapshotSchedule
from utils.raft.io.status import RaftStatus, StatusWatch, disk_problem_of
from utils.raft.io.storage import Storage, StoredState
from utils.raft.io.ticker import Ticker
from utils.raft.io.transport import Transport
from utils.raft.io.writer import LogWriter
from utils.raft.state_machine import StateMachine
from utils.storage.disk_watcher import DiskWatcher
from utils.storage.formats import FormatTooNewError

log = get_logger()

# Election timeouts are whole numbers of ticks, so short ticks make simultaneous candidacies less likely.
_TICK_MS = 25
_HEARTBEAT_TICKS_MIN = 3
# Incoming messages beyond this limit are dropped. Flow control keeps healthy peers far below the limit.
_INBOX_MAX = 4_096
# A shorter wait for the disk than this fits between a heartbeat and the election timeout.
_DELAY_TICKS = 2
_HUNG_ELECTION_TIMEOUTS = 10


class Owner:
    """Drives the Raft core, and must be used from one event loop only. `core` is None until `start` is called."""

    def __init__(
        self,
        config: RaftConfig,
        machine: StateMachine,
        *,
        storage: Storage,
        transport: Transport,
        addresses: AddressBook,
        random_ticks: Callable[[int, int], int],
        limits: CoreLimits,
    ) -> None:
        self._config = config
        self._transport = transport
        self._addresses = addresses
        self._random_ticks = random_ticks
        self._limits = limits
        self._heartbeat_ticks = max(_HEARTBEAT_TICKS_MIN, config.heartbeat_interval_ms // _TICK_MS)
        tick_s = config.heartbeat_interval_ms / self._heartbeat_ticks / 1_000
        self._election_ticks = round(config.election_timeout_ms / 1_000 / tick_s)
        # Sleep for less than an election timeout. If the process is paused while it sleeps, the whole planned sleep
        # still counts as elapsed ticks, so a longer sleep could trigger a needless election. But sleep for longer than
        # a heartbeat interval, so that only heartbeats wake a follower.
        self._sleep_ticks_max = max(self._election_ticks // 2, self._heartbeat_ticks + 1)
        self._ticker = Ticker(tick_s, self.wake)
        self._majority = MajorityDelay()
        self._recorder = RaftRecorder(config.node_id, tick_s)
        self._roles = RoleLog()
        self._is_new = False
        self._writer = LogWriter(storage, self._on_written, self._on_full)
        schedule = SnapshotSchedule(entries=config.snapshot_entries, log_bytes=config.snapshot_log_bytes)
        self.proposals = Proposals(trial_of(machine, config.cluster_id))
        self.applier = Applier(machine, self.proposals, storage, schedule, self.tell)
        self.watch = StatusWatch()
        # Each round that handles a message sets this event.
        self.has_heard = asyncio.Event()
        self.core: RaftCore | None = None
        # The pending reads, by read id. Each waits for the core to confirm it.
        self.reads: dict[int, asyncio.Future[None]] = {}
        self._inbox: list[RaftMessage] = []
        self._calls: list[Callable[[RaftCore], None]] = []
        self._ticks = 0
        self._next_round: asyncio.Handle | None = None
        # This callback schedules a round. The callback is None while the node is not running.
        self._begin_round: Callable[[], asyncio.Handle] | None = None
        self._is_stopped = False
        # A write is timed in ticks, so that a pause of the process is not blamed on the disk.
        self._write_ticks = 0
        hung_ticks = _HUNG_ELECTION_TIMEOUTS * self._election_ticks
        self.disk = DiskWatcher(lambda: self._write_ticks * tick_s, hung_after_s=hung_ticks * tick_s)
        self._keepalive_tick = 0
        # True once this node has copied data that it had lost. A learner is new, but a removed node counts.
        self.has_replaced_data = False

    def start(self, stored: StoredState, *, is_initial_voter: bool = False) -> None:
        """Restores the state machine and the core from `stored`, and starts the rounds. Raises FormatTooNewError."""
        try:
            self.applier.restore(stored.snapshot)
        except FormatTooNewError as error:
            raise error.at(f"the snapshot in {self._config.data_dir}") from None
        self.core = self._restored_core(stored, is_initial_voter=is_initial_voter)
        # Every node of a new shop is empty. One that has lost its data warns as soon as it finds its cluster.
        self._is_new = self.core.doubt is Doubt.EMPTY
        self._roles = RoleLog(is_new=self._is_new)
        write = log.debug if self._is_new else log.info
        write("this node has read its log", term=self.core.current_term, last_log_index=self.core.last_index)
        if self.core.doubt:
            write("this node counts in no majority until its peers confirm its data", doubt=self.core.doubt.name)
        self._addresses.configured = self.core.configuration.members
        self._recorder.started(self.core)
        self._writer.start()
        # A round serves many requests, so it must not inherit the context variables of the task that calls `wake`.
        loop = asyncio.get_running_loop()
        self._begin_round = partial(loop.call_soon, self._round, self.core, context=copy_context())
        self._ticker.start()
        self._publish()
        self.wake()

    async def stop(self) -> None:
        """Waits for the write in progress, and then fails all pending proposals and reads."""
        self._is_stopped = True
        self._ticker.stop()
        self._begin_round = None
        if self._next_round is not None:
            self._next_round.cancel()
        await self._writer.stop()
        await self.applier.stop()
        self._fail_pending()

    def wake(self) -> None:
        """Schedules a round, unless one is already scheduled."""
        if self._next_round is None and self._begin_round is not None:
            self._next_round = self._begin_round()

    def tell(self, call: Callable[[RaftCore], None]) -> None:
        """Schedules `call(core)` for the next round. Calls run in the order in which they were scheduled."""
        self._calls.append(call)
        self.wake()

    def suspect(self, peer: str) -> None:
        """Tells the core, in the next round, that `peer` has refused a probe."""
        self.tell(partial(self._suspect, peer))

    def receive(self, messages: list[RaftMessage]) -> None:
        """Queues messages for the next round, or drops them if the inbox is full."""
        if len(self._inbox) + len(messages) <= _INBOX_MAX:
            self._inbox += messages
            self.wake()

    @property
    def leads(self) -> bool:
        """True if this node is the leader. Always False while the node is not running or cannot write."""
        return self.core is not None and not self._is_inactive and self.core.role is RaftRole.LEADER

    @property
    def must_join_first(self) -> bool:
        """True for an empty node with RAFT_JOIN that may not recover as the member that it was."""
        is_empty = self.core is not None and not self.core.current_term
        return is_empty and bool(self._config.join) and not self._config.recovers

    def leading_core(self) -> RaftCore:
        """Raises NotLeaderError if this node does not lead."""
        if self.core is None or not self.leads:
            raise self._not_leader()
        return self.core

    def read(self, *, allow_follower: bool) -> asyncio.Future[None]:
        """Starts a read, and returns a future that resolves when it may be served. Raises NotLeaderError."""
        core = self.core
        if core is None or self._is_inactive or not (self.leads or allow_follower):
            raise self._not_leader()
        try:
            read_id = core.request_read() if self.leads else core.request_follower_read()
        except NotLeaderError:
            # The core does not know the leader's address.
            raise self._not_leader() from None
        future = self.reads[read_id] = asyncio.get_running_loop().create_future()
        self.wake()
        return future

    @property
    def status(self) -> RaftStatus:
        core = self.core
        if core is None:
            return RaftStatus(self._config.node_id, RaftRole.FOLLOWER, 0, None, None, 0, 0, 0, ready=False)
        leader_id = None if self._is_inactive else core.leader_id
        return RaftStatus(
            node_id=self._config.node_id,
            role=RaftRole.FOLLOWER if self._is_inactive else core.role,
            term=core.current_term,
            leader_id=leader_id,
            leader_address=self._address_of(leader_id),
            commit_index=core.commit_index,
            last_applied=self.applier.last_applied.index,
            last_log_index=core.last_index,
            ready=core.is_ready and not self._is_inactive,
            configuration_index=core.configuration_index,
            voted_for=core.voted_for,
            # A node that is yet to join is not recovering, and `cluster recover` could not reach it.
            doubt=Doubt.NONE if self.must_join_first else core.doubt,
            last_log_term=core.last_term,
            founding_id=core.founding_id,
            disk_problem=disk_problem_of(self.disk),
        )

    def _restored_core(self, stored: StoredState, *, is_initial_voter: bool) -> RaftCore:
        config = self._config
        hard_state = stored.hard_state
        if config.join and (hard_state.doubt is Doubt.EMPTY or not hard_state.current_term):
            # RAFT_JOIN says that the cluster exists, so this node must not help to found one. It may also have been a
            # member before (joining.py).
            hard_state = HardState(hard_state.current_term, hard_state.voted_for, Doubt.DAMAGED)
        # A node that recovers may be an initial voter that has lost its disk, and then no log entry lists the voters.
        # If it is a new node instead, it stays in doubt until it has such an entry.
        knows_voters = is_initial_voter or not config.join or (config.recovers and len(config.peers) > 1)
        return RaftCore(
            node_id=config.node_id,
            voters=config.peers if knows_voters else {},
            hard_state=hard_state,
            snapshot=stored.snapshot,
            base=stored.base,
            entries=stored.entries,
            random_ticks=self._random_ticks,
            election_ticks=self._election_ticks,
            heartbeat_ticks=self._heartbeat_ticks,
            limits=self._limits,
            may_be_new=bool(config.join) and not is_initial_voter,
            new_founding_id=self._random_ticks(1, FOUNDING_ID_MAX),
            recovers=config.recovers,
        )

    def _round(self, core: RaftCore) -> None:
        self._next_round = None
        if self.disk.is_unusable:
            self._recorder.inactive(core)
            return
        try:
            self._tick(core)
            if self.disk.is_hung:
                log.warning("the disk hangs, and this node is unavailable until its write completes")
                self._fail_pending()
                return
            received = self._take_input(core)
            if received and self._is_delayed:
                self._send_keepalive(core)
            ready = core.ready()
            self._recorder.round(core, received, ready, self._ticks)
            if ready is not None:
                self._handle(ready)
            self._publish()
            self._ticker.wait(min(core.quiet_ticks, self._sleep_ticks_max))
            if core.has_more_committed or (self.proposals.waiting and core.is_ready):
                self.wake()
        except FormatTooNewError as error:
            where = f"entry {self.applier.last_applied.index + 1} or a snapshot in {self._config.data_dir}"
            end_process(FORMAT_TOO_NEW, "this Raft node cannot continue", error.at(where))
        except Exception as error:  # noqa: BLE001 a broken invariant of the core, or a state machine that raised
            applied = self.applier.last_applied.index
            end_process(INVARIANT_BROKEN, f"this Raft node cannot continue after applying entry {applied}", error)

    def _tick(self, core: RaftCore) -> None:
        ticks = self._ticker.passed()
        if ticks:
            core.extend_timeout(round(self._majority.growth_s / self._ticker.interval_s))
        for _ in range(ticks):
            if not self._writer.is_idle:
                self._write_ticks += 1
            # A vote or a request for votes may be waiting for the disk, so no response to it is overdue yet.
            if core.role is RaftRole.LEADER or not self._is_delayed:
                core.tick()
            self._ticks += 1
            if self._ticks % self._election_ticks == 0:
                self._update_membership(core)

    def _send_keepalive(self, core: RaftCore) -> None:
        """Sends at most one for each tick."""
        message = core.keepalive()
        if message is not None and self._keepalive_tick != self._ticks:
            self._keepalive_tick = self._ticks
            self._transport.send([message])

    def _take_input(self, core: RaftCore) -> list[RaftMessage]:
        """Returns the messages that the core has handled."""
        calls, self._calls = self._calls, []
        for call in calls:
            call(core)
        inbox, self._inbox = self._inbox, []
        self._majority.received(inbox, core.configuration.voters)
        for message in inbox:
            core.step(message)
        if inbox:
            self.has_heard.set()
        if self.proposals.waiting:
            self.proposals.propose(core, self._address_of(core.leader_id))
        return inbox

    def _suspect(self, peer: str, core: RaftCore) -> None:
        _, before = core.election_timer
        core.suspect(peer)
        _, left = core.election_timer
        if left != before:
            log.info("the leader refused a probe", leader_id=peer, ticks_before=before, ticks_left=left)
            self._recorder.probed(peer, before, left)

    def _update_membership(self, core: RaftCore) -> None:
        """On a leader, makes at most one change: promotes a caught-up learner or records a member's new address."""
        if core.replication is None or not core.is_ready:
            return
        changes: list[Change] = [
            Promote(learner) for learner in core.configuration.learners if core.replication.has_caught_up(learner)
        ]
        changes += [Move(node_id, address) for node_id, address in self._addresses.moved().items()]
        if changes:
            # If another membership change is in flight, skip this change. A later call retries it.
            with contextlib.suppress(MembershipBusyError):
                core.change_membership(changes[0])

    def _handle(self, ready: Ready) -> None:
        for event in ready.events:
            self._on_event(event)
        self._send(ready.early_messages)
        self._writer.put(ready)
        if ready.snapshot is not None:
            self.applier.restore(ready.snapshot)
        self.applier.apply(ready.committed)
        for read_id in ready.confirmed_reads:
            if (read := self.reads.pop(read_id, None)) is not None and not read.done():
                read.set_result(None)
        for read_id in ready.expired_reads:
            if (read := self.reads.pop(read_id, None)) is not None and not read.done():
                read.set_exception(self._not_leader())
        if ready.needs_snapshot:
            self.applier.provide_snapshot()

    def _send(self, messages: Sequence[RaftMessage]) -> None:
        self._majority.sent(messages)
        self._transport.send(messages)

    def _on_event(self, event: CoreEvent) -> None:
        match event:
            case RoleChanged(role, term):
                self._roles.add(event)
                # A leader that steps down always becomes a follower, so this check detects every loss of leadership.
                if role is RaftRole.FOLLOWER:
                    self._stop_leading(term)
            case ConfigurationChanged(configuration, index):
                voters, learners = list(configuration.voters), list(configuration.learners)
                log.info("the configuration changed", voters=voters, learners=learners, index=index)
                self._addresses.configured = configuration.members
                self._transport.keep(configuration.members)
            case LogTruncated(first_index, last_index, term):
                log.info("the leader replaced entries of this node", first=first_index, last=last_index, term=term)
            case SnapshotInstalled(index, term):
                log.info("this node has installed a snapshot from the leader", index=index, term=term)
            case TransferTimedOut(target):
                log.warning("the leadership transfer timed out", target=target)
            case PeerLostLog(peer):
                log.error("a follower has lost entries that it had acknowledged, so the leader resends them", peer=peer)
            case DoubtChanged(before, after):
                self._on_doubt_changed(before, after)

    def _on_doubt_changed(self, before: Doubt, after: Doubt) -> None:
        assert self.core is not None
        if after is Doubt.DAMAGED:
            log.warning("this node has no data, but its cluster exists, so it copies the leader's")
        elif after is Doubt.NONE:
            write = log.debug if self._is_new and before is not Doubt.DAMAGED else log.info
            write("this node's data is confirmed, and it counts in majorities")
            is_learner = self._config.node_id in self.core.configuration.learners
            self.has_replaced_data = before is Doubt.DAMAGED and not is_learner

    def _stop_leading(self, term: int) -> None:
        """Fails pending reads immediately.

        Proposals that are already in the log get more time, because the next leader may still commit them. They fail if
        they are still unresolved after the maximum election timeout.
        """
        self._fail_reads()
        if self.proposals.is_any_in_log:
            longest_election_s = 2 * self._config.election_timeout_ms / 1_000
            asyncio.get_running_loop().call_later(longest_election_s, self.proposals.give_up_before, term + 1)

    def _fail_reads(self) -> None:
        reads, self.reads = self.reads, {}
        for read in reads.values():
            if not read.done():
                read.set_exception(self._not_leader())

    def _fail_pending(self) -> None:
        self.proposals.close(self._not_leader())
        self._fail_reads()
        self._publish()
        if self.core is not None:
            self._recorder.inactive(self.core)

    def _not_leader(self) -> NotLeaderError:
        status = self.status
        return NotLeaderError(status.leader_id, status.leader_address)

    def _publish(self) -> None:
        core = self.core
        # `transfer_leadership` and `change_membership` wait for these two values to change, so publish them along with
        # the status.
        more = () if core is None else (core.is_handing_over, core.configuration_index <= core.commit_index)
        self.watch.publish(self.status, *more)

    @property
    def _is_inactive(self) -> bool:
        return self._is_stopped or self.disk.is_unusable

    @property
    def _is_delayed(self) -> bool:
        """True while the write in progress holds back the node's messages noticeably."""
        return self._write_ticks > _DELAY_TICKS

    def _address_of(self, node_id: str | None) -> str | None:
        return self._addresses.of(node_id) if node_id is not None else None

    def _on_written(self, group: Sequence[Ready]) -> None:
        if self.disk.is_hung:
            log.info("the disk responds again")
            self.wake()
        if any(ready.needs_disk for ready in group):
            self.disk.write_completed()
            self._write_ticks = 0
        messages = [message for ready in group for message in ready.messages]
        self._recorder.sent(messages)
        self._send(messages)
        # It is enough to report the last entry, because if it is durable, so are all earlier ones.
        if last := next((ready.entries[-1] for ready in reversed(group) if ready.entries), None):
            self._report_persisted(last)

    def _report_persisted(self, last: LogEntry) -> None:
        core = self.core
        assert core is not None
        before = (core.commit_index, core.role)
        core.persisted(last.index, last.term)
        if (core.commit_index, core.role) != before:
            self.wake()
        else:
            # The lab shows that the leader's copy is durable.
            self._recorder.round(core, (), None, self._ticks)

    def _on_full(self, is_full: bool) -> None:
        """While its disk is full, a node acts as if it were stopped, so that another node becomes the leader."""
        self.disk.is_full = is_full
        self._recorder.disk(is_full=is_full)
        if is_full:
            self._fail_pending()
        else:
            self._publish()
            self.wake()
