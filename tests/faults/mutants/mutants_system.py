"""Mutants that the simulator of the whole system must find. See tests/faults/simulation/mutation.py."""

import asyncio
from collections.abc import Collection
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from bookstore.shop.extensions.order_queue import log_format
from bookstore.shop.extensions.order_queue.servicer import ShopQueueServicer
from db_node.database_machine import DatabaseMachine
from db_node.keyspace import Keyspace
from order_queue.claims import Claims
from order_queue.queue_core import QueueCore
from order_queue.replica import QueueReplica
from order_queue.snapshot_format import CapturedState
from payment.rebuild import CommitReader
from tests.faults.simulation.mutation import mutant
from utils.pb import order_queue_pb2 as pb
from utils.rpc.cluster import ClusterChannel, _is_worth_retrying
from utils.rpc.detours import Route
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import ResourceExhausted, ServiceError, Unreachable
from utils.rpc.stream import Stream
from utils.runtime.retries import Backoff
from utils.storage.disk_watcher import DiskWatcher
from utils.storage.format_levels import NEWEST_LEVEL
from utils.two_phase_commit.fenced_log import FencedLog
from utils.two_phase_commit.io.journal import Journal
from utils.two_phase_commit.messages import ResolutionKind
from utils.two_phase_commit.watermark import Watermark

_AIMED = "tests/faults/system/test_sample.py::test_the_guarantees_hold_under_aimed_faults_with_small_thresholds"
_ONE_AIM = "tests/faults/system/test_aimed.py::test_the_shop_recovers_from_a_fault"
_MOMENT = "tests/faults/system/test_aimed.py::test_a_fault_meets_its_moment_and_does_no_harm"
_CELL = "tests/faults/system/test_sample.py::test_a_lasting_fault_does_not_stop_the_shop_and_status_names_it"


@mutant(killer=f"{_ONE_AIM}[after_an_acknowledgement]")
def acknowledges_without_a_commit(patch: pytest.MonkeyPatch) -> None:
    """Mutant: Enqueue acknowledges an order after 0.25 s without a commit, so a power failure loses the order."""
    enqueue = ShopQueueServicer.Enqueue

    async def hasty(self: ShopQueueServicer, request: pb.EnqueueRequest, context: CallContext) -> pb.EnqueueResponse:
        call = asyncio.create_task(enqueue(self, request, context))
        await asyncio.wait([call], timeout=0.25 + request.wait_ms / 1_000)
        if call.done():
            return call.result()
        order = request.order
        record = pb.OrderRecord(order_id=order.order_id, state=pb.OrderRecord.STATE_PENDING, order=order)
        return pb.EnqueueResponse(record=record)

    patch.setattr(ShopQueueServicer, "Enqueue", hasty)


@mutant(killer=f"{_ONE_AIM}[before_a_response]")
def forgets_an_earlier_delivery(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a channel never reports an unknown outcome, so a customer who has "ordered nothing" is charged."""
    call = ClusterChannel.call

    async def certain(self: ClusterChannel, *arguments: Any, **options: Any) -> bytes:
        try:
            return await call(self, *arguments, **options)
        except ServiceError as error:
            error.outcome_unknown = False
            raise

    patch.setattr(ClusterChannel, "call", certain)


@mutant(killer=f"{_ONE_AIM}[before_a_response]")
def takes_a_reset_for_no_delivery(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a request whose connection broke counts as not delivered, although only its response was lost."""
    patch.setattr(Unreachable, "outcome_unknown", property(lambda _: False, lambda *_: None))


@mutant(killer=_AIMED)
def pages_a_snapshot_without_evicted_ids(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a paged snapshot omits the ids of evicted orders, so a restarted queue no longer knows them."""
    encode = CapturedState.encode_paged
    patch.setattr(CapturedState, "encode_paged", lambda self: encode(replace(self, evicted=[])))


@mutant(killer=f"{_ONE_AIM}[before_the_first_response]")
def trusts_an_unanswered_stream(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the first request on a connection counts as not delivered if its response is lost."""
    close = Stream.close

    def close_as_unconnected(self: Stream, *why: str, timed_out: bool = False) -> None:
        has_connected = self.has_connected
        self.has_connected = self._has_response
        close(self, *why, timed_out=timed_out)
        self.has_connected = has_connected

    patch.setattr(Stream, "close", close_as_unconnected)


@mutant(killer=f"{_ONE_AIM}[along_an_order]")
def keeps_the_claims_of_a_lost_response(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a poll releases no claims of its epoch, so an order whose Dequeue response is lost stays pending."""
    begin = Claims.begin

    def keeping(self: Claims, executor_id: str, epoch: int, held: Collection[str]) -> int:
        return begin(self, executor_id, epoch, self.held.union(held) if epoch == self.epoch else held)

    patch.setattr(Claims, "begin", keeping)


@mutant(killer=f"{_ONE_AIM}[before_a_vote]")
def takes_the_watermark_from_the_head(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a small order that a larger one has overtaken counts as completed, and can never be prepared."""

    def below_the_head(self: QueueCore, next_position: int, _claimed: object) -> Watermark:
        return Watermark(next((record.position for record in self.first_pending(1)), next_position))

    patch.setattr(QueueCore, "completed", below_the_head)


@mutant(killer=f"{_CELL}[raft/node/payment.leader/silent]")
def does_not_sync_the_journal(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a power failure loses payments that the journal has committed."""
    create = Journal.__init__

    def create_unsynced(self: Journal, *arguments: Any, **options: Any) -> None:
        create(self, *arguments, **options)
        self.database.execute("PRAGMA synchronous = NORMAL")

    patch.setattr(Journal, "__init__", create_unsynced)


@mutant(killer=f"{_CELL}[raft/link/order_executor.leader-payment.leader/cut]")
def takes_only_one_detour(patch: pytest.MonkeyPatch) -> None:
    """Mutant: routes are never compared again after a detour, so the link's second failure stops the shop."""
    find = Route._fastest_relay

    async def find_and_stop(self: Route) -> str:
        relay = await find(self)
        if self._health.relay and not relay:
            self._health.relay = ""
            await asyncio.Event().wait()
        return relay

    patch.setattr(Route, "_fastest_relay", find_and_stop)


@mutant(killer="tests/faults/system/test_services.py::test_the_shop_recovers_in_time_from_a_long_outage")
def backs_off_without_a_limit(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the recovery from an outage takes about as long as the outage."""
    patch.setattr(Backoff, "delay_s", lambda self, failures: self.first_s * 2.0 ** (failures - 1))


@mutant(killer=f"{_CELL}[raft/disk/payment.leader/full]")
def calls_a_disk_full_forever(patch: pytest.MonkeyPatch) -> None:
    """Mutant: `status` reports a full disk after the owner has made room."""
    write_completed = DiskWatcher.write_completed

    def stay_full(self: DiskWatcher) -> None:
        was_full = self.is_full
        write_completed(self)
        self.is_full = was_full

    patch.setattr(DiskWatcher, "write_completed", stay_full)


@mutant(killer=f"{_ONE_AIM}[beside_a_deposed_queue_leader]")
def ready_leader_skips_the_barrier(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader of the queue denies the orders that its successor has acknowledged."""
    confirm = QueueReplica.confirm_leadership

    async def confirm_unless_ready(self: QueueReplica, context: CallContext | None) -> None:
        if not self.node.status.ready:
            await confirm(self, context)

    patch.setattr(QueueReplica, "confirm_leadership", confirm_unless_ready)


@mutant(killer=f"{_ONE_AIM}[before_a_vote]")
def takes_undecided_for_aborted(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a participant in doubt aborts an attempt that the coordinator then commits."""
    kinds = SimpleNamespace(COMMITTED=ResolutionKind.COMMITTED, UNDECIDED=None)
    patch.setattr("utils.two_phase_commit.io.inquiry.ResolutionKind", kinds)


@mutant(killer=f"{_MOMENT}[between_the_votes]")
def rebuilds_without_undecided_orders(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the rebuild of a journal ends before a lost vote leads to a commit, which payment then refuses."""
    restore_page = CommitReader._restore_page

    async def all_settled(self: CommitReader, *arguments: Any) -> object:
        page = await restore_page(self, *arguments)
        page.ClearField("unsettled")
        return page

    patch.setattr(CommitReader, "_restore_page", all_settled)


@mutant(killer=f"{_MOMENT}[after_a_busy_snapshot]")
def restores_no_reservations(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a database node that restores a snapshot frees the copies of prepared orders."""
    create = Keyspace.__init__
    patch.setattr(Keyspace, "__init__", lambda self, stored, _held, position_of: create(self, stored, (), position_of))


@mutant(killer=f"{_MOMENT}[before_a_late_decision]")
def records_the_decision_of_any_epoch(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed Bully leader commits an attempt that its successor has already replaced."""
    record = FencedLog.record
    patch.setattr(FencedLog, "record", lambda self, _epoch, commands: record(self, self.epoch, commands))


@mutant(killer="tests/faults/system/test_aimed.py::test_a_replica_that_restarts_from_its_snapshot_equals_its_peers")
def restores_no_request_ids(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a restarted database node would apply a retried write twice. Until then, only its digest differs."""
    restore = DatabaseMachine.restore

    def restore_without_requests(self: DatabaseMachine, snapshot: bytes) -> None:
        restore(self, snapshot)
        self._requests.clients.clear()

    patch.setattr(DatabaseMachine, "restore", restore_without_requests)


@mutant(killer=f"{_MOMENT}[after_a_busy_snapshot]")
def activates_the_previous_level(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the activation has the wrong version, so a new shop never reaches the newest format level."""
    activation = log_format.activation
    patch.setattr(log_format, "activation", lambda level: activation(min(level, NEWEST_LEVEL - 1)))


@mutant(killer=f"{_MOMENT}[at_a_full_queue]")
def takes_a_refused_retry_for_final(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a customer is told that the queue is full, but the request's first delivery is stored and charged."""

    def trusts_a_refusal(error: ServiceError) -> bool:
        if isinstance(error, ResourceExhausted):
            error.outcome_unknown = False
        return _is_worth_retrying(error)

    patch.setattr("utils.rpc.cluster._is_worth_retrying", trusts_a_refusal)
