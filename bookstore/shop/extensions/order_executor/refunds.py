"""Executes the refunds that operators have requested, each as a saga (Garcia-Molina & Salem 1987).

The payment is refunded first, then the other participants compensate, and finally the queue marks the refund as
complete. There is no vote: the request is durable in the queue's log, so each step is retried until it succeeds. If the
leader crashes, the next leader gets the refund from the queue and repeats the steps. Because the steps are idempotent,
a deposed leader does no harm, so refunds need no fencing.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial

import msgspec

from bookstore.shop.extensions.order_executor.config import REFUND_POLL_WAIT_S
from bookstore.shop.extensions.order_executor.refund_queue import RefundQueue, UnfinishedRefund
from order_executor.failing_steps import FailingSteps
from order_executor.retry_policy import until_answered
from utils.clocks.history import DATABASE, ORDER_EXECUTOR, PAYMENT, last_clock, pack_clock, unpack_clock
from utils.observe import tracing
from utils.observe.logging import get_logger
from utils.rpc.containment import contained
from utils.two_phase_commit.io.participant_service import Participant

log = get_logger()

# The maximum number of concurrent refunds. A stuck refund keeps its slot, so a low limit could block other refunds.
REFUNDS_MAX = 1_000


class Refunds:
    """The `BackgroundWork` that polls the queue for refunds, and runs their sagas concurrently."""

    def __init__(
        self, queue: RefundQueue, participants: Mapping[str, Participant], failing: FailingSteps | None = None
    ) -> None:
        self._queue = queue
        self._participants = participants
        self._failing = failing or FailingSteps()
        self._held: set[str] = set()
        self._has_room = asyncio.Event()

    async def run(self, epoch: int) -> None:
        """Runs until it is cancelled, which also cancels the refunds in progress."""
        # The queue must hand out the refunds that this node's previous epoch left unfinished.
        self._held.clear()
        async with asyncio.TaskGroup() as tasks:
            while True:
                for refund in await until_answered("poll for refunds", self._poll):
                    self._held.add(refund.compensation.order_id)
                    tasks.create_task(self._traced(refund))
                if len(self._held) >= REFUNDS_MAX:
                    self._has_room.clear()
                    await self._has_room.wait()

    async def _poll(self) -> Sequence[UnfinishedRefund]:
        return await self._queue.poll_refunds(sorted(self._held), REFUNDS_MAX - len(self._held), REFUND_POLL_WAIT_S)

    async def _traced(self, refund: UnfinishedRefund) -> None:
        """Executes the refund as a span in its order's trace."""
        clock = unpack_clock(refund.compensation.clock)
        order_id = refund.compensation.order_id
        taken = {"bookstore.order_id": order_id}
        with tracing.of_clock(clock.entries), tracing.consumed("take refund", taken), tracing.span("refund"):
            saga = partial(self._contained, refund)
            await until_answered("carry out the refund", saga, order_id=order_id, failing=self._failing)

    async def _contained(self, refund: UnfinishedRefund) -> None:
        """Raises Internal after a bug. Every step is idempotent, so the saga can then begin again."""
        with contained(ORDER_EXECUTOR, refund.compensation.order_id):
            await self._carry_out(refund)

    async def _carry_out(self, refund: UnfinishedRefund) -> None:
        compensation = refund.compensation
        order_id = compensation.order_id
        refunded = await until_answered(
            "refund",
            partial(self._participants[PAYMENT].compensate, compensation),
            order_id=order_id,
            failing=self._failing,
        )
        code = refunded.refund_code
        history = refunded.history
        for name, participant in self._participants.items():
            if name != PAYMENT and (name != DATABASE or refund.restock):
                compensation = msgspec.structs.replace(compensation, clock=pack_clock(last_clock(history)))
                undo = partial(participant.compensate, compensation)
                undone = await until_answered(f"undo at {name}", undo, order_id=order_id, failing=self._failing)
                history += undone.history
        complete = partial(self._queue.complete_refund, order_id, code, history)
        await until_answered("complete the refund", complete, order_id=order_id, failing=self._failing)
        log.info("refunded", order_id=order_id, refund_code=code, restocked=refund.restock)
        self._held.discard(order_id)
        self._has_room.set()
