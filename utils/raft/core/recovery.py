"""Recovery of a node that may have forgotten its votes and acknowledgements. docs/learn/raft.md says why it is safe.

Such a node is *in doubt*. It receives the log like any follower, but counts in no majority until it has recovered:

1. Its responses carry a random recovery id, which is new in each process.
2. The leader notes its own last index, and waits until every other voter has responded to a later request. That shows
   that no election in which the node may have voted is still in progress.
3. The leader returns the id with that index. The node has recovered once its log matches up to the index.

The id and the round of responses come from the recovery protocol of Viewstamped Replication (Liskov and Cowling 2012).
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from utils.raft.core.configuration import majority_of
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import AppendEntriesResponse, Doubt


def is_quorum(voters: Collection[str], doubts: Mapping[str, Doubt]) -> bool:
    """Returns True if the nodes in `doubts`, which must be voters, together know every committed entry.

    A majority without doubt does. So do all voters together, unless a majority may have lost the same entry.
    """
    if sum(doubt is Doubt.NONE for doubt in doubts.values()) >= majority_of(voters):
        return True
    with_data = sum(doubt <= Doubt.UNCONFIRMED for doubt in doubts.values())
    return len(doubts) == len(voters) and with_data >= majority_of(voters)


@dataclass
class _Recovery:
    recovery_id: int
    # The first read id that the leader sent after it learned of the recovery. A response with it is not from before.
    read_id: int
    # The node cannot have acknowledged a later entry to this leader before it restarted.
    index: int
    doubt: Doubt
    responded: set[str] = field(default_factory=set)


class Recoveries:
    """The followers that a leader knows to be in doubt."""

    def __init__(self, node_id: str, log: RaftLog) -> None:
        self._node_id = node_id
        self._log = log
        self._recoveries: dict[str, _Recovery] = {}

    def doubt_of(self, node_id: str) -> Doubt:
        recovery = self._recoveries.get(node_id)
        return Doubt.NONE if recovery is None else recovery.doubt

    def is_new(self, peer: str, response: AppendEntriesResponse) -> bool:
        recovery = self._recoveries.get(peer)
        return bool(response.doubt) and (recovery is None or recovery.recovery_id != response.recovery_id)

    def begin(self, peer: str, response: AppendEntriesResponse, read_id: int) -> None:
        """`read_id` must not have been sent yet."""
        self._recoveries[peer] = _Recovery(response.recovery_id, read_id, self._log.last_index, response.doubt)

    def responded(self, peer: str, response: AppendEntriesResponse) -> None:
        for recovery in self._recoveries.values():
            if response.read_id >= recovery.read_id:
                recovery.responded.add(peer)
        own = self._recoveries.get(peer)
        if own is not None and not response.doubt and response.read_id >= own.read_id:
            del self._recoveries[peer]

    def confirmation(self, peer: str) -> tuple[int, int]:
        """Returns the recovery id and the index for step 3, or zeros if `peer` must wait or is not in doubt."""
        recovery = self._recoveries.get(peer)
        if recovery is None:
            return 0, 0
        responded = {self._node_id, *recovery.responded}
        is_current = self.are_quorum(responded) and self._has_asked_every_rival(peer, responded)
        return (recovery.recovery_id, recovery.index) if is_current and not self._awaits_configuration() else (0, 0)

    def are_quorum(self, node_ids: Collection[str]) -> bool:
        voters = self._log.configuration.voters
        return is_quorum(voters, {voter: self.doubt_of(voter) for voter in voters if voter in node_ids})

    def _has_asked_every_rival(self, peer: str, responded: set[str]) -> bool:
        """A learner's vote counts in no election that can still be won, so it waits for no voter that is down."""
        voters = self._log.configuration.voters
        return peer not in voters or voters.keys() <= responded

    def _awaits_configuration(self) -> bool:
        """Returns True while a change of membership can still commit without the nodes in doubt.

        Until it commits, a node that it removes may be a candidate, and the leader no longer asks that node.
        """
        log = self._log
        certain = [voter for voter in log.configuration.voters if not self.doubt_of(voter)]
        return log.configuration_index > log.commit_index and self.are_quorum(certain)
