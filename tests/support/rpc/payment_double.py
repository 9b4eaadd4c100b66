"""A payment service for tests, which can fail and block."""

import asyncio
from typing import Any

from utils.pb import payment_pb2, payment_pb2_grpc


class PaymentDouble(payment_pb2_grpc.PaymentServiceServicer):
    def __init__(self) -> None:
        self.error: Exception | None = None
        # If set, responses have this instead of the request's order id.
        self.respond_with = ""
        self.calls = 0
        self.entered = asyncio.Event()
        self.cancelled = asyncio.Event()
        self._blocked: str | None = None
        self._released = asyncio.Event()
        self._milestones: list[tuple[int, asyncio.Event]] = []

    def release(self) -> None:
        """Lets waiting calls continue."""
        self._released.set()

    async def called(self, times: int) -> None:
        """Waits until `times` calls have arrived in total."""
        reached = asyncio.Event()
        self._milestones.append((times, reached))
        await reached.wait()

    def block(self, order_id: str = "") -> None:
        """Makes calls for this order block until they are released or cancelled."""
        self._blocked = order_id

    async def GetPayment(self, request: payment_pb2.GetPaymentRequest, context: Any) -> payment_pb2.GetPaymentResponse:
        self.calls += 1
        for count, reached in self._milestones:
            if self.calls >= count:
                reached.set()
        if self.error is not None:
            raise self.error
        if request.order_id == self._blocked:
            self.entered.set()
            try:
                await self._released.wait()
            except asyncio.CancelledError:
                self.cancelled.set()
                raise
        return payment_pb2.GetPaymentResponse(order_id=self.respond_with or request.order_id)

    async def ListCaptures(
        self, request: payment_pb2.ListCapturesRequest, context: Any
    ) -> payment_pb2.ListCapturesResponse:
        return payment_pb2.ListCapturesResponse()
