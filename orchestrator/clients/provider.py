"""A blocking client for the payment service's ProviderService."""

from typing import Any

from utils.domain.order import PaymentMethod
from utils.pb import billing_pb2, billing_pb2_grpc
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.convert import payment_method_to_proto
from utils.rpc.replicas import ReplicaChannel
from utils.topology import split_addresses


class ProviderClient:
    def __init__(self, runtime: BlockingRuntime, address: str) -> None:
        self._runtime = runtime
        runtime.run(self._open(address))

    async def _open(self, address: str) -> None:
        self._channel = ReplicaChannel(split_addresses(address), leaves_on_error=True)
        self._stub: Any = billing_pb2_grpc.ProviderServiceStub(self._channel)  # type: ignore[arg-type]

    def check(self, method: PaymentMethod, currency: str, amount_cents: int, *, timeout_s: float) -> None:
        """Raises FailedPrecondition if the provider does not take the amount, or another ServiceError."""
        request = billing_pb2.CheckProviderRequest(
            method=payment_method_to_proto(method), currency=currency, amount_cents=amount_cents
        )
        self._runtime.run(self._stub.CheckProvider(request, timeout=timeout_s))

    def close(self) -> None:
        self._runtime.run(self._channel.close())
