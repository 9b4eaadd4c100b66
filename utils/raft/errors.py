"""The errors of a Raft node."""


class RaftError(Exception):
    """The base class of the errors that a node raises to its callers."""


class NotLeaderError(RaftError):
    """This node is not the leader, or not in the requested term. Nothing was proposed, so a retry is safe."""

    def __init__(self, leader_id: str | None, leader_address: str | None) -> None:
        super().__init__(f"not the leader; the leader is {leader_id or 'not known'}")
        self.leader_id = leader_id
        self.leader_address = leader_address


class ProposalDroppedError(RaftError):
    """Another entry was committed at the command's index. The command will never be applied, so a retry is safe."""


class OutcomeUnknownError(RaftError):
    """The call timed out, leadership was lost, or the node is stopping. The command may still be committed."""


class ProposalRefusedError(RaftError):
    """Too many proposals are in flight, or the command is too large. Nothing was proposed."""


class CommandFailedError(RaftError):
    """The state machine raised an exception in the command's dry run, which is reported. Nothing was proposed."""


class SnapshotFailedError(RaftError):
    """The state machine could not encode its state, or could not read it back. The node keeps its log."""


class MembershipRefusedError(RaftError):
    """The membership change is invalid and was not made. The message says what to do first."""


class MembershipBusyError(RaftError):
    """The membership change was refused: another is in flight, or no entry of the leader's term is committed yet."""


class TransferFailedError(RaftError):
    """No other voter can become the leader, or the target did not win an election in time."""


class LogDamagedError(RaftError):
    """A file is corrupt in a way that a torn last write cannot explain. The node must not start with it."""

    def __init__(self, path: str, offset: int, why: str) -> None:
        self.damage = f"{path} is damaged at byte {offset} ({why})"
        super().__init__(
            f"{self.damage}; the node does not start with it. With RAFT_RECOVERY=on, it recovers from its peers"
        )
        self.path = path
        self.offset = offset
