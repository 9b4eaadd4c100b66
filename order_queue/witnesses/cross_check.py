"""Collects the stores' marks, publishes the verdict, and keeps the identity and PostgreSQL's marks up to date.

A cluster loses data only while it has no leader. So the queue, the database and the executors each wait for one round
at the start of a term, and no order costs anything. A round also runs every few seconds.

| a witness | the shop |
|---|---|
| is slow or down | continues after WITNESS_TIMEOUT_S, and is compared when it returns. Its earlier findings stay. |
| is the database, and the whole queue has just started | waits, because nothing else may have seen the queue before |
| is the database, and PostgreSQL is down too | waits under a new leader, because only they know of a recovery |
| is down at what looks like a first start | waits |
| runs an earlier version | continues without it |
"""

import asyncio
import contextlib
import secrets
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from order_queue.claims import Claims
from order_queue.machine import QueueMachine
from order_queue.records.record_store import STORE_ERRORS
from order_queue.upgrade_gate import activate
from order_queue.wakeups import Wakeups
from order_queue.witnesses import rules
from order_queue.witnesses.marks_store import MarksStore
from order_queue.witnesses.rules import Heard
from utils.cluster.witnesses import ABSTAINS, ACCEPTABLE, KEY, POSTGRES, WITNESS_TIMEOUT_S, Gate, problem_of
from utils.domain.shop_identity import ShopIdentity
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, PAYMENT
from utils.observe import metrics
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import witness_pb2 as pb
from utils.pb.witness_pb2_grpc import WitnessServiceStub
from utils.raft.consensus import Consensus
from utils.raft.errors import RaftError
from utils.rpc.errors import ServiceError
from utils.runtime.tasks import Tasks
from utils.storage.format_levels import FLOOR_LEVEL, NEWEST_LEVEL

log = get_logger()

INTERVAL_S: Final = 5.0
_STOPPED_INTERVAL_S: Final = 1.0
# A log loses its end, so a witness's newest orders show any loss. During a backlog, a witness has thousands of others.
_NEWEST_ORDERS: Final = 256
# The executors hold at most this many orders with the default settings.
_PENDING_MAX: Final = 1_024


class CrossCheck:
    """Runs the rounds in which the queue's leader compares the stores. `gate` is closed while one has lost data."""

    def __init__(
        self,
        node: Consensus,
        machine: QueueMachine,
        claims: Claims,
        wakeups: Wakeups,
        *,
        stubs: dict[str, WitnessServiceStub],
        postgres: MarksStore | None,
    ) -> None:
        """`stubs` has a stub of WitnessService for the database and for the executors."""
        self.node = node
        self.machine = machine
        self.claims = claims
        self.stubs = stubs
        self.postgres = postgres
        self._wakeups = wakeups
        self.gate = Gate(self._problem)
        # Awaited before a new shop gets its identity, so a crash in between repeats it. It may raise RaftError.
        self.on_new_shop: Callable[[], Awaitable[None]] | None = None
        # One round runs at a time.
        self.lock = asyncio.Lock()
        self.identity = ShopIdentity()
        # The fingerprint of the orchestrator's key.
        self.key = ""
        self._verdict = pb.Verdict()
        self._term: int | None = None
        self._rounds = 0
        self._is_starting = True
        self._postgres_heard_in: int | None = None
        self._postgres_reads = Tasks()
        self._postgres_error = ""
        # Payment may have lost an order since it was last asked, and then captured a newer one.
        self.captured_ids: list[str] = []
        metrics.watch_all("bookstore.stores.lost", self._figures)

    async def run(self) -> None:
        while True:
            status = self.node.status
            if status.leader_id not in (None, status.node_id):
                self._is_starting = False
                self.claims.forget_epoch()
            if not status.ready:
                await self.node.changed()
                continue
            with contextlib.suppress(RaftError):
                await self.verdict(fresh=self._term == status.term)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_STOPPED_INTERVAL_S if self.is_stopped() else INTERVAL_S):
                    if self.node.status.term == status.term:
                        await self.node.changed()

    async def close(self) -> None:
        await self.gate.close()
        await self._postgres_reads.close()
        if self.postgres is not None:
            await self.postgres.close()

    def is_stopped(self) -> bool:
        return self.gate.open_term != self.node.status.term

    async def verdict(self, *, fresh: bool) -> pb.Verdict:
        """A `fresh` verdict is from a round that began after the call. Raises RaftError unless this node leads."""
        rounds = self._rounds
        if fresh or self._term != self.node.status.term:
            async with self.lock:
                if (fresh and self._rounds == rounds) or self._term != self.node.status.term:
                    await self.examine()
        return self._verdict

    async def before_recording(self) -> None:
        """New records would hide those that the queue lacks. Raises ConnectionError until they have been compared."""
        if self._postgres_heard_in != self.node.status.term:
            with contextlib.suppress(RaftError):
                await self.verdict(fresh=True)
        if self._postgres_heard_in != self.node.status.term or self.is_stopped():
            raise ConnectionError("PostgreSQL is unreachable, or has not been compared with the queue yet")

    async def examine(self, *, with_all_orders: bool = False) -> tuple[pb.Verdict, Heard]:
        """Runs a round. The caller holds the lock. Raises RaftError."""
        await self.node.read_barrier(timeout_s=WITNESS_TIMEOUT_S)
        self._rounds += 1
        term = self.node.status.term
        heard, unreachable = await self.collect(with_all_orders=with_all_orders)
        # A deposed leader lacks the orders of its successor.
        await self.node.read_barrier(timeout_s=WITNESS_TIMEOUT_S)
        findings = rules.find(heard, self.machine, self.node.status.last_applied + self.machine.skipped)
        stores = {finding.store for finding in findings}
        if self._term == term:
            earlier = (it for it in self._verdict.findings if it.store not in stores and it.store != KEY)
            findings += [it for it in earlier if it.store in unreachable or it.witness in unreachable]
        if DB_NODE in heard or rules.identity_of(heard).version > self.identity.version:
            self.identity = rules.identity_of(heard)
        findings += rules.about_key(self.identity, self.key)
        is_open = not findings and not self._must_wait(heard, unreachable)
        # A queue without orders can be replaced without a finding. UpgradeGate raises a shop that is below the floor.
        if is_open and self.identity.format_level >= FLOOR_LEVEL:
            await self.restore_level()
        if is_open and DB_NODE in heard:
            if self.on_new_shop and self.machine.last_command == 0 and rules.is_first_start(heard, self.machine):
                await self.on_new_shop()
            try:
                await self.store(self._updated(heard), heard)
            except (ServiceError, *STORE_ERRORS) as error:
                log.warning("the shop's marks were not stored; the next round tries again", error=str(error))
        verdict = pb.Verdict(is_open=is_open, findings=findings, unreachable=unreachable)
        if POSTGRES in unreachable:
            verdict.postgres_error = self._postgres_error
        self._publish(verdict, term)
        if POSTGRES in heard:
            self._postgres_heard_in = term
        return verdict, heard

    async def restore_level(self) -> None:
        """Returns a queue that has lost its log to the shop's format level, or to the floor. Raises RaftError."""
        level = max(self.identity.format_level, FLOOR_LEVEL)
        # The activation of a later release's level would crash every node.
        await activate(self.node, self.machine, min(level, NEWEST_LEVEL))

    async def collect(self, *, with_all_orders: bool = False) -> tuple[dict[str, pb.Marks], list[str]]:
        """Returns the marks by store, and the stores that are unreachable. Payment is never waited for.

        The newest orders suffice to detect a loss. The recovery from one needs marks `with_all_orders`.
        """
        request = self._marks_request(with_all_orders=with_all_orders)
        heard, unreachable = await self._ask_witnesses(request)
        if ORDER_EXECUTOR in heard and heard[ORDER_EXECUTOR].HasField("payment"):
            heard[PAYMENT] = heard[ORDER_EXECUTOR].payment
            self.captured_ids = list(request.captured_ids)
        accepted = max(rules.identity_of(heard), self.identity, key=lambda it: it.version).accepted
        for store, marks in heard.items():
            marks.is_behind &= request.approved.position > accepted.get(store, 0)
        if ORDER_EXECUTOR in heard:
            heard[ORDER_EXECUTOR].is_behind |= heard[ORDER_EXECUTOR].epoch < request.epoch
            heard[ORDER_EXECUTOR].is_behind |= await self._has_log_lost_a_commit(heard)
        return heard, sorted(unreachable)

    async def store(
        self,
        identity: ShopIdentity,
        heard: Heard,
        interrupted: Sequence[pb.KnownOrder] = (),
        *,
        must_catch_up: bool = False,
    ) -> None:
        """Stores the identity if it has changed, and the marks. Raises ServiceError or one of STORE_ERRORS.

        Storing a live identity also makes the settings live. They are not if going live was interrupted, or if an
        earlier release returned them to test mode.
        """
        database = heard[DB_NODE]
        stored = rules.identity_in(heard, DB_NODE)
        if identity != stored or (identity.is_live and database.is_in_test_mode):
            if not rules.is_same_version(identity, stored):
                identity = replace(identity, version=identity.version + 1)
            text = msgspec.json.encode(identity).decode()
            request = pb.SettleRequest(
                identity=text, replaces=database.identity, interrupted=interrupted, must_catch_up=must_catch_up
            )
            await self.stubs[DB_NODE].Settle(request, timeout=WITNESS_TIMEOUT_S)
        self.identity = identity
        if self.postgres is not None and (old := heard.get(POSTGRES)) is not None:
            # A node that has restored a snapshot does not know its latest command.
            queue_index = self.machine.last_command or old.queue_index
            if self.machine.is_activation_last:
                # The identity has the level, so a queue without orders can still be replaced, as by one on etcd.
                queue_index = old.queue_index
            is_current = rules.is_same_version(rules.identity_in(heard, POSTGRES), identity)
            database_index = database.database_index or (old.database_index if is_current else 0)
            text = rules.with_note(identity, database.writes)
            if (text, queue_index, database_index) != (old.identity, old.queue_index, old.database_index):
                async with asyncio.timeout(WITNESS_TIMEOUT_S):
                    await self.postgres.write_marks(text, identity.version, queue_index, database_index)

    def _marks_request(self, *, with_all_orders: bool) -> pb.GetMarksRequest:
        request = pb.GetMarksRequest(epoch=self.claims.epoch, captured_ids=self.captured_ids[-1:])
        pending = self.machine.queue.first_pending(_PENDING_MAX if with_all_orders else _NEWEST_ORDERS)
        request.pending_ids.extend(record.order_id for record in pending)
        if not with_all_orders:
            request.orders_max = _NEWEST_ORDERS
        if (sale := self.machine.last_sale) is not None:
            request.approved.order_id = sale.order_id
            request.approved.position = sale.position
            if sale.is_captured:
                request.captured_ids.append(sale.order_id)
        return request

    async def _has_log_lost_a_commit(self, heard: Heard) -> bool:
        """Whether a participant has committed a pending order that the decision log lacks.

        The executors may have decided it just after they listed their orders, so they are asked again for that order.
        """
        order = rules.unlisted_commit(heard, self.machine)
        if order is None:
            return False
        request = pb.GetMarksRequest(approved=order, orders_max=1)
        try:
            marks: pb.Marks = await self.stubs[ORDER_EXECUTOR].GetMarks(request, timeout=WITNESS_TIMEOUT_S)
        except ServiceError:
            # Their next leader waits for a round of its own.
            return False
        return marks.is_behind

    async def _ask_witnesses(self, request: pb.GetMarksRequest) -> tuple[dict[str, pb.Marks], list[str]]:
        heard: dict[str, pb.Marks] = {}
        unreachable: list[str] = []

        async def ask(store: str) -> None:
            try:
                if store == POSTGRES:
                    heard[store] = await self._read_postgres()
                else:
                    heard[store] = await self.stubs[store].GetMarks(request, timeout=WITNESS_TIMEOUT_S)
            except ABSTAINS:
                pass
            except (ServiceError, TimeoutError):
                unreachable.append(store)

        stores = [*self.stubs, *([POSTGRES] if self.postgres else [])]
        await asyncio.gather(*map(ask, stores))
        # A finding names the first witness that objects, which must not depend on who responded first.
        in_sequence = {store: heard[store] for store in reversed(stores) if store in heard}
        return in_sequence, unreachable

    def _must_wait(self, heard: Heard, unreachable: Sequence[str]) -> bool:
        if DB_NODE in unreachable:
            may_be_recovering = self.is_stopped() and not rules.postgres_knows_shop(heard)
            return self._is_starting or may_be_recovering
        return DB_NODE in heard and bool(unreachable) and rules.is_first_start(heard, self.machine)

    def _updated(self, heard: Heard) -> ShopIdentity:
        identity = self.identity
        if (executors := heard.get(ORDER_EXECUTOR)) is not None and executors.election != identity.election:
            waived = {ORDER_EXECUTOR: self.node.status.last_applied + self.machine.skipped}
            accepted = identity.accepted | (waived if executors.is_behind else {})
            identity = replace(identity, election=executors.election, accepted=accepted)
        return replace(
            identity,
            shop_id=identity.shop_id or secrets.token_hex(8),
            key=identity.key or self.key,
            test_below=self.machine.test_below,
            format_level=max(identity.format_level, self.machine.active_level),
        )

    async def _problem(self) -> str:
        try:
            return problem_of(await self.verdict(fresh=False))
        except RaftError as error:
            return str(error)

    async def _read_postgres(self) -> pb.Marks:
        """Raises TimeoutError if it is unreachable. A slow read continues, and no other round waits for it."""

        async def read(postgres: MarksStore) -> pb.Marks | None:
            try:
                marks = await postgres.marks(self.node.status.term)
            except STORE_ERRORS as error:
                # The following lines may quote a row.
                self._postgres_error = str(error).partition("\n")[0]
                return None
            self._postgres_error = ""
            return marks

        if self.postgres is not None and not self._postgres_reads:
            reading = self._postgres_reads.start(read(self.postgres))
            await asyncio.wait([reading], timeout=WITNESS_TIMEOUT_S)
            if reading.done() and (marks := reading.result()) is not None:
                return marks
        raise TimeoutError

    def _publish(self, verdict: pb.Verdict, term: int) -> None:
        if (problem := problem_of(verdict)) and (self._term != term or problem != problem_of(self._verdict)):
            if verdict.findings:
                count("order_queue.alarms")
                log.error("alarm: a store has lost data", why=problem)
            else:
                log.info("waiting for a witness", why=problem)
        was_stopped = self.is_stopped()
        self._verdict = verdict
        self._term = term
        self.gate.open_term = term if verdict.is_open else None
        if verdict.is_open and was_stopped:
            self._is_starting = False
            self._wakeups.wake_all()

    def _figures(self) -> list[metrics.Figure]:
        lost = {finding.store for finding in self._verdict.findings}
        is_current = self.node.status.ready and self._term == self.node.status.term
        return [(int(store in lost), {"store": store}) for store in (*ACCEPTABLE, POSTGRES) if is_current]
