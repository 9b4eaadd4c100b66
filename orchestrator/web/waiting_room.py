"""Lets requests wait on the event loop, where waiting needs neither a thread nor CPU time."""

import asyncio
from collections import deque
from typing import Final

from orchestrator.model.problems import Overloaded
from utils.api.asgi import disconnection
from utils.api.wsgi import Receive
from utils.runtime.tasks import background

BUSY: Final = "The shop is too busy to process this request. Please try again."


class WaitingRoom:
    """A FIFO semaphore whose queue is bounded in length and time, and drops the clients that have disconnected."""

    def __init__(self, slots: int, *, waiting_max: int, wait_s: float) -> None:
        self._free = slots
        self._waiting_max = waiting_max
        self._wait_s = wait_s
        self._turns: deque[asyncio.Future[None]] = deque()

    async def acquire(self, receive: Receive) -> None:
        """Takes a slot for a request whose body has been read. Raises Overloaded."""
        if self._free:
            self._free -= 1
            return
        if len(self._turns) >= self._waiting_max:
            raise Overloaded(BUSY)
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._turns.append(turn)
        try:
            async with background(disconnection(receive)) as (disconnected,):
                await asyncio.wait((turn, disconnected), timeout=self._wait_s, return_when=asyncio.FIRST_COMPLETED)
                is_admitted = turn.done() and not disconnected.done()
        except BaseException:
            self._give_up(turn)
            raise
        if not is_admitted:
            self._give_up(turn)
            raise Overloaded(BUSY)

    def release(self) -> None:
        if self._turns:
            self._turns.popleft().set_result(None)
        else:
            self._free += 1

    def _give_up(self, turn: asyncio.Future[None]) -> None:
        if turn.done():
            self.release()
        else:
            self._turns.remove(turn)
