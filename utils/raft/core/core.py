"""The consensus core: a deterministic state machine that turns messages, ticks and proposals into a Ready.

The core does no I/O and has no clock, threads or random source of its own. In comments, "paper" means Ongaro and
Ousterhout 2014 (extended version), and "dissertation" means Ongaro 2014.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence

from utils.raft.core.configuration import Change, Configuration
from utils.raft.core.election import Campaign
from utils.raft.core.follower import Follower
from utils.raft.core.follower_reads import FollowerReads
from utils.raft.core.founding import first_entry_data
from utils.raft.core.leader import LeaderState
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    Body,
    Doubt,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    LogBase,
    LogEntry,
    LogEntryKind,
    PreVoteRequest,
    PreVoteResponse,
    RaftMessage,
    RaftSnapshot,
    ReadIndexRequest,
    ReadIndexResponse,
    RequestVoteRequest,
    RequestVoteResponse,
    Response,
    TimeoutNowRequest,
)
from utils.raft.core.ready import ConfigurationChanged, HardState, PeerLostLog, RaftRole, Ready, TransferTimedOut
from utils.raft.core.replication import CoreLimits, Replication
from utils.raft.core.state import ElectionTimer, NodeState
from utils.raft.errors import NotLeaderError

_NOTHING = Ready()
_RECOVERY_ID_MAX = 2**63 - 1


class RaftCore:
    """One node's Raft state. A single task, the owner, drives it and handles each Ready as ready.py describes."""

    def __init__(
        self,
        *,
        node_id: str,
        voters: Mapping[str, str],
        hard_state: HardState,
        snapshot: RaftSnapshot,
        base: LogBase,
        entries: Iterable[LogEntry],
        random_ticks: Callable[[int, int], int],
        election_ticks: int,
        heartbeat_ticks: int,
        limits: CoreLimits,
        may_be_new: bool,
        new_founding_id: int,
        recovers: bool = True,
    ) -> None:
        """Starts as a follower, from the state that was read from disk.

        `voters` maps the initial voters to their addresses, and is empty for a joining node. It is used only until the
        log or snapshot provides a configuration. `entries` start right after `base`. `snapshot` must reach at least as
        far as `base`, and the state machine must already have been restored from it. `random_ticks(low, high)` returns
        a random integer in that inclusive range. It draws election timeouts, from `election_ticks` to twice that, and
        the ids of ReadIndex requests and recoveries, which must not repeat after a restart. With `may_be_new`, the
        cluster may not have added this node yet, although `voters` lists it.

        `new_founding_id` is a random number from 1 to FOUNDING_ID_MAX, which identifies the cluster if this node founds
        it (founding.py). The owner must put `founding_id` into its snapshots. With 0, foundings are not told apart.

        A node that `recovers` starts in doubt if it has stored nothing, because it may have lost its disk. An owner
        that finds its files damaged says so in `hard_state.doubt` (recovery.py).
        """
        log = RaftLog(snapshot, base, entries, Configuration(dict(voters)))
        if recovers and hard_state == HardState() and not log.last_index:
            hard_state = HardState(doubt=Doubt.EMPTY)
        recovery_id = random_ticks(1, _RECOVERY_ID_MAX) if hard_state.doubt else 0
        timer = ElectionTimer(election_ticks, random_ticks)
        self._state = NodeState(node_id, hard_state, log, timer, recovery_id, new_founding_id=new_founding_id)
        self._campaign = Campaign(self._state, may_be_new=may_be_new)
        self._follower = Follower(self._state)
        self._follower_reads = FollowerReads(election_ticks, random_ticks)
        self._election_ticks = election_ticks
        self._heartbeat_ticks = heartbeat_ticks
        self._limits = limits
        self._written_hard_state = hard_state
        self._reported_configuration = self.configuration
        self._last_read_id = 0

    @property
    def role(self) -> RaftRole:
        return self._state.role

    @property
    def current_term(self) -> int:
        return self._state.current_term

    @property
    def voted_for(self) -> str | None:
        return self._state.hard_state.voted_for

    @property
    def doubt(self) -> Doubt:
        return self._state.doubt

    @property
    def founding_id(self) -> int | None:
        """See `NodeState.founding_id`."""
        return self._state.founding_id

    @property
    def leader_id(self) -> str | None:
        """The leader of the current term, if this node has heard from it."""
        return self._state.leader_id

    @property
    def commit_index(self) -> int:
        return self._state.log.commit_index

    @property
    def last_index(self) -> int:
        return self._state.log.last_index

    @property
    def last_term(self) -> int:
        return self._state.log.last_term

    def latest_terms(self, count: int) -> list[int]:
        """Returns the terms of the last `count` entries that are still in the log, oldest first."""
        log = self._state.log
        terms = (log.term_at(index) for index in range(max(1, log.last_index + 1 - count), log.last_index + 1))
        return [term for term in terms if term]

    @property
    def base_index(self) -> int:
        """The last index that compaction has removed."""
        return self._state.log.base.index

    def entries_between(self, first_index: int, last_index: int) -> list[LogEntry]:
        return self._state.log.entries_between(first_index, last_index)

    def term_starts(self, count: int) -> tuple[tuple[int, int], ...]:
        return self._state.log.term_starts(count)

    @property
    def election_timer(self) -> tuple[int, int]:
        """The election timeout and what is left of it, in ticks."""
        return self._state.timer.timeout, self._state.timer.ticks_left

    @property
    def configuration(self) -> Configuration:
        """The latest configuration in this node's log, committed or not."""
        return self._state.log.configuration

    @property
    def configuration_index(self) -> int:
        """The log index of the latest configuration, or 0 for the initial configuration."""
        return self._state.log.configuration_index

    @property
    def replication(self) -> Replication | None:
        """The leader's replication state, or None on other nodes. Callers must not modify it."""
        return self._state.leader_state.replication if self._state.leader_state is not None else None

    @property
    def is_ready(self) -> bool:
        """True if this node is the leader, has applied an entry of its term, and is not about to step down."""
        leader_state = self._state.leader_state
        if leader_state is None or leader_state.is_leaving:
            return False
        log = self._state.log
        return log.term_at(log.applied_index) == self.current_term

    @property
    def is_handing_over(self) -> bool:
        """True while this node is the leader and a leadership transfer is in progress."""
        return self._state.leader_state is not None and self._state.leader_state.is_handing_over

    @property
    def has_more_committed(self) -> bool:
        """True if the next Ready has entries to apply, even without new input."""
        return self._state.log.has_more_committed

    @property
    def quiet_ticks(self) -> int:
        """The number of ticks until the next heartbeat or election timeout. Until then, a tick causes no work."""
        leader_state = self._state.leader_state
        return self._state.timer.ticks_left if leader_state is None else leader_state.ticks_to_heartbeat

    def is_known_non_member(self, sender: str) -> bool:
        """Returns True if `sender` is not a member and this node has recently heard from a different leader.

        If this node has no leader, the result is always False, because its configuration may be stale (dissertation,
        section 4.1).
        """
        state = self._state
        return state.hears_leader and sender != state.leader_id and sender not in self.configuration.members

    def is_from_another_founding(self, message: RaftMessage) -> bool:
        own = self.founding_id
        return own is not None and message.founding_id not in (None, own)

    # Input

    def extend_timeout(self, ticks: int) -> None:
        """Makes the election timeout this much longer than usual from now on. Heartbeats keep their interval."""
        self._state.timer.extra_ticks = ticks

    def tick(self) -> None:
        timer = self._state.timer
        timer.tick()
        self._follower_reads.tick()
        if self._state.leader_state is not None:
            self._tick_as_leader(self._state.leader_state)
        elif timer.is_over and self._campaign.start():
            self._become_leader()

    def step(self, message: RaftMessage) -> None:
        """Handles a message, even if it is delayed, duplicated, misaddressed or sent by a non-member.

        None of those cases can do any harm.
        """
        state, sender, body = self._state, message.sender, message.body
        if message.recipient != state.node_id or sender == state.node_id or self.is_from_another_founding(message):
            return
        if isinstance(body, Response) and not self._accepts_responses_from(sender):
            return
        match body:
            # Pre-vote requests and grants carry a future term, so they must not update this node's term.
            case PreVoteRequest():
                self._campaign.handle_pre_vote(sender, body)
                return
            case PreVoteResponse(granted=True):
                if self._campaign.count_pre_vote(sender, body):
                    self._become_leader()
                return
            case _ if not isinstance(body, Response) and self.is_known_non_member(sender):
                return
            # A node with a current leader ignores RequestVote and its term (dissertation, section 4.2.3), unless the
            # election is part of a leadership transfer.
            case RequestVoteRequest() if state.hears_leader and not body.leadership_transfer:
                return
        if body.term > state.current_term:
            state.become_follower(body.term, None, "saw a higher term")
        self._step_in_its_term(sender, body)

    def suspect(self, peer: str) -> None:
        """Gives this node a hint that `peer` is down.

        If `peer` is the leader, this node starts granting pre-votes and shortens its election timeout. A wrong hint is
        harmless: other nodes refuse the pre-vote, and the leader's next heartbeat resets the timer.
        """
        if self.role is RaftRole.FOLLOWER and peer == self.leader_id:
            self._state.timer.expire_soon()

    def accept_data_loss(self) -> None:
        """Lets this node win a unanimous election although a majority has lost its data, until it has a leader."""
        self._state.accepts_data_loss = self.role is not RaftRole.LEADER

    def propose(self, commands: Sequence[bytes]) -> range:
        """Appends commands to the log in `current_term`, and returns their indexes.

        A command is committed once an entry with the same index and term appears in `Ready.committed`. Raises
        NotLeaderError, and appends nothing, if this node is not the leader or is about to step down.
        """
        leader_state = self._leader_state()
        if leader_state.is_leaving:
            raise NotLeaderError(None, None)
        return leader_state.append(LogEntryKind.COMMAND, commands)

    def request_read(self) -> int:
        """Starts a ReadIndex read, and returns the id that a later Ready lists in `confirmed_reads`.

        A new leader confirms reads only after it has committed an entry of its own term. Raises NotLeaderError.
        """
        leader_state = self._leader_state()
        self._last_read_id += 1
        leader_state.reads.request(self._last_read_id, self.commit_index)
        return self._last_read_id

    def request_follower_read(self) -> int:
        """Starts a read on a follower. A later Ready lists the returned id in `confirmed_reads` or `expired_reads`.

        Raises NotLeaderError if there is no leader that this node can ask for the read index.
        """
        if self._state.read_index_source is None:
            raise NotLeaderError(self.leader_id, None)
        self._last_read_id += 1
        self._follower_reads.request(self._last_read_id)
        return self._last_read_id

    def transfer_leadership(self, to: str | None = None) -> str:
        """Starts a leadership transfer to the voter `to` (default: the most up-to-date one), and returns its id.

        Either this node steps down, or it reports TransferTimedOut after the maximum election timeout. Raises
        NotLeaderError, or TransferFailedError if there is no such voter.
        """
        return self._leader_state().start_transfer(to, 2 * self._election_ticks)

    def change_membership(self, change: Change) -> int:
        """Appends a configuration entry for `change`, which takes effect immediately. Returns the entry's index.

        The change is complete when that entry commits in this term. A no-op change returns the latest configuration's
        index.

        Raises MembershipBusyError if the previous change or the first entry of this term is not committed yet. May also
        raise NotLeaderError or MembershipRefusedError.
        """
        return self._leader_state().change_membership(change)

    def persisted(self, last_index: int, last_term: int) -> None:
        """Reports that the local log is durable up to the entry with this index and term."""
        # Ignore entries from an older term: they cannot advance the commit index, and they may have been overwritten
        # since the write began.
        leader_state = self._state.leader_state
        if leader_state is not None and last_term == leader_state.term:
            leader_state.persisted(last_index)
            self._step_down_if_removed(leader_state)

    def compact(self, index: int) -> None:
        """Discards the log up to `index`, which a durable snapshot must cover."""
        self._state.log.compact(index if self.replication is None else self.replication.compactable_index(index))

    def provide_snapshot(self, snapshot: RaftSnapshot) -> None:
        """Supplies the latest durable snapshot, in response to a Ready with `needs_snapshot`."""
        if self.replication is not None:
            self.replication.provide_snapshot(snapshot)

    # Output

    def ready(self) -> Ready | None:
        """Returns new work for the owner, or None. Call after each input, and again while `has_more_committed`."""
        state = self._state
        leader_state = state.leader_state
        early: list[tuple[str, Body]] = []
        confirmed_reads: tuple[int, ...] = ()
        needs_snapshot = False
        committed = state.log.take_committed(self._limits.committed_per_ready)
        if leader_state is not None:
            early += leader_state.requests()
            confirmed_reads, read_responses = leader_state.take_confirmed_reads()
            early += read_responses
            needs_snapshot = leader_state.replication.needs_snapshot()
        early += self._take_read_index_requests()
        confirmed_reads += self._follower_reads.take_confirmed(state.log.applied_index)
        self._report_configuration()
        state.remember_founding()
        ready = Ready(
            hard_state=state.hard_state if state.hard_state != self._written_hard_state else None,
            snapshot=self._follower.take_snapshot(),
            compaction=state.log.take_compaction(),
            entries=state.log.take_unwritten(),
            early_messages=tuple(state.message_to(peer, body) for peer, body in early),
            messages=tuple(state.messages),
            committed=committed,
            confirmed_reads=confirmed_reads,
            needs_snapshot=needs_snapshot,
            events=tuple(state.events),
            expired_reads=self._follower_reads.take_expired(),
        )
        self._written_hard_state = state.hard_state
        state.messages.clear()
        state.events.clear()
        return ready if ready != _NOTHING else None

    def keepalive(self) -> RaftMessage | None:
        """Returns a message that keeps a follower's leader from stepping down. It need not wait for the disk."""
        state = self._state
        if state.role is not RaftRole.FOLLOWER or state.leader_id is None:
            return None
        return state.message_to(state.leader_id, self._follower.keepalive())

    def _take_read_index_requests(self) -> list[tuple[str, Body]]:
        """Returns the one request that this follower's new reads share, if it has any and knows whom to ask."""
        request_id = self._follower_reads.take_request_id()
        if not request_id:
            return []
        leader = self._state.read_index_source
        return [(leader, ReadIndexRequest(self.current_term, request_id))] if leader else []

    def _report_configuration(self) -> None:
        configuration = self.configuration
        if configuration is not self._reported_configuration:
            self._reported_configuration = configuration
            self._state.events.append(ConfigurationChanged(configuration, self.configuration_index))

    # The rules for servers (paper, figure 2)

    def _leader_state(self) -> LeaderState:
        if self._state.leader_state is None:
            raise NotLeaderError(self.leader_id, None)
        return self._state.leader_state

    def _accepts_responses_from(self, sender: str) -> bool:
        """Returns True if `sender` is a member, or a removed node that is still being told of its removal."""
        is_sent_to = self.replication is not None and self.replication.sends_to(sender)
        return is_sent_to or sender in self.configuration.members

    def _step_in_its_term(self, sender: str, body: Body) -> None:
        """Handles a message of the current term or an older one."""
        match body:
            case RequestVoteRequest():
                self._campaign.handle_request_vote(sender, body)
            case RequestVoteResponse():
                if self._campaign.count_vote(sender, body):
                    self._become_leader()
            case TimeoutNowRequest():
                if self._campaign.handle_timeout_now(sender, body):
                    self._become_leader()
            case AppendEntriesRequest():
                self._follower.append_entries(sender, body)
            case InstallSnapshotRequest():
                self._follower.install_snapshot(sender, body)
            case ReadIndexRequest():
                self._read_for_follower(sender, body)
            case ReadIndexResponse():
                self._follower_reads.confirmed(body.request_id, body.read_index)
            case AppendEntriesResponse() | InstallSnapshotResponse():
                self._handle_replication_response(sender, body)

    def _read_for_follower(self, sender: str, request: ReadIndexRequest) -> None:
        leader_state = self._state.leader_state
        if leader_state is not None and leader_state.replication.sends_to(sender):
            self._last_read_id += 1
            leader_state.read_for_follower(self._last_read_id, sender, request.request_id)

    def _handle_replication_response(self, sender: str, body: AppendEntriesResponse | InstallSnapshotResponse) -> None:
        leader_state = self._state.leader_state
        if leader_state is None or body.term != leader_state.term:
            return
        if isinstance(body, AppendEntriesResponse) and leader_state.replication.recoveries.is_new(sender, body):
            self._last_read_id += 1
            leader_state.begin_recovery(self._last_read_id, sender, body)
        if not leader_state.handle_response(sender, body):
            self._state.events.append(PeerLostLog(peer=sender))
        self._step_down_if_removed(leader_state)

    def _tick_as_leader(self, leader_state: LeaderState) -> None:
        state = self._state
        target = leader_state.tick()
        if target is not None:
            state.events.append(TransferTimedOut(target=target))
        if state.timer.is_minimum_over:
            state.timer.restart()
            if not leader_state.replication.take_majority_activity():
                state.become_follower(state.current_term, None, "a majority did not respond")

    def _step_down_if_removed(self, leader_state: LeaderState) -> None:
        """Steps down if this leader has been removed and the removal is committed (dissertation, section 4.2.2).

        A learner leads only until a majority has its log. Both tell the most up-to-date voter to start an election.
        """
        state = self._state
        if not leader_state.is_removing_itself or self.configuration_index > self.commit_index:
            return
        if not leader_state.has_committed:
            return
        successor = leader_state.replication.most_caught_up()
        state.become_follower(state.current_term, None, "it is not a voter")
        if successor is not None:
            state.send(successor, TimeoutNowRequest(state.current_term))

    def _become_leader(self) -> None:
        state = self._state
        state.become(RaftRole.LEADER, state.node_id, "won the election")
        # A node in doubt wins only unanimously, so its log has everything that any voter has acknowledged.
        state.set_doubt(Doubt.NONE)
        state.accepts_data_loss = False
        state.timer.restart()
        state.leader_state = LeaderState(
            state.node_id,
            term=state.current_term,
            log=state.log,
            heartbeat_ticks=self._heartbeat_ticks,
            election_ticks=self._election_ticks,
            limits=self._limits,
        )
        founds_cluster = state.log.last_index == 0 and state.new_founding_id != 0
        data = first_entry_data(state.new_founding_id) if founds_cluster else b""
        state.leader_state.append(LogEntryKind.NO_OP, (data,))
