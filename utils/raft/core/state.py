"""The node state that all roles share (paper, figure 2), and the election timer."""

from collections.abc import Callable

from msgspec.structs import replace

from utils.raft.core.leader import LeaderState
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import Body, Doubt, RaftMessage, Response
from utils.raft.core.ready import CoreEvent, DoubtChanged, HardState, RaftRole, RoleChanged

_DOUBLINGS_MAX = 3


class ElectionTimer:
    """Counts the ticks since this node last heard from a leader, voted, or started an election."""

    def __init__(self, election_ticks: int, random_ticks: Callable[[int, int], int]) -> None:
        """Timeouts are drawn at random from `election_ticks` to twice that."""
        self._election_ticks = election_ticks
        self._random_ticks = random_ticks
        # Every timeout is this much longer while the peers respond late.
        self.extra_ticks = 0
        self.restart_with_new_timeout()

    def restart(self) -> None:
        self._elapsed = 0

    def restart_with_new_timeout(self) -> None:
        """Draws a new random timeout, which makes repeated split votes unlikely (paper, section 5.2)."""
        self._elapsed = 0
        self._timeout = self._random_ticks(self._election_ticks, 2 * self._election_ticks)

    def back_off(self, failed_elections: int) -> None:
        """Doubles this timeout for each failed election, because the voters' disks may need longer for a vote."""
        self._timeout *= 2 ** min(failed_elections, _DOUBLINGS_MAX)

    def expire_soon(self) -> None:
        """Makes the timer expire after a short random delay, as if the minimum election timeout had already elapsed."""
        self._timeout = self._election_ticks + self._random_ticks(1, max(1, self._election_ticks // 2))
        self._elapsed = max(self._elapsed, self._election_ticks + self.extra_ticks)

    def tick(self) -> None:
        self._elapsed += 1

    @property
    def timeout(self) -> int:
        return self._timeout + self.extra_ticks

    @property
    def ticks_left(self) -> int:
        """The ticks until the timeout. It is at least 1, because a non-voter's timer runs on after it has expired."""
        return max(1, self.timeout - self._elapsed)

    @property
    def is_over(self) -> bool:
        return self._elapsed >= self._timeout + self.extra_ticks

    @property
    def is_minimum_over(self) -> bool:
        """True once the minimum election timeout has elapsed."""
        return self._elapsed >= self._election_ticks + self.extra_ticks


class NodeState:
    """A node's term, vote, log and role, with the messages and events that wait for the next Ready."""

    def __init__(
        self,
        node_id: str,
        hard_state: HardState,
        log: RaftLog,
        timer: ElectionTimer,
        recovery_id: int = 0,
        *,
        new_founding_id: int = 0,
    ) -> None:
        self.node_id = node_id
        # Identifies this process while it is in doubt, and is 0 otherwise (recovery.py).
        self.recovery_id = recovery_id
        # The id that this node gives the cluster if it is its first leader. With 0, its messages carry no id.
        self.new_founding_id = new_founding_id
        # True from the operator's request until this node has a leader.
        self.accepts_data_loss = False
        self.hard_state = hard_state
        self.log = log
        self.timer = timer
        self.role = RaftRole.FOLLOWER
        # The elections that this node has started since it last had a leader.
        self.elections_started = 0
        self.leader_id: str | None = None
        self.leader_state: LeaderState | None = None
        self.messages: list[RaftMessage] = []
        self.events: list[CoreEvent] = []

    @property
    def current_term(self) -> int:
        return self.hard_state.current_term

    @property
    def doubt(self) -> Doubt:
        return self.hard_state.doubt

    @property
    def voters(self) -> dict[str, str]:
        return self.log.configuration.voters

    @property
    def other_voters(self) -> list[str]:
        return [voter for voter in self.voters if voter != self.node_id]

    @property
    def is_voter(self) -> bool:
        return self.node_id in self.voters

    @property
    def hears_leader(self) -> bool:
        """True if this node heard from a leader within the minimum election timeout. If so, it refuses pre-votes."""
        return self.leader_id is not None and not self.timer.is_minimum_over

    @property
    def read_index_source(self) -> str | None:
        """The leader that this node can ask for a read index, if there is one."""
        is_member = self.node_id in self.log.configuration.members
        return self.leader_id if self.hears_leader and is_member else None

    @property
    def founding_id(self) -> int | None:
        """The founding to which this node belongs for good, or None if a leader may still replace its first entry."""
        log = self.log
        # Earlier releases did not store whether the first entry is committed.
        is_final = log.commit_index > 0 or self.hard_state.is_founding_committed or log.founding_id == 0
        return log.founding_id if is_final else None

    def remember_founding(self) -> None:
        if not self.hard_state.is_founding_committed and self.founding_id:
            self.hard_state = replace(self.hard_state, is_founding_committed=True)

    def set_term_and_vote(self, term: int, voted_for: str | None) -> None:
        self.hard_state = replace(self.hard_state, current_term=term, voted_for=voted_for)

    def set_doubt(self, doubt: Doubt) -> None:
        if doubt is not self.doubt:
            self.events.append(DoubtChanged(self.doubt, doubt))
            self.hard_state = replace(self.hard_state, doubt=doubt)
        if not doubt:
            self.recovery_id = 0

    def become(self, role: RaftRole, leader_id: str | None, why: str) -> None:
        self.role = role
        self.leader_id = leader_id
        self.leader_state = None
        if leader_id is not None:
            self.elections_started = 0
        self.events.append(RoleChanged(role=role, term=self.current_term, leader_id=leader_id, why=why))

    def become_follower(self, term: int, leader_id: str | None, why: str) -> None:
        if term > self.current_term:
            self.set_term_and_vote(term, None)
        self.become(RaftRole.FOLLOWER, leader_id, why)
        self.timer.restart_with_new_timeout()

    def message_to(self, recipient: str, body: Body) -> RaftMessage:
        if not self.new_founding_id:
            return RaftMessage(self.node_id, recipient, body)
        # A request has even an uncommitted id, so that a cluster's first leader cannot overwrite an older cluster. A
        # response has only a final one, because the leader must hear a follower whose first entry it has to replace.
        founding_id = self.founding_id if isinstance(body, Response) else self.log.founding_id
        return RaftMessage(self.node_id, recipient, body, founding_id)

    def send(self, recipient: str, body: Body) -> None:
        """Queues a message, which is sent only after this node's term, vote and entries are durable."""
        self.messages.append(self.message_to(recipient, body))

    def send_to_voters(self, body: Body) -> None:
        for voter in self.other_voters:
            self.send(voter, body)
