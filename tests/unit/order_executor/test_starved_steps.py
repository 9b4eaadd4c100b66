"""A starved executor waits longer for each try of a step, which could otherwise time out for ever."""

import asyncio

import pytest

from order_executor.bully.fenced_log_client import FencedLogClient
from order_executor.queue_client import OrderQueueClient
from order_executor.retry_policy import OPERATION_TIMEOUT_S
from utils.rpc.channel import StubChannel
from utils.rpc.errors import DeadlineExceeded
from utils.runtime.delays import process_delay
from utils.two_phase_commit.io.participant_service import ParticipantClient
from utils.two_phase_commit.watermark import Watermark

RESPONSE_S = OPERATION_TIMEOUT_S + 2
STEPS = {
    "dequeue": lambda channel: OrderQueueClient(channel, "executor").dequeue(1, [], max_orders=1, wait_s=0),
    "prepare": lambda channel: ParticipantClient(channel, timeout_s=OPERATION_TIMEOUT_S).prepare([], Watermark()),
    "raise the epoch": lambda channel: FencedLogClient(channel).raise_epoch(0, "executor", "first"),
    "decide": lambda channel: ParticipantClient(channel, timeout_s=OPERATION_TIMEOUT_S).decide([]),
    "complete": lambda channel: OrderQueueClient(channel, "executor").complete([]),
}


class SlowChannel(StubChannel):
    """Returns an empty response after RESPONSE_S."""

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        await asyncio.sleep(min(RESPONSE_S, timeout_s))
        if timeout_s < RESPONSE_S:
            raise DeadlineExceeded(method)
        return b""


async def starve() -> None:
    loop = asyncio.get_running_loop()
    for _ in range(20):
        due_at = loop.time()
        loop.stall(0.5)
        process_delay().woke(due_at)


@pytest.mark.parametrize("step", STEPS)
async def test_a_slow_step_times_out_on_a_calm_machine_but_completes_on_a_starved_one(step: str) -> None:
    with pytest.raises(DeadlineExceeded):
        await STEPS[step](SlowChannel())
    await starve()
    began_at = asyncio.get_running_loop().time()
    await STEPS[step](SlowChannel())
    assert asyncio.get_running_loop().time() - began_at == pytest.approx(RESPONSE_S)
