"""An alternative to RaftNode that keeps the replicated log in etcd.

All nodes follow the log. If there is no leader, each node tries to create the leader key under its own lease. The
revision at which that key was created (etcd's `create_revision`) serves as the term. A new leader first reads the whole
log. The log cannot grow during that read, because the leaders of earlier terms can no longer append. A node stores
nothing on its own disk.
"""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Coroutine
from functools import partial
from typing import Any

import grpc

from utils.etcd.client import EtcdClient
from utils.etcd.config import EtcdConfig
from utils.etcd.errors import EtcdError, EtcdFullError
from utils.etcd.layout import EtcdLeader, Layout, View
from utils.etcd.leader_term import LeaderTerm
from utils.etcd.lease import Lease, wanted_ttl_s
from utils.etcd.problems import Problems
from utils.etcd.replica import CALL_TIMEOUT_S, EtcdReplica
from utils.observe.logging import get_logger
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.pb.servicers import add_servicers
from utils.raft.core.ready import RaftRole
from utils.raft.errors import NotLeaderError, TransferFailedError
from utils.raft.io.failure import FORMAT_TOO_NEW, INVARIANT_BROKEN, end_process
from utils.raft.io.proposals import trial_of, within
from utils.raft.io.servicer import status_to_proto
from utils.raft.io.snapshots import SnapshotSchedule
from utils.raft.io.status import RaftStatus, StatusWatch
from utils.raft.state_machine import StateMachine
from utils.rpc.dispatch import CallContext, GrpcContext
from utils.rpc.server import RpcServer
from utils.runtime.retries import QUICK, keep_running, repeat, retry
from utils.runtime.tasks import Tasks, background
from utils.storage.formats import FormatTooNewError

log = get_logger()

# How many times a follower polls the log per lease period. A watch alone is not enough, because it reports nothing if
# its etcd member is partitioned.
_POLLS_PER_LEASE = 3
# A follower that cannot catch up for a read within this time sends the caller to the leader.
_FOLLOWER_READ_S_MAX = 0.5
_FULL = "etcd is out of space"
_FOLLOWING = "follow its log"


class EtcdNode(raft_pb2_grpc.RaftServiceServicer):
    """A `ConsensusNode` whose log is in etcd.

    Use a node from one event loop only. Stop the node before stopping its RPC server.

    Nodes that use etcd do not send messages to each other, so GetRaftStatus is the only RaftService method they serve.
    """

    def __init__(self, config: EtcdConfig, machine: StateMachine) -> None:
        self._config = config
        self._client = EtcdClient(config.etcd_endpoints, config.etcd_credentials)
        self._layout = Layout(config.cluster_id, config.etcd_namespace)
        schedule = SnapshotSchedule(entries=config.snapshot_entries, log_bytes=config.snapshot_log_bytes)
        self._replica = EtcdReplica(self._client, self._layout, machine, schedule)
        self._trial = trial_of(machine, config.cluster_id)
        self._self = EtcdLeader(config.node_id, config.peers[config.node_id])
        # This node's current term as leader, or None if it is not the leader.
        self._leading: LeaderTerm | None = None
        # The highest term that this node has seen, the leader of that term, and the time of the last successful etcd
        # read.
        self._term = 0
        self._leader: EtcdLeader | None = None
        self._last_read_at = float("-inf")
        # True during a leadership transfer, when this node must not campaign.
        self._abstains = False
        self._is_etcd_full = False
        self._problems = Problems()
        self._etcd_changed = asyncio.Event()
        self._tasks = Tasks()
        self._watch = StatusWatch()

    def add_to(self, server: RpcServer) -> None:
        add_servicers(server, self)
        server.report_problem(lambda: f"cannot write its log, because {_FULL}." if self._is_etcd_full else "")
        server.report_problem(self._problems.problem)
        server.report_problem(self._replica.snapshots.problem)

    async def start(self) -> None:
        self._tasks.start(self._run())
        self._tasks.start(keep_running(retry, self._watch_etcd, on=EtcdError))
        self._tasks.start(
            keep_running(repeat, "checking etcd's space", self._check_space, every_s=self._config.etcd_lease_s)
        )
        self._publish()

    async def stop(self) -> None:
        """Gives up leadership. In-flight proposals fail with OutcomeUnknownError."""
        await self._tasks.close()
        self._leader, self._last_read_at = None, float("-inf")
        self._publish()
        await self._client.close()

    async def propose(self, command: bytes, *, term: int | None = None, timeout_s: float) -> Any:
        """See `RaftNode.propose`."""
        leading = self._active()
        if term not in (None, leading.term):
            raise self._not_leader()
        return await within(timeout_s, leading.propose(command), "the command was not committed")

    async def read_barrier(self, *, timeout_s: float, allow_follower: bool = False) -> None:
        """See `RaftNode.read_barrier`."""
        if allow_follower and not self.status.ready:
            await within(timeout_s, self._read_as_follower(), "this node did not catch up")
        else:
            await within(timeout_s, self._active().confirm_read(), "leadership was not confirmed")

    async def transfer_leadership(self, to: str | None = None, *, timeout_s: float) -> None:
        """Resigns once no proposal is in flight, and returns when another node leads. That need not be the node `to`.

        Raises NotLeaderError, or TransferFailedError if no node takes over within one lease period. This node may then
        be elected again in a later term.
        """
        leading = self._active()
        leading.is_resigning = True
        self._abstains = True
        self._publish()
        try:
            async with asyncio.timeout(min(timeout_s, self._config.etcd_lease_s)):
                await leading.drained()
                leading.resigned.set()
                while self._term == leading.term or self._leader is None:
                    await self.changed()
        except TimeoutError:
            raise TransferFailedError("no other node took over in time") from None
        finally:
            leading.resigned.set()
            self._abstains = False
            self._etcd_changed.set()

    @property
    def status(self) -> RaftStatus:
        """Reports no leader if etcd has been unreachable for a whole lease period."""
        leading = self._leading
        if leading is None:
            leads = is_ready = False
            term = self._term
            # A read can take longer than a lease period on a slow link. Its probes show that etcd is reachable.
            reached_at = max(self._last_read_at, self._client.probed_at)
            is_stale = time.monotonic() - reached_at > self._config.etcd_lease_s
            leader = None if is_stale else self._leader
        else:
            leads = leading.lease.is_held
            is_ready = leads and not leading.is_resigning
            term = leading.term
            leader = self._self if leads else None
        return RaftStatus(
            node_id=self._config.node_id,
            role=RaftRole.LEADER if leads else RaftRole.FOLLOWER,
            term=term,
            leader_id=leader.node_id if leader is not None else None,
            leader_address=leader.address if leader is not None else None,
            commit_index=self._replica.last_applied,
            last_applied=self._replica.last_applied,
            last_log_index=self._replica.last_applied,
            ready=is_ready,
        )

    def changed(self) -> Coroutine[Any, Any, None]:
        """See `RaftNode.changed`."""
        return self._watch.changed()

    async def _read_as_follower(self) -> None:
        """Takes the read index from etcd instead of the leader, because a command is committed once it is in etcd."""
        if self.status.leader_id is None:
            raise self._not_leader()
        try:
            async with asyncio.timeout(_FOLLOWER_READ_S_MAX):
                response = await self._client.txn(self._layout.read_index(), timeout_s=CALL_TIMEOUT_S)
                read_index = self._layout.confirmed(response)
                assert read_index is not None, "a transaction without conditions succeeds"
                if read_index > self._replica.last_applied:
                    # The watch may be late.
                    self._etcd_changed.set()
                    await self._replica.applied(read_index)
        except (EtcdError, TimeoutError):
            raise self._not_leader() from None

    async def _run(self) -> None:
        try:
            await repeat("following etcd", self._follow_and_campaign, every_s=0, survives=EtcdError, backoff=QUICK)
        except FormatTooNewError as error:
            where = f"entry {self._replica.last_applied + 1} or the snapshot of {self._config.cluster_id} in etcd"
            end_process(FORMAT_TOO_NEW, "this node on etcd cannot continue", error.at(where))
        except Exception as error:  # noqa: BLE001 a lost log, a broken invariant, or a state machine that raised
            end_process(INVARIANT_BROKEN, "this node on etcd cannot continue", error)

    async def _follow_and_campaign(self) -> None:
        try:
            await self._follow()
            await self._campaign()
        except EtcdError as error:
            self._problems.failed(_FOLLOWING, error)
            raise
        finally:
            # While etcd is unreachable, what this node knows of the leader expires.
            self._publish()

    async def _follow(self) -> None:
        """Follows the log until this node can run for leader.

        It can run once there is no leader, its replica is up to date, and it is not transferring leadership.
        """
        while True:
            self._etcd_changed.clear()
            view = await self._look()
            if view.head > self._replica.last_applied:
                continue
            if view.leader == self._self:
                # This node's previous process exited without revoking its lease, so its leader key is still in etcd.
                await self._client.txn(self._layout.depose(view.term), timeout_s=CALL_TIMEOUT_S)
                continue
            if view.leader is None and not self._abstains:
                return
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self._config.etcd_lease_s / _POLLS_PER_LEASE):
                    await self._etcd_changed.wait()

    async def _look(self) -> View:
        requested_at = time.monotonic()
        view = await self._replica.look()
        self._last_read_at = requested_at
        self._problems.clear(_FOLLOWING)
        self._term, self._leader = max(self._term, view.term), view.leader
        self._publish()
        return view

    async def _campaign(self) -> None:
        """Tries to become the leader, and on success leads until the term is over."""
        ttl_s = wanted_ttl_s(self._client, self._config.etcd_lease_s)
        lease = await Lease.grant(self._client, ttl_s)
        try:
            request = self._layout.campaign(self._self, lease.id)
            response = await self._client.txn(request, timeout_s=CALL_TIMEOUT_S)
            term = self._layout.term_won(response, lease.id)
            if term is None or not lease.is_held:
                return
            await self._catch_up(lease)
            if lease.is_held:
                await self._lead(lease, term, has_long_lease=ttl_s > self._config.etcd_lease_s)
        finally:
            await lease.revoke()

    async def _catch_up(self, lease: Lease) -> None:
        """Applies all entries of earlier terms, while keeping the lease alive."""
        async with background(lease.keep_alive()):
            while lease.is_held and (await self._look()).head > self._replica.last_applied:
                pass

    async def _lead(self, lease: Lease, term: int, *, has_long_lease: bool) -> None:
        leading = LeaderTerm(
            self._client, self._layout, self._replica, lease, term, problems=self._problems, trial=self._trial
        )
        move_keys = partial(self._change_lease, term)
        shorten = partial(lease.keep_alive_and_shorten, self._config.etcd_lease_s, move_keys)
        self._term, self._leading = term, leading
        self._publish()
        try:
            await leading.run(shorten if has_long_lease else lease.keep_alive)
        finally:
            self._leading, self._leader = None, None
            leading.close(self._not_leader())
            self._publish()
            log.info("this node no longer leads", term=term)

    async def _change_lease(self, term: int, lease_id: int) -> bool:
        request = self._layout.change_lease(term, self._self, lease_id)
        return (await self._client.txn(request, timeout_s=CALL_TIMEOUT_S)).succeeded

    async def _watch_etcd(self) -> None:
        """Sets `_etcd_changed` whenever the log grows or the leader changes. Ends only with an EtcdError."""
        changes = self._client.watch(self._layout.watch_start, self._layout.watch_end)
        async with contextlib.aclosing(changes):
            async for _ in changes:
                self._etcd_changed.set()

    async def _check_space(self) -> None:
        """Finds out whether etcd accepts writes, so that an idle cluster notices too.

        A full etcd still renews leases and serves reads, so the leader stays. Each probe is an entry in etcd's own log,
        so a follower leaves it to its leader.
        """
        try:
            if self._leading is not None or self._leader is None:
                await self._client.txn(self._layout.probe_space(), timeout_s=CALL_TIMEOUT_S)
            self._is_etcd_full = False
        except EtcdFullError:
            self._is_etcd_full = True
        except EtcdError:
            # The last result stands. A member does not respond while it is being defragmented.
            pass

    def _active(self) -> LeaderTerm:
        """Returns the term that this node is leading. Raises NotLeaderError."""
        leading = self._leading
        if leading is None or leading.is_resigning or not leading.lease.is_held:
            raise self._not_leader()
        return leading

    def _not_leader(self) -> NotLeaderError:
        status = self.status
        if status.leader_id == status.node_id:
            # This node is transferring leadership, so there is no leader to redirect to.
            return NotLeaderError(None, None)
        return NotLeaderError(status.leader_id, status.leader_address)

    def _publish(self) -> None:
        self._watch.publish(self.status)

    async def Deliver(
        self, request_iterator: AsyncIterator[raft_pb2.MessageBatch], context: GrpcContext
    ) -> raft_pb2.StreamEnd:
        await context.abort(grpc.StatusCode.UNIMPLEMENTED, "this cluster's log is in etcd")
        raise AssertionError("aborted")

    async def GetRaftStatus(
        self, request: raft_pb2.GetRaftStatusRequest, context: CallContext
    ) -> raft_pb2.GetRaftStatusResponse:
        response = status_to_proto(self.status, self._config.cluster_id)
        response.storage_problem = _FULL if self._is_etcd_full else ""
        return response
