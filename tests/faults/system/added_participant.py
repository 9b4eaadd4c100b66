"""A participant that the owner adds to a running shop. It fails in several ways, and is then removed again."""

import asyncio
import contextlib
import sqlite3
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.faults.system import faults
from tests.faults.system.customers import STOCK, Order
from tests.faults.system.guarantees import RECOVERY_S_MAX, until_repaired
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.storm import Storm
from tests.faults.system.world.host import PORT
from tests.faults.system.world.system import EXECUTORS, PAYMENT
from utils.config import from_environment
from utils.rpc.containment import BUG_EVENT
from utils.rpc.errors import FailedPrecondition, Unavailable
from utils.two_phase_commit.io.journal import RECORDS, Journal, JournalledParticipant
from utils.two_phase_commit.io.process import ParticipantConfig, serve_participant
from utils.two_phase_commit.messages import Attempt, Compensated, Compensation, Transaction, VoteKind
from utils.two_phase_commit.participant import HoldResult, Record

NAME: Final = "seats"
PREPARES_AGAIN: Final = "FAILS TO PREPARE A HELD ORDER AGAIN"
IS_REMOVED: Final = "IS REMOVED WHILE DOWN"
_SEATS: Final = 1_000
_SCHEMA: Final = (
    RECORDS,
    f"CREATE TABLE free (seats INTEGER); INSERT INTO free VALUES ({_SEATS}); CREATE TABLE sold (order_id TEXT);",
)
_STORM_S: Final = 5.0


@dataclass
class Behaviour:
    """What the participant's code does. It outlasts the participant's process."""

    # `hold` raises this exception, or votes BUSY, for the orders in `failing`.
    error: type[Exception] | None = None
    failing: frozenset[str] = frozenset()


class Seats:
    """Sells a seat with each order. It counts them, so that a repeated release or a lost rollback shows."""

    def __init__(self, database: sqlite3.Connection, behaviour: Behaviour) -> None:
        self._database = database
        self._behaviour = behaviour

    def work(self, transaction: Transaction) -> int:
        return 1

    def hold(self, attempt: Attempt, work: int) -> HoldResult:
        if attempt.order_id in self._behaviour.failing:
            if self._behaviour.error is None:
                return HoldResult(VoteKind.BUSY)
            raise self._behaviour.error("the seating plan cannot be read")
        self._database.execute("UPDATE free SET seats = seats - ?", (work,))
        return HoldResult(VoteKind.COMMIT)

    def commit(self, attempt: Attempt, work: int) -> str:
        self._database.execute("INSERT INTO sold VALUES (?)", (attempt.order_id,))
        return ""

    def release(self, attempt: Attempt, work: int) -> None:
        self._database.execute("UPDATE free SET seats = seats + ?", (work,))

    def compensate(self, compensation: Compensation) -> Compensated:
        if compensation.order_id not in self.sold():
            raise FailedPrecondition("this order has no seat")
        return Compensated()

    def sold(self) -> set[str]:
        return {order_id for (order_id,) in self._database.execute("SELECT order_id FROM sold")}

    def free(self) -> int:
        return int(self._database.execute("SELECT seats FROM free").fetchone()[0])


class AddedParticipant:
    def __init__(self, shop: SimulatedShop) -> None:
        self._shop = shop
        self.behaviour = Behaviour()
        self.host = shop.add_host(NAME, self._main)
        executors = ",".join(shop.configured_addresses(EXECUTORS))
        self.host.environment |= {"NODE_ID": NAME, "PORT": str(PORT), "ORDER_EXECUTOR": executors}

    async def add(self) -> None:
        self.host.start()
        await self._configure_executors({"PARTICIPANTS": f"{NAME}={self.host.address}"})

    async def remove(self) -> None:
        await self._configure_executors({})

    async def holds(self, order: Order) -> bool:
        return order.order_id in {attempt.order_id for attempt in await self.host.spawn(self._participant.in_doubt())}

    async def until_it_holds(self, order: Order) -> None:
        async with self._shop.within(RECOVERY_S_MAX, "the participant holds a seat"):
            while not await self.holds(order):  # noqa: ASYNC110 the time is virtual
                await asyncio.sleep(0.05)

    async def sold(self) -> set[str]:
        """Returns the ids of the orders that have bought a seat."""
        return await self.host.spawn(self._participant.ask(self._seats.sold))

    async def check_seats(self) -> None:
        """Every seat is free, held or sold, and only approved orders have bought one."""

        def count() -> tuple[int, int, set[str]]:
            return self._seats.free(), len(self._participant.records.in_doubt()), self._seats.sold()

        free, held, sold = await self.host.spawn(self._participant.ask(count))
        assert free + held + len(sold) == _SEATS, f"{free} of {_SEATS} seats are free, {held} held, {len(sold)} sold"
        rejected = {order.order_id for order in self._shop.customers.orders if order.outcome and not order.is_approved}
        assert rejected.isdisjoint(sold), f"the rejected orders {rejected & sold} have a seat"

    async def _configure_executors(self, variables: dict[str, str]) -> None:
        executors = self._shop.clusters[EXECUTORS]
        for node in executors:
            node.environment.pop("PARTICIPANTS", None)
            node.environment |= variables
        with faults.together(map(faults.dead, executors)):
            pass
        await until_repaired(self._shop)

    async def _main(self, stopping: asyncio.Event) -> None:
        config = from_environment(ParticipantConfig)
        journal = Journal(Path(config.data_dir) / "seats.sqlite", _SCHEMA)
        self._seats = Seats(journal.database, self.behaviour)
        self._participant = JournalledParticipant(journal, self._seats, Record[int], host=NAME)
        await serve_participant(self._participant, config.server(), config, stopping)


async def add_fail_and_remove(shop: SimulatedShop) -> None:
    """The plot of random runs."""
    earlier = shop.customers.orders[0]
    seats = AddedParticipant(shop)
    await seats.add()
    async with shop.within(RECOVERY_S_MAX, "the refund of an order from before the participant completes"):
        await shop.customers.refund(earlier)
    await fail_to_prepare_again(shop, seats, shop.rng.choice((Unavailable, KeyError)))
    await asyncio.gather(Storm(shop).blow(_STORM_S), _crash(shop, seats))
    await until_repaired(shop)
    async with shop.within(RECOVERY_S_MAX, "an order completes with the participant"):
        await shop.customers.buy()
    await seats.check_seats()
    await remove_while_down(shop, seats)


async def fail_to_prepare_again(shop: SimulatedShop, seats: AddedParticipant, error: type[Exception]) -> None:
    """A new leader prepares an order again for which the participant holds a seat, and `hold` then raises."""
    shop.events.expected_alarms.add(BUG_EVENT)
    order = shop.customers.new_order({"plenty": 1})
    with faults.together(map(faults.hung, shop.clusters[PAYMENT])):
        shop.customers.add_visitor_with(order)
        await seats.until_it_holds(order)
        seats.behaviour.error, seats.behaviour.failing = error, frozenset([order.order_id])
        shop.leader(EXECUTORS).kill()
    if await shop.events.next(BUG_EVENT, within_s=RECOVERY_S_MAX):
        shop.events.add(NAME, PREPARES_AGAIN)
    await asyncio.sleep(shop.rng.uniform(0, 3))
    seats.behaviour.failing = frozenset()
    await shop.until(lambda: order.outcome, "the order completes once the participant works", RECOVERY_S_MAX)
    await seats.check_seats()


async def remove_while_down(shop: SimulatedShop, seats: AddedParticipant) -> None:
    """The participant never hears of a sold-out order. The owner waives the commits that it has left unacknowledged."""
    sold_out = shop.customers.new_order({"last": STOCK["last"] + 1})
    seats.host.holds += 1
    seats.host.kill()
    shop.customers.add_visitor_with(sold_out)
    await asyncio.sleep(shop.rng.uniform(10, 25))
    shop.events.add(NAME, IS_REMOVED)
    await seats.remove()
    removed_at_s = shop.now_s

    # `status` alone would not do, because new executors report a wait only after it has lasted for a while.
    def has_earlier_pending() -> bool:
        return any(order.outcome is None for order in shop.customers.orders if order.placed_at_s < removed_at_s)

    async with shop.within(2 * RECOVERY_S_MAX, "no order waits for a removed participant"):
        while has_earlier_pending() or NAME in await shop.status():
            for order in shop.customers.orders:
                with contextlib.suppress(FailedPrecondition):
                    await shop.customers.waive(order, NAME)
            await asyncio.sleep(5)


async def _crash(shop: SimulatedShop, seats: AddedParticipant) -> None:
    await asyncio.sleep(shop.rng.uniform(0, _STORM_S / 2))
    with shop.rng.choice((faults.dead, faults.silent, faults.hung))(seats.host):
        await asyncio.sleep(shop.rng.uniform(0, _STORM_S / 2))
    await shop.until(lambda: NAME in shop.network.listeners, "the participant starts again", RECOVERY_S_MAX)
