"""Carries out the refunds that operators have requested. Each is a saga (Garcia-Molina & Salem 1987).

Payment refunds first. Then the other participants undo their parts, and then the queue hears that the refund is
complete. Nobody votes: the queue's log has the request, so each step is repeated until it is done. The queue hands the
refund out until it is complete. So if a leader dies, the next one starts with payment again, and a step that is done
already gets the same answer. No epoch fences a refund, because a deposed leader that goes on does no harm.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial

import msgspec

from order_executor.ports import OrderQueue, UnfinishedRefund
from order_executor.retry_policy import REFUND_POLL_WAIT_S, until_answered
from utils.clocks.history import DATABASE, PAYMENT, last_clock, pack_clock, unpack_clock
from utils.observe import tracing
from utils.observe.logging import get_logger
from utils.two_phase_commit.io.participant_service import Participant

log = get_logger()

# At the same time. A refund that cannot be done keeps its place, and must not hold up the others.
REFUNDS_MAX = 1_000


class Refunds:
    def __init__(self, queue: OrderQueue, participants: Mapping[str, Participant], tasks: asyncio.TaskGroup) -> None:
        """The refunds are tasks of `tasks`, so they end with the leader's epoch."""
        self._queue = queue
        self._participants = participants
        self._tasks = tasks
        self._held: set[str] = set()
        self._has_room = asyncio.Event()
        self._has_room.set()

    async def run(self) -> None:
        """Runs until it is cancelled."""
        while True:
            await self._has_room.wait()
            for refund in await until_answered("poll for refunds", self._poll):
                self._held.add(refund.compensation.order_id)
                self._tasks.create_task(self._traced(refund))
            if len(self._held) >= REFUNDS_MAX:
                self._has_room.clear()

    async def _poll(self) -> Sequence[UnfinishedRefund]:
        return await self._queue.poll_refunds(sorted(self._held), REFUNDS_MAX - len(self._held), REFUND_POLL_WAIT_S)

    async def _traced(self, refund: UnfinishedRefund) -> None:
        """The refund belongs to the trace of its order."""
        clock = unpack_clock(refund.compensation.clock)
        with tracing.of_clock(clock.entries), tracing.span("refund", is_parent=False):
            await self._carry_out(refund)

    async def _carry_out(self, refund: UnfinishedRefund) -> None:
        asked, order_id = refund.compensation, refund.compensation.order_id
        refunded = await until_answered(
            "refund", partial(self._participants[PAYMENT].compensate, asked), order_id=order_id
        )
        code, story = refunded.refund_code, refunded.story
        for name, participant in self._participants.items():
            if name != PAYMENT and (name != DATABASE or refund.restock):
                asked = msgspec.structs.replace(asked, clock=pack_clock(last_clock(story)))
                undo = partial(participant.compensate, asked)
                story += (await until_answered(f"undo at {name}", undo, order_id=order_id)).story
        complete = partial(self._queue.complete_refund, order_id, code, story)
        await until_answered("complete the refund", complete, order_id=order_id)
        log.info("refunded", order_id=order_id, refund_code=code, restocked=refund.restock)
        self._held.discard(order_id)
        self._has_room.set()
