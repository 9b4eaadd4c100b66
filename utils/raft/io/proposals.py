"""Tracks proposed commands until their outcome is known.

This is the only way into a log, with either engine, so it is also where every command gets its dry run.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar

from utils.raft.core.core import RaftCore
from utils.raft.core.ready import RaftRole
from utils.raft.errors import (
    CommandFailedError,
    NotLeaderError,
    OutcomeUnknownError,
    ProposalDroppedError,
    ProposalRefusedError,
)
from utils.raft.state_machine import Checked, StateMachine
from utils.rpc.containment import report_bug
from utils.storage.formats import FormatTooNewError

COMMAND_BYTES_MAX = 1024 * 1024
PROPOSALS_MAX = 4_096
PROPOSALS_BYTES_MAX = 32 * 1024 * 1024
_LOST = "leadership was lost before the command was committed"

_T = TypeVar("_T")


class Proposal:
    """`future` resolves to the state machine's result, or raises a RaftError."""

    __slots__ = ("command", "future", "required_term", "term")

    def __init__(self, command: bytes, required_term: int | None) -> None:
        self.command = command
        self.required_term = required_term
        # The term of the proposal's log entry, or 0 before it is appended.
        self.term = 0
        self.future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()


class Trial:
    """Keeps the commands that fail their dry run out of the log, where they would crash every node."""

    def __init__(self, dry_run: Callable[[Sequence[bytes]], None], cluster_id: str) -> None:
        """`cluster_id` names the service in the report of a bug."""
        self._dry_run = dry_run
        self._cluster_id = cluster_id

    def errors(self, commands: Sequence[bytes]) -> list[Exception | None]:
        """Returns the error with which each command is refused, or None. The usual batch needs only one dry run."""
        try:
            self._dry_run(commands)
        except Exception as bug:  # noqa: BLE001 - it is reported
            if len(commands) == 1:
                return [self._refusal(bug)]
            errors = [self.errors([command])[0] for command in commands]
            if any(errors):
                return errors
            # The commands fail only together, so the first goes ahead alone.
            return [None, *(self._refusal(bug) for _ in commands[1:])]
        return [None] * len(commands)

    def _refusal(self, bug: Exception) -> Exception:
        if isinstance(bug, FormatTooNewError):
            return bug
        return CommandFailedError(report_bug(bug, self._cluster_id).message)


def trial_of(machine: StateMachine, cluster_id: str) -> Trial | None:
    """Returns None if the machine has no dry run."""
    return Trial(machine.dry_run, cluster_id) if isinstance(machine, Checked) else None


class Proposals:
    """A proposal first waits to enter the log, and then waits for its entry to be committed."""

    def __init__(self, trial: Trial | None = None) -> None:
        self._trial = trial
        self.waiting: deque[Proposal] = deque()
        self._by_index: dict[int, Proposal] = {}
        self._bytes = 0

    @property
    def is_any_in_log(self) -> bool:
        return bool(self._by_index)

    def add(self, command: bytes, required_term: int | None) -> Proposal:
        """Queues a proposal.

        Raises ProposalRefusedError if a limit is exceeded, TypeError if `command` is not bytes.
        """
        # A command that is not bytes would be written to the log, and then fail to decode after a restart.
        if not isinstance(command, bytes):
            raise TypeError(f"a command must be bytes, not {type(command).__name__}")
        if len(command) > COMMAND_BYTES_MAX:
            raise ProposalRefusedError(f"a command has at most {COMMAND_BYTES_MAX} bytes, not {len(command)}")
        if len(self.waiting) + len(self._by_index) >= PROPOSALS_MAX:
            raise ProposalRefusedError(f"{PROPOSALS_MAX} proposals are in flight")
        if self._bytes + len(command) > PROPOSALS_BYTES_MAX:
            raise ProposalRefusedError(f"proposals of {PROPOSALS_BYTES_MAX} bytes are in flight")
        proposal = Proposal(command, required_term)
        self._bytes += len(command)
        self.waiting.append(proposal)
        return proposal

    def take(self, bytes_max: int = PROPOSALS_BYTES_MAX) -> list[Proposal]:
        """Dequeues a batch of proposals of up to `bytes_max` bytes in total, skipping any whose caller has given up.

        The first proposal is always included, even if it exceeds the limit. One that fails its dry run ends here.
        """
        taken: list[Proposal] = []
        size = 0
        while self.waiting and (not taken or size + len(self.waiting[0].command) <= bytes_max):
            proposal = self.waiting.popleft()
            if proposal.future.done():
                self._end(proposal)
            else:
                taken.append(proposal)
                size += len(proposal.command)
        if self._trial is None or not taken:
            return taken
        for proposal, error in zip(taken, self._trial.errors([it.command for it in taken]), strict=True):
            if error is not None:
                self._end(proposal, error=error)
        return [proposal for proposal in taken if not proposal.future.done()]

    def propose(self, core: RaftCore, leader_address: str | None) -> None:
        """Appends all waiting proposals to the core's log, as one batch."""
        is_catching_up = core.role is RaftRole.LEADER and not core.is_ready and not core.is_handing_over
        if is_catching_up and self._trial is not None:
            # A dry run needs the state that the command will meet, which a new leader has once it has applied its log.
            return
        batch = []
        for proposal in self.take():
            if proposal.required_term in (None, core.current_term):
                batch.append(proposal)
            else:
                self._end(proposal, error=NotLeaderError(core.leader_id, leader_address))
        if not batch:
            return
        try:
            indexes = core.propose([proposal.command for proposal in batch])
        except NotLeaderError as error:
            # During a leadership transfer the error has no leader id, so it must not have a leader address either.
            address = leader_address if error.leader_id is not None else None
            for proposal in batch:
                self._end(proposal, error=NotLeaderError(error.leader_id, address))
            return
        for index, proposal in zip(indexes, batch, strict=True):
            self.follow(index, core.current_term, proposal)

    def follow(self, index: int, term: int, proposal: Proposal) -> None:
        """Records that the proposal was appended as the entry with this index and term."""
        proposal.term = term
        # An older proposal at this index was truncated from this node's log. That proposal's outcome is unknown,
        # because another node may still have the entry and commit it.
        if (older := self._by_index.pop(index, None)) is not None:
            self._end(older, error=OutcomeUnknownError(_LOST))
        self._by_index[index] = proposal

    def committed(self, index: int, term: int, result: Any) -> None:
        """Resolves the proposal at `index` with `result`.

        If the committed entry's `term` is not the proposal's term, fails the proposal with ProposalDroppedError
        instead.
        """
        proposal = self._by_index.pop(index, None)
        if proposal is None:
            return
        if proposal.term == term:
            self._end(proposal, result)
        else:
            error = ProposalDroppedError("another leader has taken over, and the command is not in its log")
            self._end(proposal, error=error)

    def skipped_to(self, index: int) -> None:
        """Handles a snapshot that replaced the log up to `index`: those proposals fail with OutcomeUnknownError."""
        for skipped in [skipped for skipped in self._by_index if skipped <= index]:
            error = OutcomeUnknownError("a snapshot replaced the command's entry, so its outcome is unknown")
            self._end(self._by_index.pop(skipped), error=error)

    def give_up_before(self, term: int) -> None:
        """Fails the unresolved proposals of terms before `term` with OutcomeUnknownError."""
        for index, proposal in list(self._by_index.items()):
            if proposal.term < term:
                del self._by_index[index]
                self._end(proposal, error=OutcomeUnknownError(_LOST))

    def close(self, error_of_waiting: Exception) -> None:
        """Fails queued proposals with `error_of_waiting`, and proposals already in the log with OutcomeUnknownError."""
        for proposal in self.waiting:
            self._end(proposal, error=error_of_waiting)
        self.waiting.clear()
        for proposal in self._by_index.values():
            self._end(proposal, error=OutcomeUnknownError(_LOST))
        self._by_index.clear()

    def _end(self, proposal: Proposal, result: Any = None, *, error: Exception | None = None) -> None:
        self._bytes -= len(proposal.command)
        if proposal.future.done():
            return
        if error is None:
            proposal.future.set_result(result)
        else:
            proposal.future.set_exception(error)


async def within(timeout_s: float, work: Awaitable[_T], what: str) -> _T:
    """Awaits `work`, or raises OutcomeUnknownError after `timeout_s`. `what` is the start of the error message."""
    try:
        async with asyncio.timeout(timeout_s):
            return await work
    except TimeoutError:
        raise OutcomeUnknownError(f"{what} within {timeout_s:.3f} s") from None
