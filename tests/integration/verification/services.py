"""Runs the verification services on real sockets, with a fake orchestrator and proxies that inject message faults."""

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from datetime import date
from typing import Any

from fraud_detection.config import FraudDetectionConfig
from fraud_detection.detector import Detector
from fraud_detection.fingerprint import Fingerprints
from fraud_detection.servicer import FraudDetectionServicer
from tests.support.waiting import eventually_async
from transaction_verification.servicer import TransactionVerificationServicer
from utils.clocks.vector_clock import VectorClock
from utils.generative_ai.client import GenerativeAi
from utils.pb import (
    fraud_detection_pb2,
    fraud_detection_pb2_grpc,
    order_pb2,
    suggestions_pb2,
    suggestions_pb2_grpc,
    transaction_verification_pb2,
    transaction_verification_pb2_grpc,
    vector_clock_pb2,
    verification_pb2,
    verification_pb2_grpc,
)
from utils.rpc.channel import Channel
from utils.rpc.server import RpcServer
from utils.verification.events import FRAUD_DETECTION, SERVICES, SUGGESTIONS, TRANSACTION_VERIFICATION, Event
from utils.verification.peer import Check, VerificationPeer
from utils.verification.runs import LocalRun, RunId, RunLimits
from utils.verification.wire import outcome_to_proto

TODAY = date(2026, 6, 15)
CUSTOMER = order_pb2.Customer(name="Mari Maasikas", contact="mari@example.com")
ADDRESS = order_pb2.Address(street="Narva mnt 18", city="Tartu", zip="51009", country="Estonia")
CARD = order_pb2.PaymentCard(number="4111 1111 1111 1111", expiration_date="12/99", cvv="123")

Forward = Callable[[verification_pb2.Notification], Awaitable[Any]]
# A function that a relay calls for each notification, to drop, duplicate or delay it.
Fault = Callable[[verification_pb2.Notification, Forward], Awaitable[None]]
Work = Callable[[], Awaitable[object]]


class SuggestionsDouble(suggestions_pb2_grpc.SuggestionsServiceServicer):
    """A fake suggestions service. Instead of suggesting books (event F), it calls `work`, which a test can set."""

    def __init__(self, verification: VerificationPeer) -> None:
        self._verification = verification
        self.work: Work | None = None

    async def SuggestBooks(self, request: Any, context: Any) -> suggestions_pb2.SuggestBooksResponse:
        outcome = await self._verification.perform(request.start, [Check(Event.F, work=self.work)])
        return suggestions_pb2.SuggestBooksResponse(outcome=outcome_to_proto(outcome))


class Relay(verification_pb2_grpc.VerificationPeerServicer):
    """A proxy that injects faults into the notifications sent to one service."""

    def __init__(self, target: str, fault: Fault) -> None:
        self._channel = Channel(target)
        self._stub = verification_pb2_grpc.VerificationPeerStub(self._channel)
        self._fault = fault

    async def Notify(self, request: Any, context: Any) -> verification_pb2.NotifyResponse:
        async def forward(notification: verification_pb2.Notification) -> None:
            await self._stub.Notify(verification_pb2.NotifyRequest(notifications=[notification]), timeout=5)

        for notification in request.notifications:
            await self._fault(notification, forward)
        return verification_pb2.NotifyResponse()

    async def Stop(self, request: Any, context: Any) -> verification_pb2.StopResponse:
        return await self._stub.Stop(request, timeout=5)

    async def Forget(self, request: Any, context: Any) -> verification_pb2.ForgetResponse:
        return await self._stub.Forget(request, timeout=5)

    async def close(self) -> None:
        await self._channel.close()


class Caller:
    """Calls the services at `addresses`, as the orchestrator would."""

    def __init__(self, addresses: Mapping[str, str]) -> None:
        self.addresses = dict(addresses)
        self.channels = {service: Channel(address) for service, address in addresses.items()}

    async def close(self) -> None:
        for channel in self.channels.values():
            await channel.close()

    def start_message(
        self, *, deadline_s: float = 5, peers: Mapping[str, str] | None = None
    ) -> verification_pb2.RunStart:
        return verification_pb2.RunStart(
            run_id=verification_pb2.RunId(order_id=secrets.token_hex(16), run=secrets.token_hex(8)),
            clock=vector_clock_pb2.VectorClock(entries={"orchestrator": 1}),
            deadline_ms=round(deadline_s * 1_000),
            peers={**self.addresses, **(peers or {})},
        )

    async def verify(self, start: verification_pb2.RunStart, **fields: Any) -> Any:
        """Calls VerifyTransaction with a valid order, overridden by `fields`."""
        good: dict[str, Any] = {
            "customer": CUSTOMER,
            "billing_address": ADDRESS,
            "items": [order_pb2.OrderItem(title="1984", quantity=1)],
            "payment_method": order_pb2.PAYMENT_METHOD_CARD,
            "card": CARD,
            "terms_accepted": True,
        }
        request = transaction_verification_pb2.VerifyTransactionRequest(start=start, **(good | fields))
        channel = self.channels[TRANSACTION_VERIFICATION]
        stub = transaction_verification_pb2_grpc.TransactionVerificationServiceStub(channel)
        return await stub.VerifyTransaction(request, timeout=10)

    async def detect(self, start: verification_pb2.RunStart, **fields: Any) -> Any:
        """Calls DetectFraud with a valid order, overridden by `fields`."""
        good: dict[str, Any] = {
            "customer": CUSTOMER,
            "billing_address": ADDRESS,
            "items": [order_pb2.OrderItem(title="1984", quantity=1)],
            "amount_cents": 1_299,
            "payment_method": order_pb2.PAYMENT_METHOD_CARD,
            "card": order_pb2.PaymentCard(number=CARD.number, expiration_date=CARD.expiration_date),
        }
        request = fraud_detection_pb2.DetectFraudRequest(start=start, **(good | fields))
        channel = self.channels[FRAUD_DETECTION]
        stub = fraud_detection_pb2_grpc.FraudDetectionServiceStub(channel)
        return await stub.DetectFraud(request, timeout=10)

    async def suggest(self, start: verification_pb2.RunStart) -> Any:
        stub = suggestions_pb2_grpc.SuggestionsServiceStub(self.channels[SUGGESTIONS])
        return await stub.SuggestBooks(suggestions_pb2.SuggestBooksRequest(start=start), timeout=10)

    async def all_three(self, start: verification_pb2.RunStart) -> list[Any]:
        """Sends a valid order to all three services concurrently. Exceptions are returned in the list."""
        calls = (self.verify(start), self.detect(start), self.suggest(start))
        return list(await asyncio.gather(*calls, return_exceptions=True))

    async def notify(
        self, service: str, *notifications: verification_pb2.Notification
    ) -> verification_pb2.NotifyResponse:
        """Calls Notify on `service`, as another verification service would."""
        request = verification_pb2.NotifyRequest(notifications=notifications)
        return await self.peer(service).Notify(request, timeout=5)

    def peer(self, service: str) -> verification_pb2_grpc.VerificationPeerStub:
        return verification_pb2_grpc.VerificationPeerStub(self.channels[service])


class VerificationServices(Caller):
    """Runs the three verification services in this process, and calls them."""

    def __init__(self, limits: RunLimits | None = None, ai: GenerativeAi | None = None) -> None:
        self._ai = ai
        self.detector = Detector(FraudDetectionConfig(), Fingerprints("key"))
        self.verifications = {service: VerificationPeer(service, limits=limits) for service in SERVICES}
        self.servers = {service: RpcServer("127.0.0.1:0", node_id=service) for service in SERVICES}
        super().__init__({service: f"127.0.0.1:{server.port}" for service, server in self.servers.items()})
        self.suggestions = SuggestionsDouble(self.verifications[SUGGESTIONS])
        self._relays: list[tuple[RpcServer, Relay]] = []

    async def start(self) -> None:
        for service, server in self.servers.items():
            self.verifications[service].add_to(server)
        transaction_verification_pb2_grpc.add_TransactionVerificationServiceServicer_to_server(
            TransactionVerificationServicer(self.verifications[TRANSACTION_VERIFICATION], lambda: TODAY),
            self.servers[TRANSACTION_VERIFICATION],
        )
        fraud_detection_pb2_grpc.add_FraudDetectionServiceServicer_to_server(
            FraudDetectionServicer(
                self.verifications[FRAUD_DETECTION],
                FraudDetectionConfig(),
                self.detector,
                asyncio.get_running_loop().time,
                self._ai,
            ),
            self.servers[FRAUD_DETECTION],
        )
        suggestions_pb2_grpc.add_SuggestionsServiceServicer_to_server(
            self.suggestions,
            self.servers[SUGGESTIONS],
        )
        for server in self.servers.values():
            await server.start()

    async def stop(self) -> None:
        await self.close()
        for service in SERVICES:
            await self.verifications[service].close()
            await self.servers[service].stop(0)
        for server, relay in self._relays:
            await relay.close()
            await server.stop(0)

    async def relay_to(self, service: str, fault: Fault) -> str:
        """Starts a relay in front of `service` and returns its address."""
        server = RpcServer("127.0.0.1:0", node_id="relay")
        relay = Relay(self.addresses[service], fault)
        verification_pb2_grpc.add_VerificationPeerServicer_to_server(relay, server)
        await server.start()
        self._relays.append((server, relay))
        return f"127.0.0.1:{server.port}"

    async def begun(self, service: str, start: verification_pb2.RunStart) -> LocalRun:
        """Waits until the order has reached `service`, and returns that service's verification run for the order."""
        run_id = RunId(start.run_id.order_id, start.run_id.run)

        def begun_run() -> LocalRun | None:
            run = self.verifications[service].runs.get_or_create(run_id)
            return run if run is not None and run.deadline is not None else None

        return await eventually_async(begun_run, f"the order reaches {service}")


class History:
    """Records the events of all three services in the order that they happen, with their clocks."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.clocks: list[VectorClock] = []
        self._happened = {event: asyncio.Event() for event in Event}

    def append(self, event: Event, clock: VectorClock) -> None:
        self.events.append(event)
        self.clocks.append(clock)
        self._happened[event].set()

    async def reaches(self, event: Event) -> None:
        """Waits until `event` has happened in any run."""
        await asyncio.wait_for(self._happened[event].wait(), 5)


@asynccontextmanager
async def running_services(
    limits: RunLimits | None = None, ai: GenerativeAi | None = None
) -> AsyncIterator[VerificationServices]:
    """`ai` is the generative model for fraud detection, if any."""
    services = VerificationServices(limits, ai)
    await services.start()
    try:
        yield services
    finally:
        await services.stop()
