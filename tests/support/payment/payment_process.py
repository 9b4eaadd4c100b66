"""Runs payment as a separate process, and provides an executor double with scripted decisions."""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

from bookstore.launcher.ports import reserve_ports
from tests.support.processes import Process, kill, start_module
from tests.support.waiting import eventually_async
from utils.pb import (
    billing_pb2_grpc,
    payment_pb2_grpc,
    two_phase_commit_pb2 as pb,
    two_phase_commit_pb2_grpc,
    upgrade_pb2,
    upgrade_pb2_grpc,
)
from utils.pb.servicers import add_servicers
from utils.rpc.channel import Channel
from utils.rpc.errors import Unavailable
from utils.rpc.server import RpcServer
from utils.storage.format_levels import NEWEST_LEVEL
from utils.two_phase_commit import convert
from utils.two_phase_commit.messages import (
    Acknowledgement,
    Attempt,
    Compensated,
    Compensation,
    Decision,
    Resolution,
    ResolutionKind,
    Transaction,
    Vote,
)

TIMEOUT_S = 10.0


class PaymentProcess:
    """Runs `python -m payment` on its own port, keeping its data across restarts."""

    def __init__(self, directory: Path, **settings: str) -> None:
        self.port = int(settings.get("PORT") or reserve_ports(1)[0])
        self._settings = {
            "NODE_ID": "payment-service",
            "BIND_HOST": "127.0.0.1",
            "PORT": str(self.port),
            "DATA_DIR": str(directory),
            "ORDER_EXECUTOR": "127.0.0.1:1",
            "PAYMENT_CARD_SUCCESS_RATE": "1",
        } | settings
        self._log = directory / "payment.log"
        self._process: Process | None = None
        self._channel = Channel(f"127.0.0.1:{self.port}")
        self._participant = two_phase_commit_pb2_grpc.ParticipantServiceStub(self._channel)
        self.payments = payment_pb2_grpc.PaymentServiceStub(self._channel)
        self.provider = billing_pb2_grpc.ProviderServiceStub(self._channel)

    async def start(self) -> None:
        self._process = await start_module("payment", os.environ | self._settings, log=self._log)

    async def kill(self) -> None:
        """Kills the process with SIGKILL."""
        assert self._process is not None
        await kill(self._process)

    def send(self, signal_number: int) -> None:
        assert self._process is not None
        self._process.send_signal(signal_number)

    async def stop(self) -> int:
        """Sends SIGTERM and returns the exit status."""
        assert self._process is not None
        self._process.terminate()
        return await self._process.wait()

    async def close(self) -> None:
        if self._process is not None:
            await self.kill()
        await self._channel.close()

    async def prepare(self, *transactions: Transaction) -> list[Vote]:
        """Retries until the process responds."""
        request = pb.PrepareRequest(transactions=[convert.transaction_to_proto(item) for item in transactions])
        response = await self._call_with_retries(self._participant.Prepare, request)
        return [convert.vote_from_proto(message) for message in response.votes]

    async def decide(self, *decisions: Decision) -> list[Acknowledgement]:
        """Retries until the process responds."""
        request = pb.DecideRequest(decisions=[convert.decision_to_proto(item) for item in decisions])
        response = await self._call_with_retries(self._participant.Decide, request)
        return [convert.acknowledgement_from_proto(message) for message in response.acknowledgements]

    async def compensate(self, compensation: Compensation) -> Compensated:
        """Retries until the process responds."""
        request = convert.compensation_to_proto(compensation)
        response = await self._call_with_retries(self._participant.Compensate, request)
        return Compensated(response.refund_code, tuple(response.story))

    async def log(self) -> str:
        return await asyncio.to_thread(self._log.read_text)

    async def _call_with_retries(self, method: Any, request: Any) -> Any:
        async def response() -> Any:
            with contextlib.suppress(Unavailable):
                return await method(request, timeout=TIMEOUT_S)
            return None

        return await eventually_async(response, "payment responds", TIMEOUT_S)


@contextlib.asynccontextmanager
async def payment_process(directory: Path, **settings: str) -> AsyncIterator[PaymentProcess]:
    process = PaymentProcess(directory, **settings)
    await process.start()
    try:
        yield process
    finally:
        await process.close()


class ExecutorDouble(
    two_phase_commit_pb2_grpc.CoordinatorServiceServicer, upgrade_pb2_grpc.UpgradeRelayServiceServicer
):
    """A fake executor leader that answers the Resolve calls of an in-doubt participant."""

    def __init__(self) -> None:
        self.known: dict[Attempt, ResolutionKind] = {}
        self.asked: asyncio.Queue[Attempt] = asyncio.Queue()
        # None while the order records are unavailable.
        self.commits: pb.ListCommitsResponse | None = None

    async def GetActiveLevel(self, request: object, context: Any) -> upgrade_pb2.GetActiveLevelResponse:
        return upgrade_pb2.GetActiveLevelResponse(active_level=NEWEST_LEVEL)

    async def ListCommits(self, request: pb.ListCommitsRequest, context: Any) -> pb.ListCommitsResponse:
        if self.commits is None:
            raise Unavailable("PostgreSQL is unavailable")
        return self.commits

    async def Resolve(self, request: pb.ResolveRequest, context: Any) -> pb.ResolveResponse:
        resolutions = []
        for message in request.attempts:
            attempt = convert.attempt_from_proto(message)
            self.asked.put_nowait(attempt)
            resolutions.append(Resolution(attempt, self.known.get(attempt, ResolutionKind.UNDECIDED)))
        return pb.ResolveResponse(resolutions=[convert.resolution_to_proto(item) for item in resolutions])


@contextlib.asynccontextmanager
async def executor_double() -> AsyncIterator[tuple[ExecutorDouble, str]]:
    """Yields the double and its address."""
    executor = ExecutorDouble()
    server = RpcServer("127.0.0.1:0", node_id="order_executor_1")
    add_servicers(server, executor)
    await server.start()
    try:
        yield executor, f"127.0.0.1:{server.port}"
    finally:
        await server.stop(grace_s=0)
