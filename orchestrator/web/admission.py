"""Admission control: starts checkouts only as fast as orders complete.

Accepting an order and executing it compete for the same CPUs. A shop that accepted all it could would complete ever
fewer orders, while the polls and retries of its waiting customers added to the load. That is a metastable failure
(Bronson et al., HotOS 2021).

So a checkout needs one of a few slots, and keeps it until its order has completed, even if the client got its response
earlier. A short queue keeps the slots busy. All other checkouts are refused, and told when to retry.

A checkout that finds the order queue full keeps its slot for the whole lease, so few orders are verified in vain. The
queue's refusal is never reused for another checkout, because only the queue knows whether that one's key has an order.
"""

import asyncio
import random
import time
from collections import Counter, OrderedDict
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

from orchestrator.model.problems import Overloaded
from orchestrator.web.waiting_room import WaitingRoom
from utils.api.wsgi import Receive

# The WSGI environ key of an admitted checkout's Slot.
SLOT: Final = "bookstore.slot"
# As many orders as the executors process concurrently by default.
SLOTS: Final = 64
WAITING_PER_SLOT: Final = 3
# A slot expires after this time, so the shop still accepts orders, slowly, while an outage keeps them from completing.
LEASE_S: Final = 3.0
# This is longer than a lease, so the head of the queue gets its turn even during an outage.
WAIT_S: Final = 4.0
RETRY_AFTER_S_MAX: Final = 60
KEYS_MAX: Final = 4_096


@dataclass(eq=False)
class Slot:
    """The permission to run one checkout. It also carries the outcome back from the request's thread."""

    has_order: bool = False
    is_queue_full: bool = False
    lacks_thread: bool = False
    # Set if the order is still pending at the response. The slot is then held until this future is done.
    completion: Future[None] | None = None


class Admission:
    """The gate in front of the checkout routes. Use it from one event loop."""

    def __init__(self, slots: int = SLOTS, clock: Callable[[], float] = time.monotonic) -> None:
        self._slots = slots
        self._clock = clock
        self._room = WaitingRoom(slots, waiting_max=WAITING_PER_SLOT * slots, wait_s=WAIT_S)
        # When each slot in use was taken, and the timer of its lease.
        self._leases: dict[Slot, tuple[float, asyncio.TimerHandle]] = {}
        # A moving average of how long a slot is held.
        self._held_s = 0.0
        # The number of refused clients that are due back in each second of the clock.
        self._due_back: Counter[int] = Counter()
        self._keys_with_orders: OrderedDict[str, None] = OrderedDict()

    def has_order(self, idempotency_key: str) -> bool:
        """Returns whether a recent checkout with this key placed an order. Repeating it needs no slot."""
        return idempotency_key in self._keys_with_orders

    @asynccontextmanager
    async def slot(self, idempotency_key: str, receive: Receive) -> AsyncIterator[Slot]:
        """Waits for a slot. The key may be empty. Raises Overloaded."""
        await self._room.acquire(receive)
        slot = Slot()
        expiry = asyncio.get_running_loop().call_later(LEASE_S, self._release, slot)
        self._leases[slot] = (self._clock(), expiry)
        try:
            yield slot
        except Overloaded:
            slot.lacks_thread = True
            raise
        finally:
            if slot.has_order and idempotency_key:
                self._remember(idempotency_key)
            if slot.completion is not None and slot in self._leases:
                asyncio.wrap_future(slot.completion).add_done_callback(lambda _: self._release(slot))
            elif not slot.is_queue_full:
                self._release(slot)

    def schedule_retry(self, at_least_s: int) -> int:
        """Returns the Retry-After for a refused checkout, and counts its client as part of the backlog until then.

        The delay is random, from half to all of the time that the backlog needs. Clients thus return a third faster
        than orders complete: often enough to keep the slots busy, and rarely enough that refusing them costs little.
        """
        now = int(self._clock())
        for past in [second for second in self._due_back if second <= now]:
            del self._due_back[past]
        # By Little's law, a slot becomes free every `_held_s / _slots` seconds.
        backlog_s = int(self._due_back.total() * self._held_s / self._slots)
        spread_s = min(backlog_s, RETRY_AFTER_S_MAX - at_least_s)
        delay_s = at_least_s + random.randint(spread_s // 2, spread_s)
        self._due_back[now + delay_s] += 1
        return delay_s

    def close(self) -> None:
        """Stops watching the pending orders."""
        for slot in list(self._leases):
            self._release(slot)

    def _remember(self, idempotency_key: str) -> None:
        self._keys_with_orders[idempotency_key] = None
        if len(self._keys_with_orders) > KEYS_MAX:
            self._keys_with_orders.popitem(last=False)

    def _release(self, slot: Slot) -> None:
        """Is idempotent, because a lease may expire before its checkout ends."""
        if slot.completion is not None:
            slot.completion.cancel()
        if slot not in self._leases:
            return
        taken_at, expiry = self._leases.pop(slot)
        expiry.cancel()
        self._room.release()
        # A refusal for lack of a thread is quick, but must not count as a high rate of orders.
        held_s = LEASE_S if slot.lacks_thread else self._clock() - taken_at
        self._held_s += (held_s - self._held_s) / self._slots
