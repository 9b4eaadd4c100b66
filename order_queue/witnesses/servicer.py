"""CrossCheckService: reports the verdict, and continues after a loss that the owner accepts."""

from collections.abc import Collection, Iterator
from datetime import UTC, datetime
from typing import Final

import msgspec
from msgspec.structs import replace

from order_queue import log_format, queue_commands as commands
from order_queue.completed.retention import is_captured
from order_queue.records.record_store import STORE_ERRORS
from order_queue.replica import RAFT_TIMEOUT_S, partly_done
from order_queue.witnesses import rules
from order_queue.witnesses.cross_check import CrossCheck
from order_queue.witnesses.rules import Heard
from utils.cluster.witnesses import ACCEPTABLE, KEY, POSTGRES, names
from utils.domain.order_number import order_number
from utils.domain.order_record import OrderRecord
from utils.identity import spiffe
from utils.identity.permissions import DB_NODE, ORCHESTRATOR, ORDER_EXECUTOR, ORDER_QUEUE, PAYMENT
from utils.observe.logging import get_logger
from utils.pb import witness_pb2 as pb, witness_pb2_grpc
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, InvalidArgument, PermissionDenied, Unavailable
from utils.storage.formats import ForeignFormatError
from utils.two_phase_commit.convert import attempt_from_proto

log = get_logger()

# Customers may have the numbers of orders that no other store has seen, so this many more are skipped.
SKIPPED_INDEXES: Final = 100_000
_PAGE: Final = 100
_MISSING: Final = {
    DB_NODE: "The database lacks its latest changes of books, prices, stock and settings, and the stock of the latest "
    "orders was not deducted. Import your settings again, then the missing books, and count the stock. "
    "If you cancel an earlier order, count its books again, because their copies may not return by themselves.",
    ORDER_EXECUTOR: "The executors' old decisions are lost. A completed order does not need them.",
    KEY: "The shop now has a new key. The addresses of earlier orders cannot be read unless DELIVERY_KEY encrypted "
    "them, their links no longer work, and a repeated checkout is a new order. Their reasons, tracking links and "
    "discount codes are shown as unreadable unless you had set your own TEXT_KEY. Copy an old backup now, because the "
    "schedule will replace those that have the old key.",
}


class CrossCheckServicer(witness_pb2_grpc.CrossCheckServiceServicer):
    def __init__(self, check: CrossCheck) -> None:
        self._check = check
        self._machine = check.machine

    async def CrossCheck(self, request: pb.CrossCheckRequest, context: CallContext) -> pb.Verdict:
        _check_claim(request, context.caller)
        check = self._check
        status = self._check.node.status
        if request.without_leader and status.leader_id is None:
            heard, unreachable = await check.collect()
            findings = list(rules.about_database(heard))[:1]
            return pb.Verdict(findings=findings, unreachable=[ORDER_QUEUE, *unreachable])
        is_new_key = request.takes_orders and request.key != check.key
        if request.takes_orders:
            check.key = request.key
        verdict = pb.Verdict()
        with raft_errors():
            verdict.CopyFrom(await check.verdict(fresh=request.fresh or is_new_key or not status.ready))
        if request.key != check.key and all(finding.store != KEY for finding in verdict.findings):
            verdict.findings.extend(rules.about_key(check.identity, request.key))
        is_key_unchecked = bool(request.key) and not check.identity.version and DB_NODE in verdict.unreachable
        verdict.is_open &= not verdict.findings and not is_key_unchecked
        return verdict

    async def AnnounceQueueLoss(
        self, request: pb.AnnounceQueueLossRequest, context: CallContext
    ) -> pb.AnnounceQueueLossResponse:
        """The database and PostgreSQL each store the announcement, so it holds for any next leader that hears one."""
        heard, unreachable = await self._check.collect()
        if unreachable:
            raise FailedPrecondition(f"{names(unreachable)} must work first, so that no order number is used twice")
        # A database that has lost data stops the shop anyway, and must stay unchanged.
        if DB_NODE in heard and not any(rules.about_database(heard)):
            identity = msgspec.json.encode(replace(rules.identity_in(heard, DB_NODE), is_queue_recovering=True))
            settle = pb.SettleRequest(identity=identity.decode(), replaces=heard[DB_NODE].identity)
            await self._check.stubs[DB_NODE].Settle(settle, timeout=RAFT_TIMEOUT_S)
        await self._announce_to_postgres(heard)
        return pb.AnnounceQueueLossResponse()

    async def AcceptStoreLoss(
        self, request: pb.AcceptStoreLossRequest, context: CallContext
    ) -> pb.AcceptStoreLossResponse:
        if not request.stores or not set(request.stores) <= set(ACCEPTABLE):
            raise InvalidArgument(f"the stores are {', '.join(ACCEPTABLE)}")
        try:
            with raft_errors():
                async with self._check.lock:
                    verdict, heard = await self._check.examine(with_all_orders=True)
                    self._require_acceptable(request.stores, verdict, heard)
                    stores = _possibly_lost(request.stores, verdict)
                    if not stores:
                        return pb.AcceptStoreLossResponse()
                    with partly_done():
                        accepted = await self._accept(stores, verdict, heard)
                        await self._check.examine()
        except STORE_ERRORS as error:
            raise Unavailable(f"PostgreSQL is unavailable: {error}") from None
        log.warning("the owner has accepted a loss", stores=sorted(stores), missing=list(accepted.missing))
        return accepted

    async def _announce_to_postgres(self, heard: Heard) -> None:
        postgres = self._check.postgres
        if postgres is None or not rules.postgres_knows_shop(heard):
            return
        marks = heard[POSTGRES]
        identity = replace(rules.identity_in(heard, POSTGRES), is_queue_recovering=True)
        text = rules.with_note(identity, rules.noted_writes(marks))
        try:
            await postgres.write_marks(text, identity.version, marks.queue_index, marks.database_index)
        except STORE_ERRORS as error:
            raise Unavailable(f"PostgreSQL is unavailable: {error}") from None

    async def _accept(self, stores: Collection[str], verdict: pb.Verdict, heard: Heard) -> pb.AcceptStoreLossResponse:
        """The identity is stored last, so the shop stays stopped if a step fails."""
        check = self._check
        if DB_NODE in stores and not rules.postgres_knows_shop(heard):
            # No store is left that would know of a recovery of the queue, so numbers are skipped in any case.
            stores = {*stores, ORDER_QUEUE}
        missing = await self._recover_queue(heard) if ORDER_QUEUE in stores else []
        interrupted = self._interrupted(heard)
        if ORDER_EXECUTOR in stores:
            stranded = _stranded(interrupted, verdict, heard)
            await check.stubs[ORDER_EXECUTOR].Settle(pb.SettleRequest(interrupted=stranded), timeout=RAFT_TIMEOUT_S)
            check.claims.forget_epoch()
            rejected = [order for order in stranded if not order.is_committed]
            if rejected:
                missing.append(f"These orders were interrupted, and are rejected: {_numbers(rejected)}.")
        reached = self._machine.last_command
        if reached is None:
            reached = check.node.status.last_applied + self._machine.skipped
        identity = replace(
            check.identity,
            # The new version must replace both copies.
            version=max(rules.identity_in(heard, store).version for store in (DB_NODE, POSTGRES)) + 1,
            key=check.key if KEY in stores else check.identity.key,
            accepted=check.identity.accepted | dict.fromkeys(stores, reached),
            is_queue_recovering=False,
        )
        if KEY in stores and identity.key == check.identity.key:
            stores = set(stores) - {KEY}
        # A live shop would sell copies that are gone, or pack orders that have left.
        must_catch_up = self._machine.is_live and (DB_NODE in stores or ORDER_QUEUE in stores)
        await check.store(identity, heard, interrupted if DB_NODE in stores else (), must_catch_up=must_catch_up)
        missing += [text for store, text in _MISSING.items() if store in stores]
        return pb.AcceptStoreLossResponse(missing=missing, must_catch_up=must_catch_up)

    def _require_acceptable(self, stores: Collection[str], verdict: pb.Verdict, heard: Heard) -> None:
        """Raises FailedPrecondition unless every witness was heard, and `stores` covers all that they found."""
        others = [finding.cause for finding in verdict.findings if finding.store not in stores]
        if others:
            raise FailedPrecondition(f"there is another problem. {' '.join(others)} `bookstore audit` names the remedy")
        unheard = verdict.unreachable or [store for store in self._check.stubs if store not in heard]
        if unheard:
            raise FailedPrecondition(f"{names(unheard)} must run in this version, so that no number is used twice")
        if ORDER_EXECUTOR in stores and PAYMENT not in heard and self._interrupted(heard):
            raise FailedPrecondition("the payment service must run, so that no order that it has charged is rejected")
        if KEY in stores and not self._check.key:
            raise FailedPrecondition("the orchestrator must run, because the shop adopts its key")

    async def _recover_queue(self, heard: Heard) -> list[str]:
        """Skips the numbers that may be in use, and restores the orders that PostgreSQL has."""
        first = self._highest_index(heard) + SKIPPED_INDEXES
        # A counter could be lost too, so the series is named after the time, like that of a restore.
        series = f"{datetime.now(UTC):%y%m%d%H%M%S}"
        identity = self._check.identity
        test_below = identity.test_below if identity.version else self._machine.test_below
        resume = commands.Resume(first, series, test_below)
        await self._resume(resume)
        # The orders may have the formats of that level.
        await self._check.restore_level()
        restored = await self._restore_orders(heard)
        lost = [order for order in _known_orders(heard) if rules.lacks(self._machine, order)]
        return [
            f"Orders that the queue restored from PostgreSQL: {restored:,}.",
            f"These orders are lost: {_numbers(lost)}." if lost else "No other store knows an order that is lost.",
            "An order or a change that had not reached PostgreSQL may be lost without a trace.",
            f"New orders have numbers above {order_number(first)}. New invoices and credit notes have series {series}.",
        ]

    async def _resume(self, resume: commands.Resume) -> None:
        """Raises FailedPrecondition, and changes nothing, if a checkout alone would continue with a shop's stores."""
        try:
            if self._check.postgres is not None:
                await self._check.postgres.page(0, 1)
            await self._propose(resume)
        except ForeignFormatError as error:
            raise FailedPrecondition(str(error)) from None

    def _highest_index(self, heard: Heard) -> int:
        """Returns the highest index of the queue's log that any store has seen."""
        indexes = [self._check.node.status.last_applied + self._machine.skipped]
        indexes += self._check.identity.accepted.values()
        indexes += [order.position for order in _known_orders(heard)]
        for marks in heard.values():
            indexes += [marks.queue_index, marks.finished_below]
        return max(indexes)

    async def _restore_orders(self, heard: Heard) -> int:
        """Returns the number of orders that the queue has adopted from PostgreSQL."""
        postgres = self._check.postgres
        if postgres is None:
            return 0
        # The orders in PostgreSQL's marks come last, so that the finding stays if this is interrupted.
        last_ids = {order.order_id for order in heard[POSTGRES].orders}
        last: list[OrderRecord] = []
        restored = 0
        after = 0
        while records := await postgres.page(after, _PAGE):
            last += [record for record in records if record.order_id in last_ids]
            restored += await self._adopt([record for record in records if record.order_id not in last_ids])
            after = records[-1].position
        return restored + await self._adopt(last)

    async def _adopt(self, records: list[OrderRecord]) -> int:
        """An order with open work goes back into memory, even if it was evicted. Of any other, the id suffices."""
        active = []
        ids = []
        for record in records:
            known = pb.KnownOrder(order_id=record.order_id, changed_index=record.changed_index)
            is_lacking = rules.lacks(self._machine, known)
            if is_lacking and is_captured(record):
                # Payment may have lost the same orders.
                self._check.captured_ids = [record.order_id]
            if self._machine.has_open_work(record) and (is_lacking or self._machine.is_evicted(record.order_id)):
                active.append(record)
            elif is_lacking:
                ids.append(record.order_id)
        if active or ids:
            await self._propose(commands.Adopt(tuple(active), tuple(ids)))
        return len(active) + len(ids)

    def _interrupted(self, heard: Heard) -> list[pb.KnownOrder]:
        """Returns each pending order whose commit had begun, with its committed or highest attempt."""
        orders = [order for order in _known_orders(heard) if order.HasField("attempt")]
        orders.sort(key=lambda order: (order.is_committed, attempt_from_proto(order.attempt)))
        return list({it.order_id: it for it in orders if self._machine.is_pending(it.order_id)}.values())

    async def _propose(self, command: commands.Resume | commands.Adopt) -> None:
        await self._check.node.propose(log_format.encode(command), timeout_s=RAFT_TIMEOUT_S)


def _check_claim(request: pb.CrossCheckRequest, caller: spiffe.Identity | None) -> None:
    """With `takes_orders` and a wrong key, any caller could stop the shop. `caller` is None without TLS."""
    if request.takes_orders and caller is not None and caller.service != ORCHESTRATOR:
        raise PermissionDenied(f"{caller.uri} takes no orders: only the orchestrator may set takes_orders")


def _possibly_lost(stores: Collection[str], verdict: pb.Verdict) -> set[str]:
    """Leaves out the stores that a verdict without findings shows to be intact.

    `cluster recover` announces the queue's loss, which makes a finding. A recovered database or decision log may have
    none, and must still settle the orders that were interrupted.
    """
    return set(stores) if verdict.findings else set(stores) - {ORDER_QUEUE, KEY}


def _stranded(interrupted: list[pb.KnownOrder], verdict: pb.Verdict, heard: Heard) -> list[pb.KnownOrder]:
    """Returns the orders that the executors cannot complete by themselves.

    If no witness has accused them, they are already working again. They can then complete every undecided order, unless
    a participant has seen an attempt from a higher epoch.
    """
    if any(finding.store == ORDER_EXECUTOR for finding in verdict.findings):
        return interrupted
    epoch = heard[ORDER_EXECUTOR].epoch
    return [order for order in interrupted if order.is_committed or order.attempt.epoch > epoch]


def _known_orders(heard: Heard) -> Iterator[pb.KnownOrder]:
    for marks in heard.values():
        yield from marks.orders


def _numbers(orders: Collection[pb.KnownOrder]) -> str:
    return ", ".join(map(order_number, sorted({order.position for order in orders})))
