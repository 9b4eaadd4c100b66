"""A blocking client for the payment service's ProviderService."""

import asyncio
from typing import Final

from utils.cluster.topology import split_addresses
from utils.domain.order import PaymentMethod
from utils.pb import billing_pb2_grpc
from utils.pb.billing_pb2 import CheckProviderRequest
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import StubChannel
from utils.rpc.errors import DeadlineExceeded, ServiceError
from utils.rpc.replicas import ReplicaChannel
from utils.wire.convert import payment_method_to_proto

# Only the node that asked Stripe for a page knows of this failure, but every node would meet it.
_PAGE_REFUSED: Final = "page_refused"


class ProviderClient:
    def __init__(self, runtime: BlockingRuntime, address: str) -> None:
        self._runtime = runtime
        self._channel = runtime.open(ReplicaChannel, split_addresses(address), leaves_on_error=True)

    def check(self, method: PaymentMethod, currency: str, amount_cents: int, *, timeout_s: float) -> None:
        """Raises FailedPrecondition if the provider does not take the amount, or another ServiceError."""
        if error := self._runtime.run(_check(self._channel, method, currency, amount_cents, timeout_s)):
            raise error

    def takes_cards(self, currency: str, *, timeout_s: float) -> bool | None:
        """Asks every node whether Stripe works. Returns None if the result depends on a node that is slow."""
        return self._runtime.run(self._takes_cards(currency, timeout_s))

    async def _takes_cards(self, currency: str, timeout_s: float) -> bool | None:
        try:
            nodes = await self._channel.replicas(timeout_s=timeout_s)
        except ServiceError:
            return False
        errors = await asyncio.gather(*(_check(node, PaymentMethod.STRIPE, currency, 0, timeout_s) for node in nodes))
        if any(error and error.metadata.get("cause") == _PAGE_REFUSED for error in errors):
            return False
        if None in errors:
            return True
        return None if any(isinstance(error, DeadlineExceeded) for error in errors) else False


async def _check(
    node: StubChannel, method: PaymentMethod, currency: str, cents: int, timeout_s: float
) -> ServiceError | None:
    stub = billing_pb2_grpc.ProviderServiceStub(node)
    request = CheckProviderRequest(method=payment_method_to_proto(method), currency=currency, amount_cents=cents)
    try:
        await stub.CheckProvider(request, timeout=timeout_s)
    except ServiceError as error:
        return error
    return None
