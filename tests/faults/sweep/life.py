"""One order lives its whole life with a bug. Then the bug is fixed. This module checks what happens meanwhile."""

import asyncio
import contextlib
import enum
from collections.abc import Awaitable, Callable
from typing import Final, Protocol

from tests.faults.sweep.backups import check_backup
from tests.faults.sweep.stories import Story
from tests.faults.sweep.subject import OWN_BOOK, Subject
from tests.faults.sweep.world import TolerantWorld
from tests.faults.system import faults
from tests.faults.system.added_participant import AddedParticipant
from tests.faults.system.guarantees import check_guarantees
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.system import PAYMENT, QUEUE
from utils.domain.order_number import order_number
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.pb.fulfilment_pb2_grpc import FulfilmentServiceStub
from utils.pb.order_queue_pb2 import OrderRecord
from utils.rpc.errors import ServiceError

# A healthy step takes milliseconds. After this time, the story goes on without it.
_STEP_S: Final = 2.0
# This includes the restart of a process, and its election.
_PATIENCE_S: Final = 20.0
_STATUS_PAUSES_S: Final = (0, 4, 10)
_POLL_S: Final = 0.1
# These orders of the stuck order's book are more than the executors can set aside.
_RIVALS: Final = 6
_EXITS_MAX: Final = 1


class Failure(enum.StrEnum):
    KEEPS_EXITING = "process keeps exiting"
    OTHERS_BLOCKED = "others blocked"
    STATUS_SILENT = "status silent"
    NOT_HEALED = "not healed"
    WRONG_RESULT = "wrong result"
    BACKUP_UNREADABLE = "backup unreadable"
    # These two mean that the case has shown nothing.
    NOT_REACHED = "bug not reached"
    RUN_BROKEN = "run broken"


class Observer(Protocol):
    """A bug or a trace. It is active while it has a subject."""

    subject: Subject | None


class _KeepsExiting(Exception):
    pass


class Life:
    def __init__(self, shop: SimulatedShop, world: TolerantWorld, story: Story, on_restart: Callable[[], None]) -> None:
        self._shop = shop
        self._customers = shop.customers
        self._world = world
        self._story = story
        self._on_restart = on_restart
        self._order = shop.customers.new_order({OWN_BOOK: story.copies}, story.card)
        self._order.request.wait_ms = 1_000
        self._seats = AddedParticipant(shop) if story.has_added_participant else None
        # The order's position in the queue's log, once its customer knows it.
        self._position = 0
        # What `status` said about an order that it did not name.
        self._vague_status: str | None = None
        # The latest reason why a step did not succeed.
        self._why = ""
        self._is_fixed = False
        # Each failure, with its first evidence.
        self.failures: dict[Failure, str] = {}

    async def play(self, observer: Observer) -> None:
        if self._seats:
            await self._seats.add()
        self._shop.events.add("simulator", "PLANTS A BUG", order_id=self._order.order_id)
        observer.subject = Subject(self._shop, self._order)
        with contextlib.suppress(_KeepsExiting):
            await self._live_with_the_bug()
        observer.subject = None
        self._shop.events.add("simulator", "FIXES THE BUG")
        self._is_fixed = True
        self._world.exits.clear()
        self._restart()
        with contextlib.suppress(_KeepsExiting):
            await self._recover()

    async def _live_with_the_bug(self) -> None:
        if self._story.is_cancelled:
            await self._cancel_while_payment_hangs()
        if await self._succeeds(self._await_outcome()):
            await self._succeeds(self._until_recorded(self._order.order_id))
        elif not self._position and await self._succeeds(self._check_not_stored()):
            await self._await_status()
            await self._check_others()
            return
        for _ in range(_RIVALS if self._position and self._order.outcome is None else 1):
            self._customers.add_visitor_with(self._customers.new_order({OWN_BOOK: 1}))
        self._world.request_snapshots()
        await self._check_others()
        self._restart()
        if self._order.is_approved:
            await self._succeeds(self._customers.refund(self._order), _PATIENCE_S / 2)
        self._world.request_snapshots()
        await self._check_others()
        if not await self._succeeds(self._check_completed()):
            await self._await_status()
            # By now, the order's rivals have had time to fill the executors.
            await self._check_others()

    async def _cancel_while_payment_hangs(self) -> None:
        with faults.hung(self._shop.leader(PAYMENT)):
            # This snapshot has a pending order and its hold.
            self._world.request_snapshots()
            if await self._succeeds(self._submit()):
                await self._succeeds(self._customers.cancel(self._order))

    async def _check_others(self) -> None:
        """Check 1: a later order of another book completes, is recorded and is listed."""
        if Failure.OTHERS_BLOCKED in self.failures:
            return
        other = self._customers.new_order({"plenty": 1})
        self._customers.add_visitor_with(other)
        steps: dict[str, Callable[[], Awaitable[object]]] = {
            "completed": lambda: _until(lambda: other.outcome),
            "recorded": lambda: self._until_recorded(other.order_id),
            "listed": lambda: self._until_listed(other.order_id),
        }
        for name, step in steps.items():
            if not await self._succeeds(step(), _PATIENCE_S):
                self._fail(Failure.OTHERS_BLOCKED, f"a later order is not {name}: {self._why}")
                return

    async def _await_status(self) -> None:
        """Check 2: `status` names the order. After a request that has changed nothing, it must only report the bug."""
        why = self._why
        is_refund_refused = self._order.is_refunded and await self._succeeds(self._check_refund_not_stored())
        for pause_s in _STATUS_PAUSES_S:
            await self._succeeds(asyncio.sleep(pause_s), pause_s + _STEP_S)
            status = await self._shop.status()
            if self._order.order_id in status or (self._position and order_number(self._position) in status):
                return
            if is_refund_refused and "raised" in status:
                return
            if not self._position and "raised" in status:
                self._vague_status = status
                return
        self._fail(Failure.STATUS_SILENT, f"{why}, but status says {status!r}")

    async def _recover(self) -> None:
        """Check 3: the order completes or can be cancelled, the stores agree, and a backup restores."""
        if not await self._succeeds(self._complete(), 2 * _PATIENCE_S):
            self._fail(Failure.NOT_HEALED, self._why)
            return
        if not await self._succeeds(self._audit(), 10 * _PATIENCE_S):
            is_stuck = "not within" in self._why or "guarantee 1: [" in self._why
            self._fail(Failure.NOT_HEALED if is_stuck else Failure.WRONG_RESULT, self._why)
        try:
            await check_backup(self._shop)
        except Exception as error:  # noqa: BLE001 any exception makes a backup useless
            self._fail(Failure.BACKUP_UNREADABLE, repr(error))

    async def _complete(self) -> None:
        customers, order = self._customers, self._order
        if self._vague_status is not None and await customers.is_stored(order):
            self._fail(Failure.STATUS_SILENT, f"the order is stored, but status says only {self._vague_status!r}")
        if not await self._succeeds(self._await_outcome(), _PATIENCE_S):
            await customers.cancel(order)
            await self._await_outcome()
        if order.is_refunded:
            await customers.refund(order)
        # The bug may have ended a rival's visit with an error. That customer tries again.
        await customers.until_served()
        for rival in customers.orders:
            if rival.outcome is None:
                await customers._await_outcome(rival, await customers.submit(rival))
        customers.orders.append(order)

    async def _audit(self) -> None:
        complaints = self._world.complaints
        complaints.clear()
        await check_guarantees(self._shop)
        assert not complaints, complaints[0]
        if self._seats:
            await self._seats.check_seats()

    async def _submit(self) -> OrderRecord:
        record = await self._customers.submit(self._order)
        self._position = record.position
        return record

    async def _await_outcome(self) -> None:
        if self._order.outcome is None:
            await self._customers._await_outcome(self._order, await self._submit())

    async def _check_not_stored(self) -> None:
        assert not await self._customers.is_stored(self._order), "the order is stored"

    async def _check_refund_not_stored(self) -> None:
        assert not (await self._customers.look_up(self._order)).HasField("refund"), "the refund is stored"

    async def _check_completed(self) -> None:
        """Raises AssertionError unless the order is completed, refunded if it should be, recorded and listed."""
        order = self._order
        await self._await_outcome()
        record = await self._customers.look_up(order)
        assert order.is_refunded == bool(record.refund.refund_code), "the order is not refunded"
        stored = self._shop.postgres.tables.read(order.order_id)
        assert stored is not None, "the order is not recorded"
        assert order.is_refunded == bool(stored.refund and stored.refund.refund_code), "the refund is not recorded"
        assert order.order_id in await self._listed(), "the order is not listed"

    async def _until_recorded(self, order_id: str) -> None:
        await _until(lambda: self._shop.postgres.tables.read(order_id))

    async def _until_listed(self, order_id: str) -> None:
        assert order_id in await self._listed(), "the list lacks it"

    async def _listed(self) -> list[str]:
        async with self._shop.stub(FulfilmentServiceStub, QUEUE) as queue:
            page = await queue.ListOrders(ListOrdersRequest(from_lab=False, may_skip=True), timeout=_PATIENCE_S)
        return [record.order_id for record in page.orders]

    async def _succeeds(self, step: Awaitable[object], limit_s: float = _STEP_S) -> bool:
        """Raises _KeepsExiting as soon as that is certain, because the remaining checks would only fail slowly."""
        task = asyncio.ensure_future(step)
        deadline_s = self._shop.now_s + limit_s
        try:
            while not task.done() and self._shop.now_s < deadline_s:
                await asyncio.wait([task], timeout=min(1, limit_s))
                self._check_exits()
            if not task.done():
                self._why = f"no result within {limit_s:.0f} s"
                return False
            task.result()
        except (AssertionError, ServiceError) as error:
            self._why = str(error)
            return False
        finally:
            task.cancel()
        return True

    def _check_exits(self) -> None:
        for reasons in self._world.exits.values():
            if len(reasons) > _EXITS_MAX:
                self._fail(Failure.NOT_HEALED if self._is_fixed else Failure.KEEPS_EXITING, reasons[-1])
                raise _KeepsExiting

    def _restart(self) -> None:
        self._on_restart()
        for host in (*self._shop.nodes, *([self._seats.host] if self._seats else [])):
            host.kill()
            host.start()

    def _fail(self, failure: Failure, evidence: str) -> None:
        self._shop.events.add("simulator", f"FINDS: {failure}", evidence=evidence)
        self.failures.setdefault(failure, evidence.partition("\n")[0])


async def _until(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110 the time is virtual
        await asyncio.sleep(_POLL_S)
