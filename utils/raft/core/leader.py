"""A leader's volatile state for one term: replication progress, pending reads and any leadership transfer."""

from collections.abc import Sequence
from dataclasses import dataclass

from utils.raft.core.configuration import Change, Promote, changed
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    LogEntry,
    LogEntryKind,
    ReadIndexResponse,
    TimeoutNowRequest,
)
from utils.raft.core.reads import Reads
from utils.raft.core.replication import CoreLimits, Replication
from utils.raft.errors import MembershipBusyError, MembershipRefusedError, NotLeaderError, TransferFailedError


@dataclass
class Transfer:
    """A leadership transfer (dissertation, section 3.10).

    The leader refuses proposals, waits until `target` has its whole log, and sends it TimeoutNow. If `target` does not
    take over in time, the leader aborts the transfer.
    """

    target: str
    ticks_left: int
    is_timeout_now_sent: bool = False

    def tick(self) -> bool:
        """Returns True if the transfer has timed out."""
        self.ticks_left -= 1
        return self.ticks_left <= 0


class LeaderState:
    """Everything that a node holds only while it leads. It lasts for one term, and is dropped on stepping down.

    It appends entries, and coordinates replication, reads, membership changes and leadership transfers.
    """

    def __init__(
        self, node_id: str, *, term: int, log: RaftLog, heartbeat_ticks: int, election_ticks: int, limits: CoreLimits
    ) -> None:
        """Create the LeaderState before the leader appends the first entry of its term."""
        self.term = term
        self._node_id = node_id
        self._log = log
        self.replication = Replication(node_id, term, log, limits, election_ticks)
        self.reads = Reads(node_id, first_own_index=log.last_index + 1)
        # The response to send to a follower once its read is confirmed, by read id.
        self._read_responses: dict[int, tuple[str, ReadIndexResponse]] = {}
        self._heartbeat_ticks = heartbeat_ticks
        self._ticks_since_heartbeat = 0
        self._transfer: Transfer | None = None

    def tick(self) -> str | None:
        """Advances time by one tick. If a leadership transfer times out on this tick, returns its target."""
        self.replication.tick()
        self._ticks_since_heartbeat += 1
        if self._ticks_since_heartbeat >= self._heartbeat_ticks:
            self._ticks_since_heartbeat = 0
            self.replication.make_heartbeat_due()
            if self._transfer is not None:
                # Resend TimeoutNow with each heartbeat, in case it was lost.
                self._transfer.is_timeout_now_sent = False
        if self._transfer is None or not self._transfer.tick():
            return None
        target, self._transfer = self._transfer.target, None
        return target

    @property
    def ticks_to_heartbeat(self) -> int:
        return self._heartbeat_ticks - self._ticks_since_heartbeat

    @property
    def is_handing_over(self) -> bool:
        return self._transfer is not None

    @property
    def is_leaving(self) -> bool:
        """True if the leader refuses proposals because it is about to step down."""
        return self.is_handing_over or self.is_removing_itself

    @property
    def has_committed(self) -> bool:
        """True once an entry of this term is committed. Only then is the leader's commit index up to date."""
        return self._log.commit_term == self.term

    @property
    def _is_term_durable(self) -> bool:
        """A candidate stores its term before it asks for votes, but a lone voter wins without asking.

        A lone voter commits its first entry as soon as that entry is durable, and with it the term.
        """
        return self.has_committed or self._log.configuration.voters.keys() != {self._node_id}

    @property
    def is_removing_itself(self) -> bool:
        """True if the latest configuration no longer includes this leader as a voter.

        The leader then does not count towards majorities (dissertation, section 4.2.2).
        """
        return self._node_id not in self._log.configuration.voters

    def append(self, kind: LogEntryKind, data: Sequence[bytes]) -> range:
        """Returns the indexes of the new entries."""
        indexes = range(self._log.last_index + 1, self._log.last_index + 1 + len(data))
        self._log.append([LogEntry(index, self.term, kind, item) for index, item in zip(indexes, data, strict=True)])
        return indexes

    def change_membership(self, change: Change) -> int:
        """See RaftCore.change_membership."""
        if self.is_leaving:
            raise NotLeaderError(None, None)
        # The next two checks prevent a split brain, in which two leaders with different uncommitted configurations are
        # supported by disjoint majorities. The first check is Ongaro's 2015 correction to the dissertation.
        if not self.has_committed:
            raise MembershipBusyError("the leader has not committed an entry of its term yet")
        if self._log.configuration_index > self._log.commit_index:
            raise MembershipBusyError("another change of membership is in flight")
        after = changed(self._log.configuration, change)
        if after is self._log.configuration:
            return self._log.configuration_index
        if isinstance(change, Promote) and not self.replication.has_caught_up(change.node_id):
            raise MembershipRefusedError(f"{change.node_id} has not caught up with the log yet")
        self.append(LogEntryKind.CONFIGURATION, (after.encoded(),))
        self.replication.follow_configuration()
        return self._log.configuration_index

    def persisted(self, index: int) -> None:
        """Records that the leader's log is durable up to `index`. That entry must be from the current term."""
        self.replication.persisted(index)
        self.replication.advance_commit_index()

    def handle_response(self, peer: str, response: AppendEntriesResponse | InstallSnapshotResponse) -> bool:
        """Handles a response from the current term. Returns False if the peer has lost acknowledged entries."""
        if self._refers_to_unsent_request(response):
            return True
        is_intact = self.replication.handle_response(peer, response)
        if isinstance(response, AppendEntriesResponse):
            self.replication.recoveries.responded(peer, response)
            if not response.doubt:
                self.reads.acknowledged(peer, response.read_id)
        self.replication.advance_commit_index()
        return is_intact

    def begin_recovery(self, read_id: int, peer: str, response: AppendEntriesResponse) -> None:
        """Stops counting `peer`, and sends every follower a request with `read_id`, which must be new."""
        self.replication.recoveries.begin(peer, response, read_id)
        self.reads.newest_id = read_id
        self.replication.stop_batching()

    def read_for_follower(self, read_id: int, peer: str, request_id: int) -> None:
        """Starts a read on behalf of `peer`. It is confirmed like the leader's own reads."""
        commit_index = self._log.commit_index
        self.reads.request(read_id, commit_index)
        response = ReadIndexResponse(self.term, request_id, self.reads.read_index(commit_index))
        self._read_responses[read_id] = (peer, response)
        self.replication.flush(peer)

    def take_confirmed_reads(self) -> tuple[tuple[int, ...], list[tuple[str, ReadIndexResponse]]]:
        """Returns the ids of the leader's own confirmed reads, and a (recipient, response) pair for each other one."""
        confirmed = self.reads.take_confirmed(self._log.applied_index, self._log.configuration.voters)
        own = tuple(read_id for read_id in confirmed if read_id not in self._read_responses)
        return own, [self._read_responses.pop(read_id) for read_id in confirmed if read_id in self._read_responses]

    def requests(self) -> list[tuple[str, AppendEntriesRequest | InstallSnapshotRequest | TimeoutNowRequest]]:
        """Returns the (recipient, request) pairs to send now."""
        if not self._is_term_durable:
            # After a crash, this node could lead the same term again, and send other entries with the same indexes.
            return []
        requests: list[tuple[str, AppendEntriesRequest | InstallSnapshotRequest | TimeoutNowRequest]] = []
        requests += self.replication.requests(self.reads.newest_id)
        transfer = self._transfer
        if transfer is not None and not transfer.is_timeout_now_sent and self._holds_whole_log(transfer.target):
            transfer.is_timeout_now_sent = True
            requests.append((transfer.target, TimeoutNowRequest(self.term)))
        return requests

    def start_transfer(self, target: str | None, ticks: int) -> str:
        """Starts a leadership transfer, replacing any that is in progress, and returns its target."""
        if target is None:
            target = self.replication.most_caught_up()
            if target is None:
                raise TransferFailedError("no other voter is responding")
        elif target == self._node_id or target not in self._log.configuration.voters:
            raise TransferFailedError(f"{target} is not one of the other voters")
        elif self.replication.recoveries.doubt_of(target):
            raise TransferFailedError(f"{target} is still recovering its data")
        self._transfer = Transfer(target, ticks)
        self.replication.stop_batching()
        return target

    def _holds_whole_log(self, member: str) -> bool:
        return self.replication.match_index(member) == self._log.last_index

    def _refers_to_unsent_request(self, response: AppendEntriesResponse | InstallSnapshotResponse) -> bool:
        """Returns True if the response refers to an index or read id that this leader has never sent."""
        if isinstance(response, InstallSnapshotResponse):
            return response.last_included_index > self._log.last_index
        newest = max(response.match_index, response.rejected_index)
        return newest > self._log.last_index or response.read_id > self.reads.newest_id
