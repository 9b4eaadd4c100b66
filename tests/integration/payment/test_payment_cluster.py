"""Three real payment processes as a Raft cluster, whose leaders are killed and frozen."""

import argparse
import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from bookstore.backup.cut import download
from bookstore.cli import cluster as cluster_command
from bookstore.launcher.ports import reserve_ports
from bookstore.operation.in_doubt import orders_in_doubt
from bookstore.shop.checks.audit_sources import SimulatedPayments, read_journal
from bookstore.shop.connection import Shop
from payment.payments import CardPaymentState
from payment.simulated_gateway import SimulatedGateway
from tests.support.payment.payment_process import ExecutorDouble, PaymentProcess, executor_double
from tests.support.payment.resource_manager import PaymentCore
from tests.support.two_phase_commit.builders import attempt, commit, compensation, order_id, transaction
from tests.support.waiting import TIMEOUT_S, eventually_async
from utils.cluster.node_status import ask_status
from utils.pb import backup_pb2, billing_pb2, payment_pb2, two_phase_commit_pb2 as pb
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.pb.payment_pb2_grpc import PaymentServiceStub
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import FailedPrecondition, ServiceError, Unavailable
from utils.two_phase_commit.io.participant_service import ParticipantClient
from utils.two_phase_commit.messages import ResolutionKind, VoteKind
from utils.two_phase_commit.watermark import Watermark
from utils.wire.convert import instrument_to_proto

CENTS = 700


class Cluster:
    """Every node has its own seed, as during a rollout."""

    def __init__(self, directory: Path, executor: ExecutorDouble, executor_address: str) -> None:
        self.executor = executor
        ports = {f"payment_{number}": port for number, port in enumerate(reserve_ports(3), 1)}
        self.addresses = [f"127.0.0.1:{port}" for port in ports.values()]
        peers = ",".join(f"{name}=127.0.0.1:{port}" for name, port in ports.items())
        shared = {"RAFT_PEERS": peers, "ORDER_EXECUTOR": executor_address, "IN_DOUBT_S": "0.1"}
        self.nodes = []
        for name, port in ports.items():
            (directory / name).mkdir()
            own = {"NODE_ID": name, "PORT": str(port), "PAYMENT_SEED": name}
            self.nodes.append(PaymentProcess(directory / name, **own, **shared))
        self.channel: Any = ClusterChannel(self.addresses)
        self.participant = ParticipantClient(self.channel, timeout_s=TIMEOUT_S)
        self.backups = BackupServiceStub(self.channel)

    async def leader(self) -> PaymentProcess:
        async def find() -> PaymentProcess | None:
            for node, address in zip(self.nodes, self.addresses, strict=True):
                async with contextlib.aclosing(Channel(address)) as channel:
                    with contextlib.suppress(ServiceError):
                        if (await ask_status(channel, timeout_s=TIMEOUT_S)).ready:
                            return node
            return None

        return await eventually_async(find, "payment has a leader")

    async def prepare(self, order: int) -> None:
        (vote,) = await self.participant.prepare([transaction(attempt(order=order), amount_cents=CENTS)], Watermark())
        assert vote.kind is VoteKind.COMMIT

    async def commit(self, order: int) -> str:
        (acknowledgement,) = await self.participant.decide([commit(attempt(order=order))])
        assert acknowledgement.done
        return acknowledgement.confirmation_code

    async def listed(self) -> payment_pb2.ListCapturesResponse:
        return await PaymentServiceStub(self.channel).ListCaptures(payment_pb2.ListCapturesRequest(), timeout=TIMEOUT_S)

    async def audited(self) -> SimulatedPayments | None:
        def read() -> SimulatedPayments | None:
            with Shop(payment_node=",".join(self.addresses)) as shop:
                return read_journal(shop)

        return await asyncio.to_thread(read)


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[Cluster]:
    async with executor_double() as (executor, address), contextlib.AsyncExitStack() as stack:
        made = Cluster(tmp_path, executor, address)
        stack.push_async_callback(made.channel.close)
        for node in made.nodes:
            stack.push_async_callback(node.close)
            await node.start()
        yield made


async def test_each_order_is_captured_once_when_leaders_die_and_freeze_between_prepare_and_decide(
    cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.executor.commits = pb.ListCommitsResponse()
    await cluster.prepare(1)
    killed = await cluster.leader()
    await killed.kill()
    (held,) = (await orders_in_doubt({"payment": cluster.addresses})).orders
    assert (held.order_id, held.holds["amount_cents"], held.is_age_lower_bound) == (order_id(1), CENTS, True)
    codes = {order_id(1): await cluster.commit(1)}
    await killed.start()

    await cluster.prepare(2)
    await cluster.prepare(3)
    frozen = await cluster.leader()
    frozen.send(signal.SIGSTOP)
    codes[order_id(2)] = await cluster.commit(2)
    # No Decide is sent for this order, so the new leader has to ask.
    cluster.executor.known[attempt(order=3)] = ResolutionKind.COMMITTED

    async def is_resolved() -> bool:
        return not (await cluster.listed()).held_order_ids

    await eventually_async(is_resolved, "the attempt in doubt is resolved")
    await cluster_command.act(cluster.addresses, argparse.Namespace(action="status", cluster="payment"))
    assert capsys.readouterr().out.count("does not answer") == 1

    # The frozen node wakes up as the leader, with a state in which the order is only authorised.
    request = payment_pb2.GetPaymentRequest(order_id=order_id(2))
    stale_read = asyncio.create_task(frozen.payments.GetPayment(request, timeout=TIMEOUT_S))
    await asyncio.sleep(0)
    frozen.send(signal.SIGCONT)
    with contextlib.suppress(Unavailable):
        assert (await stale_read).state == payment_pb2.GetPaymentResponse.STATE_CAPTURED

    codes[order_id(3)] = await cluster.commit(3)
    assert [await cluster.commit(order) for order in (1, 2)] == list(codes.values())[:2]
    journal = await cluster.audited()
    assert journal is not None
    assert {key: capture.confirmation_code for key, capture in journal.captures.items()} == codes

    # Without a majority, the last node still serves the providers.
    for node in cluster.nodes:
        if node is not frozen:
            await node.kill()
    await frozen.provider.ListProviderEvents(billing_pb2.ListProviderEventsRequest(), timeout=TIMEOUT_S)
    assert await frozen.stop() == 0


async def test_an_empty_cluster_sells_while_it_rebuilds_and_its_backup_opens_as_a_journal(
    cluster: Cluster, tmp_path: Path
) -> None:
    await cluster.prepare(2)
    await cluster.commit(2)
    assert (await cluster.listed()).is_rebuilding
    with pytest.raises(FailedPrecondition, match="still being rebuilt"):
        await cluster.backups.CaptureState(backup_pb2.CaptureStateRequest(), timeout=TIMEOUT_S)

    await (await cluster.leader()).kill()
    old = pb.CommittedOrder(
        order_id=order_id(1),
        position=1,
        amount_cents=CENTS,
        instrument=instrument_to_proto(transaction(attempt()).instrument),
        confirmation_code="PAY-OLD",
    )
    cluster.executor.commits = pb.ListCommitsResponse(orders=[old], finished_below=2)

    async def is_rebuilt() -> bool:
        return not (await cluster.listed()).is_rebuilding

    await eventually_async(is_rebuilt, "the next leader finishes the rebuild")
    with pytest.raises(FailedPrecondition, match="700 cents were captured"):
        await cluster.participant.compensate(compensation(order=1, amount_cents=1))
    await cluster.participant.compensate(compensation(order=1, amount_cents=CENTS))
    await cluster.prepare(3)

    capture = await cluster.backups.CaptureState(backup_pb2.CaptureStateRequest(), timeout=TIMEOUT_S)
    assert (capture.file_name, capture.index) == ("payment.sqlite", 0), "a manifest lists it as a journal"
    path = tmp_path / capture.file_name
    path.write_bytes(b"".join([piece async for piece in download(cluster.backups, capture)]))
    alone = PaymentCore(SimulatedGateway("", 1, 1), path)
    states = [alone.state(order_id(order)) for order in (1, 2, 3)]
    assert states == [CardPaymentState.REFUNDED, CardPaymentState.CAPTURED, CardPaymentState.AUTHORISED]
    assert alone.payments.retention.payments_max, "the leader has adopted the active level"
    assert alone.decide(commit(attempt(order=3))).done
    alone.journal.close()
