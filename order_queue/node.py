"""Assembles one node of the queue: state machine, consensus, gRPC services and recorder.

A servicer's command passes these parts in turn:

    QueueReplica     proposes it, and turns Raft's errors into RPC errors
    UpgradeGate      raises an old shop to the floor level, and refuses a command whose format is not active yet
    GatedNode        refuses everything while a store is known to have lost data
    consensus        replicates it, and then applies it on every node:
    ObservedMachine  copies the state at an exact log index, so that an audit can compare the replicas
    CountingMachine  counts completed orders for the metrics, and its base WakingMachine wakes the waiting calls
    QueueMachine     changes the state, with queue_core.py for the pending orders
"""

import contextlib
from collections.abc import Coroutine, Iterator
from pathlib import Path

from order_queue import measures
from order_queue.backup.backup_servicer import QueueBackupServicer
from order_queue.claims import Claims
from order_queue.config import QueueConfig
from order_queue.extension import Extension
from order_queue.history_servicer import HistoryServicer
from order_queue.pending_servicer import PendingOrderServicer
from order_queue.queue_commands import Bounds
from order_queue.records.archive_keeper import ArchiveKeeper
from order_queue.records.archive_store import ArchiveStore
from order_queue.records.record_store import RecordStore
from order_queue.records.recorder import OrderRecorder
from order_queue.records.totals import CountingMachine
from order_queue.snapshot_format import SNAPSHOT
from order_queue.texts import TextCipher
from order_queue.upgrade_gate import UpgradeGate, activate
from order_queue.wakeups import Wakeups
from order_queue.witnesses.cross_check import CrossCheck
from order_queue.witnesses.marks_store import MarksStore
from order_queue.witnesses.servicer import CrossCheckServicer
from order_queue.witnesses.stand_in_marks import StandInMarks
from utils.cluster.digest_service import DigestServicer, ObservedMachine
from utils.cluster.engines import claim, consensus_node
from utils.cluster.upgrades import MemberServicer
from utils.cluster.witnesses import GatedNode
from utils.extensions import has_shop, load_extension
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR
from utils.observe import metrics
from utils.observe.logging import get_logger
from utils.pb.servicers import add_servicers
from utils.pb.upgrade_pb2 import Setup
from utils.pb.witness_pb2_grpc import WitnessServiceStub
from utils.raft.consensus import ConsensusNode
from utils.rpc.cluster import ClusterChannel
from utils.rpc.links import Links
from utils.rpc.server import RpcServer
from utils.runtime.retries import keep_running
from utils.runtime.tasks import Service, background
from utils.storage.postgres_stand_in import StandIn

log = get_logger()

# The advice shown to an operator who changes the QUEUE setting on a node that already has data.
_ENGINE_CHANGE_ADVICE = (
    "only a bookstore without orders can switch, because a new queue restarts its positions at 1, so its orders would "
    "be mistaken for completed ones; if there are no orders, stop the queue's nodes"
)


class QueueNode(Service):
    """One process of the queue's cluster. Every node runs the same tasks, and most of them act only on the leader."""

    def __init__(self, config: QueueConfig) -> None:
        self._extension = load_extension("order_queue", Extension)()
        self._rows = self._extension.rows
        self.machine = self._extension.new_machine(ageing=config.ageing, memory_mib=config.memory_mib)
        self.claims = Claims()
        self.wakeups = Wakeups()
        claim(Path(config.data_dir), "engine", "QUEUE", config.engine, _ENGINE_CHANGE_ADVICE)
        topics = self._extension.topics(self.machine)
        self.counting = CountingMachine(self.machine, self.wakeups, topics, lambda: self.consensus.status.ready)
        observed = ObservedMachine(self.counting, self.machine)
        self.consensus: ConsensusNode = consensus_node(config.engine, config, observed)
        measures.watch(self.consensus, self.machine, self.counting)
        self._config = config
        self._stand_in = StandIn(config.postgres_stand_in)
        self._server = RpcServer(f"{config.bind_host}:{config.port}", node_id=config.node_id)
        self.consensus.add_to(self._server)
        add_servicers(self._server, DigestServicer(self.consensus, observed, SNAPSHOT.version))
        self._links = Links(
            self._server,
            peers=config.peers,
            callees=(*config.db_nodes, *config.order_executor),
            leader_address=lambda: self.consensus.status.leader_address,
        )
        self._witnesses: dict[str, ClusterChannel] = {}
        self._check = self._add_cross_check() if config.recovery == "on" and config.db_nodes else None
        if config.recovery == "on" and not config.db_nodes:
            log.warning("DB_NODES is not set, so this node cannot notice that a store has lost its data")
        gated = GatedNode(self.consensus, self._check.gate, gates_reads=True) if self._check else self.consensus
        self._node = UpgradeGate(gated, self.machine, config, has_witnesses=self._check is not None)
        self._server.report_problem(self._node.problem)
        self._before_write = self._check.before_recording if self._check else None
        # This PostgreSQL connection is for reads. The recorder has a separate connection, so long writes do not delay
        # reads.
        self._archive = self._extension.new_archive(config.database_url) if config.database_url else None
        self._keeper: ArchiveKeeper | None = None
        if config.database_url:
            store = ArchiveStore(config.database_url, self._rows, self._before_write)
            self._keeper = ArchiveKeeper(self._node, self.machine, self.wakeups, store)
        texts = TextCipher(config.text_key, config.order_id_key, config.delivery_key)
        if not texts.has_key:
            log.warning("TEXT_KEY is missing, so reasons, tracking links and discount codes are stored unencrypted")
        self._server.report_problem(texts.problem)
        self._server.report_keys(texts.fingerprints)
        member = MemberServicer(self.consensus, texts.fingerprints, Setup(has_shop=has_shop()))
        add_servicers(self._server, self._node, member)
        replica = self._extension.replica_type(
            self._node,
            self.machine,
            self.claims,
            self.wakeups,
            Bounds(config.pending_max, config.unrecorded_max),
            archive=self._archive,
            keeper=self._keeper,
            awaits_postgres=self._stand_in.is_active,
            texts=texts,
        )
        add_servicers(self._server, *self._extension.servicers(replica, config))
        add_servicers(self._server, HistoryServicer(replica), PendingOrderServicer(replica, config.order_executor))
        QueueBackupServicer(self._node, self.machine, self.wakeups).add_to(self._server)

    async def _start_parts(self, stack: contextlib.AsyncExitStack) -> None:
        """Raises LogDamagedError. At the stop, proposals in flight fail with an unknown outcome."""
        stack.push_async_callback(self._links.close)
        for channel in self._witnesses.values():
            stack.push_async_callback(channel.close)
        if self._archive is not None:
            stack.push_async_callback(self._archive.close)
        if self._check is not None:
            stack.push_async_callback(self._check.close)
        # The server stops after the consensus node, which needs it to hand over its leadership.
        stack.push_async_callback(self._server.stop)
        stack.callback(self._redirect_long_polls)
        await self.consensus.start()
        stack.push_async_callback(self.consensus.stop)
        await self._server.start()
        await stack.enter_async_context(background(*self._background_work()))
        stack.push_async_callback(self._server.set_serving, False)

    def _background_work(self) -> Iterator[Coroutine[None, None, None]]:
        config = self._config
        yield self._follow_leadership()
        if self._check is not None:
            yield keep_running(self._check.run)
        yield from self._extension.background_work(config)
        if metrics.is_on():
            store = RecordStore(config.database_url, self._rows) if config.database_url else None
            yield self.counting.keep_complete(self.consensus, store)
        if self._keeper is None:
            log.warning("DATABASE_URL is not set: order records are not written to PostgreSQL")
            return
        yield self._keeper.run()
        recorder = OrderRecorder(
            self._node,
            self.machine,
            self.wakeups,
            RecordStore(config.database_url, self._rows, self._before_write),
            interval_s=config.record_interval_ms / 1_000,
            backoff_s_max=config.record_backoff_ms_max / 1_000,
            keys_remembered_s=config.keys_remembered_s,
            remembered_max=config.remembered_max,
            keeper=self._keeper,
        )
        self._server.report_problem(recorder.problem)
        yield recorder.run()

    def _redirect_long_polls(self) -> None:
        """Sends waiting callers to another node, so that the stopping server does not have to wait for them."""
        self.claims.release_all()
        self.wakeups.wake_all()

    def _add_cross_check(self) -> CrossCheck:
        clusters = {DB_NODE: self._config.db_nodes, ORDER_EXECUTOR: self._config.order_executor}
        self._witnesses = {
            store: ClusterChannel(nodes, origin=self._links.origin) for store, nodes in clusters.items() if nodes
        }
        stubs = {store: WitnessServiceStub(channel) for store, channel in self._witnesses.items()}
        postgres = self._marks_store()
        check = CrossCheck(self.consensus, self.machine, self.claims, self.wakeups, stubs=stubs, postgres=postgres)
        check.on_new_shop = lambda: activate(self.consensus, self.machine)
        self.wakeups.is_stopped = check.is_stopped
        add_servicers(self._server, CrossCheckServicer(check))
        return check

    def _marks_store(self) -> MarksStore | None:
        url = self._config.database_url
        if not url:
            return None
        return StandInMarks(url, self._rows, self._stand_in) if self._stand_in.folder else MarksStore(url, self._rows)

    async def _follow_leadership(self) -> None:
        """Reports the node as healthy while it knows a leader, and releases all claims when it is not the leader."""
        seen: tuple[int, str | None, bool] | None = None
        while True:
            status = self.consensus.status
            now = (status.term, status.leader_id, status.ready)
            if now == seen:
                await self.consensus.changed()
                continue
            seen = now
            # Do not release the claims when this node has just become the leader, because an executor may already have
            # polled it before it became ready.
            if status.leader_id != status.node_id:
                self.claims.release_all()
            self.wakeups.wake_all()
            await self._server.set_serving(status.leader_id is not None)
