"""The leader's view of one follower: its match index, next index and flow control."""

import enum
import sys
from collections import deque

from utils.raft.core.log import RaftLog
from utils.raft.core.messages import AppendEntriesResponse


class ProgressState(enum.Enum):
    """How the leader currently sends its log to a follower."""

    # The match index is unknown, so the leader searches for it with one empty AppendEntries at a time.
    PROBE = enum.auto()
    # The match index is known. The leader pipelines entries without waiting for acknowledgements.
    REPLICATE = enum.auto()
    # The follower's next entry has been compacted. The leader pipelines the chunks of a snapshot.
    SNAPSHOT = enum.auto()


class Progress:
    """The follower has every entry up to `match_index`, which decreases only if the follower loses its disk.

    `next_index` is an estimate of the next entry to send, and is always greater than `match_index`.
    """

    def __init__(self, next_index: int) -> None:
        self.match_index = 0
        self.next_index = next_index
        self.state = ProgressState.PROBE
        # `is_active` is True if the follower has responded since the last call to `take_activity`. `_was_active` holds
        # the same information for the previous interval.
        self.is_active = True
        self._was_active = True
        # Counts this term's responses to AppendEntries, each of which says whether the follower is in doubt.
        self.response_count = 0
        self.newest_read_sent = 0
        # True if the latest commit did not need this follower, because a majority had acknowledged before it did.
        self.is_spare = False
        # True if the leader could not send this follower all its entries when it last tried.
        self.is_behind = False
        # True from the start of a snapshot until the leader has also sent all the entries after it.
        self.is_restoring = False
        # True if the log has outgrown what the leader keeps for this follower, and it is still restoring.
        self.is_overtaken = False
        # True if the follower has asked for a read index since the leader last sent it anything.
        self.is_reading = False
        self._is_probe_sent = False
        # The id of the latest probe (an empty AppendEntries).
        self._probe_id = 0
        # The probes from this id on were all sent while `match_index` was `_match_when_probed`. A response to any of
        # them counts, because a slow follower may never respond before the next probe is sent.
        self._first_probe_id = 1
        self._match_when_probed = 0
        # The probes up to this id were sent before the latest change between PROBE and REPLICATE. Their responses
        # must not change the state again, because each return to REPLICATE sends a whole window of entries.
        self._stale_probe_id = 0
        self._accepted_probe_id = 0
        # The last index of each unacknowledged AppendEntries, oldest first. Empty requests are not tracked.
        self._in_flight: deque[int] = deque()
        # The index of the snapshot being sent, and how many of its bytes the follower has acknowledged.
        self.snapshot_index = 0
        self.snapshot_offset = 0
        # Where the next chunk starts. The bytes between both offsets are on their way.
        self.next_offset = 0
        self._snapshot_bytes = self._chunk_bytes = self._chunks_in_flight = 1
        # The id of an unanswered probe, and `next_offset` when it was sent. Its response reveals lost chunks.
        self._chunk_probe: tuple[int, int] | None = None

    @property
    def was_recently_active(self) -> bool:
        return self.is_active or self._was_active

    def take_activity(self) -> bool:
        self._was_active, self.is_active = self.is_active, False
        return self._was_active

    def wants_probe(self) -> bool:
        return self.state is ProgressState.PROBE and not self._is_probe_sent

    def wants_entries(self, last_index: int, messages_in_flight: int) -> bool:
        return (
            self.state is ProgressState.REPLICATE
            and self.next_index <= last_index
            and len(self._in_flight) < messages_in_flight
        )

    def wants_chunk(self) -> bool:
        end = min(self._snapshot_bytes, self.snapshot_offset + self._chunks_in_flight * self._chunk_bytes)
        return self.state is ProgressState.SNAPSHOT and self.next_offset < end

    def sent_entries(self, last_index: int) -> None:
        """Optimistically advances `next_index` past the sent entries. A rejection moves `next_index` back."""
        self._in_flight.append(last_index)
        self.next_index = last_index + 1

    def send_probe(self) -> int:
        """Records that an empty AppendEntries is being sent, and returns its probe id."""
        self._is_probe_sent = True
        self._probe_id += 1
        if self._match_when_probed != self.match_index:
            self._first_probe_id, self._match_when_probed = self._probe_id, self.match_index
        if self._chunk_probe is None and self.next_offset > self.snapshot_offset:
            self._chunk_probe = (self._probe_id, self.next_offset)
        return self._probe_id

    def sent_chunk(self) -> None:
        self.next_offset = min(self.next_offset + self._chunk_bytes, self._snapshot_bytes)

    def sent_requests(self, last_index: int) -> None:
        """Records that the leader has sent all that flow control allows."""
        self.is_behind = self.next_index <= last_index
        if not self.is_behind:
            self.is_restoring = self.is_overtaken = False

    def begin_snapshot(self) -> None:
        self.state = ProgressState.SNAPSHOT
        self.is_restoring = True
        self._in_flight.clear()
        self.snapshot_index = 0

    def begin_chunks(
        self, snapshot_index: int, size_bytes: int = sys.maxsize, chunk_bytes: int = 1, chunks_in_flight: int = 1
    ) -> None:
        self.snapshot_index = snapshot_index
        self.snapshot_offset = self.next_offset = 0
        self._chunk_probe = None
        # An empty snapshot still needs one chunk.
        self._snapshot_bytes = max(1, size_bytes)
        self._chunk_bytes = chunk_bytes
        self._chunks_in_flight = chunks_in_flight

    def repeat_chunk(self) -> None:
        """Schedules the first unacknowledged chunk to be resent, and the later ones, which the follower ignores."""
        self.next_offset = self.snapshot_offset
        self._chunk_probe = None

    def accepted_probe(self, probe_id: int) -> None:
        """Repeats the chunks that were sent before this probe, if they are still unacknowledged.

        A stream keeps its order, so those chunks or their responses were lost. No timeout could tell that, because a
        slow link may need any time for a chunk.
        """
        self._accepted_probe_id = max(self._accepted_probe_id, probe_id)
        if self._chunk_probe is None or probe_id < self._chunk_probe[0]:
            return
        _, sent_offset = self._chunk_probe
        self._chunk_probe = None
        if self.snapshot_offset < sent_offset:
            self.repeat_chunk()

    def received_chunks(self, offset: int) -> None:
        """Records that the follower has `offset` bytes of the snapshot. A follower's restart can lower the offset.

        Only `accepted_probe` then repeats chunks, so that delayed responses cannot multiply them.
        """
        self.snapshot_offset = offset
        if offset > self.next_offset:
            self.repeat_chunk()

    def accepted(self, match_index: int, base_index: int) -> None:
        """Records that the follower's log matches up to `match_index`. Tolerates late and duplicate responses.

        `base_index` is the leader's last compacted index. A follower that has reached `base_index` needs no snapshot.
        """
        self.match_index = max(self.match_index, match_index)
        is_stale = 0 < self._accepted_probe_id <= self._stale_probe_id
        if (self.state is ProgressState.PROBE and not is_stale) or (
            self.state is ProgressState.SNAPSHOT and self.match_index >= base_index
        ):
            self.state = ProgressState.REPLICATE
            self.next_index = self.match_index + 1
            self._stale_probe_id = self._probe_id
        self.next_index = max(self.next_index, self.match_index + 1)
        while self._in_flight and self._in_flight[0] <= self.match_index:
            self._in_flight.popleft()

    def has_lost_entries(self, response: AppendEntriesResponse) -> bool:
        """Returns True if this response to a probe shows that the follower has lost its disk.

        The evidence is that the follower now rejects an entry that it acknowledged before the probe was sent.
        """
        is_recent = self._first_probe_id <= response.probe_id <= self._probe_id
        return is_recent and response.rejected_index <= self._match_when_probed

    def reset(self, rejected_index: int) -> None:
        """Discards the follower's earlier acknowledgements, and probes its log again."""
        self.match_index = self._match_when_probed = 0
        self.next_index = rejected_index + 1
        self.state = ProgressState.PROBE

    def rejected(self, response: AppendEntriesResponse, log: RaftLog) -> None:
        """Lowers `next_index`, because the follower's log does not match at `response.rejected_index`.

        Stale rejections are ignored. In the PROBE state, a rejection is stale unless it answers the latest request. In
        the REPLICATE state, a rejection is stale if the rejected index is at most `match_index`, or if it answers a
        probe from before that state. Acting on it would repeat all the entries that are on their way.
        """
        if self.state is ProgressState.SNAPSHOT:
            return
        if self.state is ProgressState.PROBE:
            is_late = response.rejected_index != self.next_index - 1
        else:
            is_late = response.rejected_index <= self.match_index or 0 < response.probe_id <= self._stale_probe_id
        if is_late:
            return
        self.state = ProgressState.PROBE
        self._is_probe_sent = False
        self._stale_probe_id = self._probe_id
        self._in_flight.clear()
        # `next_index` must stay above `match_index`, whatever the follower's hint says.
        self.next_index = max(self.match_index + 1, min(_index_to_try(response, log), response.rejected_index))


def _index_to_try(response: AppendEntriesResponse, log: RaftLog) -> int:
    """Returns the index after the leader's last entry of the conflicting term (paper, section 5.3).

    If the leader has no entry of that term, returns the index that the follower suggested.
    """
    last_index = log.last_index_of_term(response.conflict_term) if response.conflict_term else None
    return response.conflict_index if last_index is None else last_index + 1


class CatchUp:
    """Decides whether a learner has caught up with the leader (dissertation, section 4.2.1).

    Replication is measured in rounds. In each round, the learner must receive every entry that the leader had at the
    start of the round. If a round takes less than an election timeout, the learner may be promoted, because it would
    then delay commits no longer than an election does.
    """

    def __init__(self, last_index: int, election_ticks: int) -> None:
        self._target = last_index
        self._election_ticks = election_ticks
        self._ticks = 0
        self._was_short = False

    @property
    def is_done(self) -> bool:
        return self._was_short and self._ticks <= self._election_ticks

    def tick(self) -> None:
        self._ticks += 1

    def matched(self, match_index: int, last_index: int) -> None:
        """Records the learner's progress. `last_index` is the index of the leader's last entry."""
        if match_index >= self._target:
            self._was_short = self._ticks <= self._election_ticks
            self._target, self._ticks = last_index, 0
