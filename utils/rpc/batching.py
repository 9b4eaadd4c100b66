"""Batches items into RPCs: items submitted while one call is in flight are sent together in the next call."""

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Generic, TypeVar

from utils.observe import tracing
from utils.rpc.errors import PEER_ERRORS

_Item = TypeVar("_Item")
_Result = TypeVar("_Result")
_Batch = list[tuple[_Item, asyncio.Future[_Result]]]

ITEMS_MAX = 64
CALLS_MAX = 16
HOLD_S = 0.02


class Batcher(Generic[_Item, _Result]):
    """Sends batches of items with `send`, which must return one result per item, in order.

    While a call is in flight, the next batch is held back for up to `hold_s` seconds. At most `calls_max` calls run
    concurrently. `start` creates each call's task; pass a TaskGroup's `create_task` to cancel the calls with the group.

    If a batch fails, each of its items is retried in a call of its own, so that one bad item does not fail the others.
    But if the peer is unavailable or overloaded, or the call times out, all items fail without a retry.
    """

    def __init__(
        self,
        send: Callable[[Sequence[_Item]], Awaitable[Sequence[_Result]]],
        *,
        start: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]] = asyncio.create_task,  # noqa: TID251
        items_max: int = ITEMS_MAX,
        calls_max: int = CALLS_MAX,
        hold_s: float = HOLD_S,
    ) -> None:
        self._send = send
        self._start = start
        self._items_max = items_max
        self._calls_max = calls_max
        self._hold_s = hold_s
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[tuple[_Item, asyncio.Future[_Result]]] = deque()
        self._calls: set[asyncio.Task[None]] = set()
        self._called_at = 0.0
        # The time at which the most urgent waiting item needs a call.
        self._due_at = math.inf
        self._timer: asyncio.Handle | None = None
        self._timer_at = 0.0
        # The trace context of each waiting item. Untraced items have no entry.
        self._traceparents: dict[asyncio.Future[_Result], tracing.Traceparents] = {}

    @property
    def idle(self) -> bool:
        """True if no item is waiting and no call is in flight."""
        return not self._waiting and not self._calls

    def submit(self, item: _Item, *, delay_s: float = 0.0) -> asyncio.Future[_Result]:
        """Returns a future for the item's result, or for the exception that `send` raised for it.

        The item waits up to `delay_s` for a more urgent item, so that it needs no call of its own.
        """
        self._due_at = min(self._due_at, self._loop.time() + delay_s if delay_s else 0.0)
        future: asyncio.Future[_Result] = self._loop.create_future()
        self._waiting.append((item, future))
        if traceparents := tracing.here():
            self._traceparents[future] = traceparents
        self._schedule()
        return future

    async def send_alone(self, item: _Item) -> _Result:
        """Sends an item that will probably fail in a call of its own, because it would spoil a batch."""
        (result,) = await self._send([item])
        return result

    def hurry(self) -> None:
        """Ends the `delay_s` of the waiting items."""
        if self._waiting:
            self._due_at = 0.0
            self._schedule()

    async def close(self) -> None:
        """Cancels the waiting items and the calls in flight."""
        for _, future in self._waiting:
            future.cancel()
        for call in self._calls:
            call.cancel()
        await asyncio.gather(*self._calls, return_exceptions=True)

    def _schedule(self) -> None:
        """Schedules the next call for a later event loop iteration, so that more items can join its batch."""
        if not self._waiting or len(self._calls) >= self._calls_max:
            return
        at = max(self._due_at, self._called_at + self._hold_s if self._calls else 0.0)
        if self._timer is not None:
            if self._timer_at <= at:
                return
            self._timer.cancel()
        self._timer, self._timer_at = self._loop.call_at(at, self._flush), at

    def _flush(self) -> None:
        self._timer = None
        batch = [self._waiting.popleft() for _ in range(min(self._items_max, len(self._waiting)))]
        if not self._waiting:
            self._due_at = math.inf
        traceparents: tracing.Traceparents = ()
        if self._traceparents:
            traceparents = tuple(parent for _, future in batch for parent in self._traceparents.pop(future, ()))
        batch = [(item, future) for item, future in batch if not future.done()]
        if batch:
            self._called_at = self._loop.time()
            # The timer inherited the trace context of a single item. Use the contexts of the whole batch instead.
            with tracing.apart(traceparents):
                call = self._start(self._exchange(batch))
            self._calls.add(call)
            call.add_done_callback(self._on_call_done)
        self._schedule()

    def _on_call_done(self, call: asyncio.Task[None]) -> None:
        self._calls.discard(call)
        self._schedule()

    async def _exchange(self, batch: _Batch[_Item, _Result]) -> None:
        try:
            answered = list(zip(batch, await self._send([item for item, _ in batch]), strict=True))
        except Exception as error:  # noqa: BLE001 - the item's submitter gets it
            if len(batch) > 1 and not isinstance(error, PEER_ERRORS):
                await asyncio.gather(*(self._exchange([entry]) for entry in batch))
                return
            for _, future in batch:
                if not future.done():
                    future.set_exception(error)
        else:
            for (_, future), result in answered:
                if not future.done():
                    future.set_result(result)
