"""RaftNode: the interface through which a service replicates its state machine."""

import asyncio
import random
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

from utils.observe.logging import get_logger
from utils.pb.servicers import add_servicers
from utils.raft.config import RaftConfig
from utils.raft.core.configuration import Change
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import Doubt, RaftMessage
from utils.raft.core.replication import CoreLimits
from utils.raft.errors import MembershipBusyError, RaftError, TransferFailedError
from utils.raft.io.addresses import AddressBook
from utils.raft.io.admin_servicer import Guard, LogPage, RaftAdminServicer
from utils.raft.io.failure import DISK_FAILED, INVARIANT_BROKEN, end_process
from utils.raft.io.joining import is_initial_voter, join_cluster
from utils.raft.io.owner import Owner
from utils.raft.io.proposals import Proposal, within
from utils.raft.io.salvage import kept_damage
from utils.raft.io.servicer import RaftServicer
from utils.raft.io.status import MemberStatus, RaftStatus, StatusChange
from utils.raft.io.storage import FileStorage, Storage
from utils.raft.io.suspicion import Suspicion
from utils.raft.io.transport import GrpcTransport, Transport
from utils.raft.state_machine import StateMachine
from utils.rpc.server import RpcServer
from utils.rpc.transport import Credentials
from utils.runtime.retries import keep_running
from utils.runtime.tasks import Tasks

log = get_logger()

# Limits the entries applied per round, so that replaying a long log after a restart does not delay heartbeats.
LIMITS = CoreLimits(committed_per_ready=256)


class RaftNode:
    """One member of a Raft cluster, with its disk, its connections and its state machine.

    Use a node from one event loop only. Stop the node before its RPC server, so that it can transfer its leadership.

    A node ends the process without any clean-up if it cannot continue safely. The exit status is 74 after a failed
    write, 78 if its data needs a later release, and 70 if the state machine raises any other error.
    """

    def __init__(
        self,
        config: RaftConfig,
        machine: StateMachine,
        *,
        credentials: Credentials | None = None,
        storage: Storage | None = None,
        transport: Transport | None = None,
        random_ticks: Callable[[int, int], int] = random.randint,
        limits: CoreLimits = LIMITS,
    ) -> None:
        """The parameters after `credentials` are for tests."""
        self._config = config
        self._credentials = credentials
        directory = Path(config.data_dir) / "raft"
        # A test's own storage may have no directory.
        self._directory = None if storage else directory
        self._file_storage: FileStorage | None = None
        if storage is None:
            storage = self._file_storage = FileStorage(
                directory, cluster_id=config.cluster_id, node_id=config.node_id, recovers=config.recovers
            )
        self._storage = storage
        self._transport = transport or GrpcTransport(
            cluster_id=config.cluster_id, node_id=config.node_id, credentials=credentials
        )
        self._addresses = AddressBook(config.node_id, config.peers)
        self._servicer = RaftServicer(self, cluster_id=config.cluster_id, node_id=config.node_id)
        self._owner = Owner(
            config,
            machine,
            storage=self._storage,
            transport=self._transport,
            addresses=self._addresses,
            random_ticks=random_ticks,
            limits=limits,
        )
        self._suspicion = Suspicion(self._owner.suspect)
        self._tasks = Tasks()
        self._joining: asyncio.Task[None] | None = None
        self._kept_damage: dict[Path, str] = {}
        self._reported_founding_id: int | None = None

    def add_to(self, server: RpcServer) -> None:
        """Serves RaftService and RaftAdminService on `server`."""
        add_servicers(server, self._servicer, RaftAdminServicer(self))
        server.report_problem(self._replication_problem)
        server.report_problem(self._owner.applier.snapshots.problem)
        server.report_recovery(lambda: bool(self.status.doubt))

    async def start(self) -> None:
        """Reads the log and starts the node. With `RaftConfig.join` and an empty disk, it first joins the cluster.

        Raises FormatTooNewError, ConfigError if the log belongs to another node, StorageFullError if it needs a new
        file and the disk is full, and LogDamagedError if `RaftConfig.recovery` is off.
        """
        if self._owner.core is not None:
            raise RuntimeError("a RaftNode starts only once; after a stop, create another one")
        stored = await asyncio.to_thread(self._storage.open)
        is_initial = self._directory is not None and await asyncio.to_thread(
            is_initial_voter, self._config, self._directory, stored
        )
        if self._directory is not None:
            self._kept_damage = await asyncio.to_thread(kept_damage, self._directory)
        self._transport.start(self._addresses)
        self._owner.start(stored, is_initial_voter=is_initial)
        if self._config.join and (self._owner.must_join_first or self.status.doubt >= Doubt.EMPTY):
            self._joining = self._tasks.start(self._join())
        if self._file_storage is not None:
            self._tasks.start(keep_running(self._exit_when_log_is_deleted, self._file_storage))

    async def stop(self) -> None:
        """Stops the node. A leader first transfers its leadership. Proposals in flight raise OutcomeUnknownError."""
        if self._owner.leads and sum(member.is_voter for member in self.members) > 1:
            # The caller may be a cancelled task. Before Python 3.11.3, a timeout in it would cancel the rest of `stop`.
            await self._tasks.start(self._hand_over())
        self._servicer.stop()
        await self._tasks.close()
        await self._owner.stop()
        await self._suspicion.stop()
        await self._transport.close()
        await asyncio.to_thread(self._storage.close)

    async def propose(self, command: bytes, *, term: int | None = None, timeout_s: float) -> Any:
        """Proposes a command, waits until it is committed, and returns the local result of `StateMachine.apply`.

        If `term` is given, the command is proposed in that term or not at all. Raises NotLeaderError,
        ProposalRefusedError, CommandFailedError, ProposalDroppedError or OutcomeUnknownError. A timeout also raises
        OutcomeUnknownError. Only after that error may the command still be applied. A command of more than 1 MiB is
        refused.
        """
        self._owner.leading_core()
        proposal = self._owner.proposals.add(command, term)
        self._owner.wake()
        return await within(timeout_s, proposal.future, "the command was not committed")

    async def read_barrier(self, *, timeout_s: float, allow_follower: bool = False) -> None:
        """Waits until this node has applied everything that was committed before the call, for a linearizable read.

        A follower raises NotLeaderError. With `allow_follower`, it asks the leader for the read index instead, and
        raises that error only if it cannot catch up soon. Raises OutcomeUnknownError after `timeout_s`.
        """
        await within(timeout_s, self._owner.read(allow_follower=allow_follower), "leadership was not confirmed")

    async def transfer_leadership(self, to: str | None = None, *, timeout_s: float) -> None:
        """Transfers leadership to the voter `to`, or to the most up-to-date one. Returns once this node steps down.

        Meanwhile the node is not ready and rejects proposals. Raises NotLeaderError, OutcomeUnknownError after
        `timeout_s`, and TransferFailedError if no node can take over or none does within the maximum election timeout.
        """
        core = self._owner.leading_core()
        term, target = core.current_term, core.transfer_leadership(to)
        self._owner.wake()
        await within(timeout_s, self._taken_over(core, term, target), "leadership was not handed over")

    async def change_membership(self, change: Change, *, timeout_s: float, guard: Guard | None = None) -> None:
        """Returns once the change is committed. If another change is in flight, waits for that one first.

        `guard` may raise an error to prevent the change. It is awaited before each try, and nothing else runs between
        its return and the append. Raises the same errors as `propose`, and MembershipRefusedError if the change is
        invalid.
        """
        await within(timeout_s, self._change(change, guard), "the change of membership was not committed")

    async def take_snapshot(self, *, timeout_s: float) -> int:
        """Waits until a durable snapshot covers all entries applied so far, and returns its last index.

        Raises ProposalRefusedError if the disk is full, SnapshotFailedError, and OutcomeUnknownError after `timeout_s`.
        """
        return await within(timeout_s, self._owner.applier.save_snapshot(), "the snapshot was not written")

    def accept_data_loss(self) -> None:
        """See `RaftCore.accept_data_loss`."""
        log.warning("the operator accepts that this cluster may have lost committed entries")
        self._owner.tell(RaftCore.accept_data_loss)

    @property
    def disk_fault(self) -> str:
        """What was wrong with this node's disk, until the damaged files are deleted. Empty if nothing was."""
        if self._owner.has_replaced_data and not self._kept_damage:
            return f"Its data in {self._config.data_dir} was missing, and it has copied that of its peers."
        return " ".join(text for folder, text in self._kept_damage.items() if folder.exists())

    @property
    def cluster_id(self) -> str:
        return self._config.cluster_id

    @property
    def members(self) -> tuple[MemberStatus, ...]:
        """The members in this node's latest configuration, voters first. Empty until the node has started."""
        core = self._owner.core
        if core is None:
            return ()
        replication, configuration = core.replication, core.configuration
        return tuple(
            MemberStatus(
                node_id,
                address,
                is_voter=node_id in configuration.voters,
                match_index=replication.match_index(node_id) if replication is not None else None,
                is_active=replication.is_active(node_id) if replication is not None else None,
                is_in_doubt=replication is not None and bool(replication.recoveries.doubt_of(node_id)),
            )
            for node_id, address in configuration.members.items()
        )

    @property
    def response_counts(self) -> dict[str, int]:
        """How often each peer has responded to this leader in its term. Empty on other nodes."""
        core = self._owner.core
        return core.replication.response_counts if core is not None and core.replication is not None else {}

    @property
    def snapshot_index(self) -> int:
        """The last index that the newest durable snapshot covers."""
        return self._owner.applier.snapshot_index

    @property
    def status(self) -> RaftStatus:
        """A node that is stopped, or whose disk is full or hangs, reports itself as a follower without a leader."""
        return self._owner.status

    def changed(self) -> Coroutine[Any, Any, None]:
        """Waits until the role, the term, the leader, the readiness or the configuration changes.

        Any change after this call ends the wait, even one that happens before the returned coroutine starts running.
        """
        return self._owner.watch.changed()

    def send_heartbeats(self) -> None:
        """Has a leader ask all its followers for a response now."""

        def make_due(core: RaftCore) -> None:
            if core.replication is not None:
                core.replication.make_heartbeat_due()

        self._owner.tell(make_due)

    async def heard_from_peer(self) -> None:
        """Waits until the node has handled another message, which may have changed `members`."""
        self._owner.has_heard.clear()
        await self._owner.has_heard.wait()

    def changes_after(self, number: int) -> list[StatusChange]:
        """See `StatusWatch.changes_after`."""
        return self._owner.watch.changes_after(number)

    def latest_terms(self, count: int) -> list[int]:
        """See `RaftCore.latest_terms`."""
        return self._owner.core.latest_terms(count) if self._owner.core is not None else []

    def read_log(self, first_index: int, entries_max: int) -> LogPage:
        """With a `first_index` of 0, returns the log's last entries."""
        core = self._owner.core
        if core is None:
            return LogPage()
        first = max(first_index or core.last_index + 1 - entries_max, core.base_index + 1)
        entries = core.entries_between(first, first + entries_max - 1)
        return LogPage(entries, core.base_index, core.last_index, core.commit_index)

    def receive(self, messages: list[RaftMessage], address: str = "") -> None:
        """Queues messages from the peer that advertises `address`. Never blocks.

        The node drops messages until it has read its log and, with RAFT_RECOVERY=off, until it has joined its
        cluster.
        """
        core = self._owner.core
        if core is None:
            return
        if self._joining is not None and not self._joining.done():
            if self._owner.must_join_first:
                return
            if not core.doubt:
                # The node has recovered as the member that it was, so it need not join.
                self._joining.cancel()
        for message in messages:
            if core.is_from_another_founding(message):
                # The core ignores the message, and the sender's address must not replace a member's.
                self._report_other_founding(message)
                continue
            self._transport.heard(message)
            if address:
                self._addresses.heard(message.sender, address)
        self._owner.receive(messages)

    def is_known_non_member(self, sender: str) -> bool:
        """See `RaftCore.is_known_non_member`."""
        core = self._owner.core
        return core is not None and core.is_known_non_member(sender)

    def stream_ended(self, peer: str) -> None:
        """Handles the closing of a stream from `peer`. If `peer` is the leader, checks whether the leader crashed."""
        self._transport.stream_ended(peer)
        address = self._addresses.of(peer)
        if peer == self.status.leader_id and address is not None:
            self._suspicion.stream_ended(peer, address)

    def _replication_problem(self) -> str:
        core = self._owner.core
        if core is None or core.replication is None or not (peers := core.replication.overtaken):
            return ""
        return f"cannot bring {' and '.join(peers)} up to date, because the log grows faster than it can be copied."

    def _report_other_founding(self, message: RaftMessage) -> None:
        if message.founding_id != self._reported_founding_id:
            self._reported_founding_id = message.founding_id
            log.error(
                "this node ignores a peer whose data is from another founding of the cluster", peer=message.sender
            )

    async def _taken_over(self, core: RaftCore, term: int, target: str) -> None:
        while self._owner.leads and core.current_term == term and core.is_handing_over:
            await self.changed()
        # A successful transfer always starts a new term, so an unchanged term means that the transfer failed.
        if core.current_term == term:
            raise TransferFailedError(f"{target} has not taken over in time")

    async def _change(self, change: Change, guard: Guard | None) -> None:
        while True:
            if guard is not None:
                await guard()
            core = self._owner.leading_core()
            try:
                index = core.change_membership(change)
                break
            except MembershipBusyError:
                await self.changed()
        if index > core.commit_index:
            proposal = Proposal(b"", None)
            self._owner.proposals.follow(index, core.current_term, proposal)
            self._owner.wake()
            await proposal.future
        else:
            # The change was made before, unless this node is a deposed leader with an old configuration.
            await self._owner.read(allow_follower=False)

    async def _hand_over(self) -> None:
        """Transfers leadership before a stop, with a short timeout, so that followers need not wait for an election."""
        try:
            await self.transfer_leadership(timeout_s=2 * self._config.election_timeout_ms / 1_000)
        except RaftError as error:
            log.info("the leadership transfer before the stop failed", why=str(error))

    async def _join(self) -> None:
        try:
            await join_cluster(self._config, self._credentials)
        except Exception as error:  # noqa: BLE001 join_cluster retries failed RPCs, so any error here is a bug
            end_process(INVARIANT_BROKEN, "this Raft node cannot join its cluster", error)

    async def _exit_when_log_is_deleted(self, storage: FileStorage) -> None:
        error = await self._owner.disk.until_file_is_lost(storage.check_log_exists)
        end_process(DISK_FAILED, "the log cannot be written", error)
