"""ParticipantClient over gRPC, including mismatched responses and a frozen participant process."""

import asyncio
import os
import signal
from collections.abc import Sequence
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from tests.integration.order_executor.neighbours import neighbours
from tests.support.order_executor.world import World, order_id, queued_order
from tests.support.processes import start_module
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import Internal, ServiceError
from utils.two_phase_commit.io.participant_service import ParticipantClient
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision, Transaction, Vote, VoteKind
from utils.two_phase_commit.watermark import Watermark


def transactions() -> list[Transaction]:
    orders = [queued_order(number) for number in (1, 2)]
    return [
        Transaction(Attempt(order.order_id, 1, 1), position, order.items, order.amount_cents, order.instrument)
        for position, order in enumerate(orders, 1)
    ]


async def test_votes_and_acknowledgements_arrive_unchanged() -> None:
    world = World(declined=[2])
    async with neighbours(world) as served:
        channel = ClusterChannel([f"127.0.0.1:{served.ports['payment']}"])
        client = ParticipantClient(channel, timeout_s=10)
        votes = await client.prepare(transactions(), Watermark())
        assert [vote.kind for vote in votes] == [VoteKind.COMMIT, VoteKind.ABORT]
        assert [reason.code for reason in votes[1].reasons] == ["payment_declined"]
        decided = await client.decide([Decision(Attempt(order_id(1), 1, 1), True), Decision(votes[1].attempt, True)])
        assert [(one.done, one.confirmation_code) for one in decided] == [(True, "CODE-0001"), (False, "")]
        await channel.close()


@pytest.mark.parametrize("wrong", ["turned", "short", "doubled"])
async def test_responses_in_the_wrong_order_are_refused(wrong: str, monkeypatch: pytest.MonkeyPatch) -> None:
    world = World()
    prepare, decide = world.database.prepare, world.database.decide

    def spoil(answers: list[Vote] | list[Acknowledgement]) -> list[Vote] | list[Acknowledgement]:
        return {"turned": answers[::-1], "short": answers[:1], "doubled": [answers[0], answers[0]]}[wrong]

    async def spoiled_prepare(asked: Sequence[Transaction], finished: Watermark) -> list[Vote] | list[Acknowledgement]:
        return spoil(await prepare(asked, finished))

    async def spoiled_decide(asked: Sequence[Decision]) -> list[Vote] | list[Acknowledgement]:
        return spoil(await decide(asked))

    monkeypatch.setattr(world.database, "prepare", spoiled_prepare)
    monkeypatch.setattr(world.database, "decide", spoiled_decide)
    async with neighbours(world) as served:
        channel = ClusterChannel([f"127.0.0.1:{served.ports['database']}"])
        client = ParticipantClient(channel, timeout_s=10)
        with pytest.raises(Internal):
            await client.prepare(transactions(), Watermark())
        with pytest.raises(Internal):
            await client.decide([Decision(one.attempt, commit=True) for one in transactions()])
        await channel.close()


async def test_a_call_to_a_frozen_payment_process_waits_for_the_full_timeout(tmp_path: Path) -> None:
    """The call must not fail before its timeout.

    If it did, the executor would abandon several attempts per second for each order.
    """
    address, config = payment_of_its_own(tmp_path)
    payment = await start_module("payment", os.environ | config)
    channel = ClusterChannel([address])
    patient, client = ParticipantClient(channel, timeout_s=60), ParticipantClient(channel, timeout_s=3)
    try:
        first, second = transactions()
        # The first call also waits for the process to start.
        assert [vote.kind for vote in await patient.prepare([first], Watermark())] == [VoteKind.COMMIT]
        payment.send_signal(signal.SIGSTOP)
        # The call must keep waiting until its timeout, even after the client detects the frozen process and fails to
        # reconnect.
        asked_at = asyncio.get_running_loop().time()
        with pytest.raises(ServiceError):
            await client.prepare([second], Watermark())
        assert asyncio.get_running_loop().time() - asked_at >= 3.0
        waiting = asyncio.create_task(patient.prepare([second], Watermark()))
        await asyncio.sleep(0)
        payment.send_signal(signal.SIGCONT)
        assert [vote.kind for vote in await waiting] == [VoteKind.COMMIT]
    finally:
        payment.kill()
        await payment.wait()
        await channel.close()


def payment_of_its_own(directory: Path) -> tuple[str, dict[str, str]]:
    """Returns the address and settings of a payment process that sends no inquiries."""
    address = f"127.0.0.1:{reserve_ports(1)[0]}"
    host, _, port = address.partition(":")
    settings = {"BIND_HOST": host, "PORT": port, "DATA_DIR": str(directory), "PAYMENT_CARD_SUCCESS_RATE": "1"}
    return address, settings | {"ORDER_EXECUTOR": address, "IN_DOUBT_S": "3600"}
