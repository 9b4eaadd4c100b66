"""The orchestrator's checkout without HTTP or gRPC."""

from typing import Any

from orchestrator.checkout import CheckoutFlow
from orchestrator.identity import Identities
from orchestrator.sale import Sales
from orchestrator.status.order_lookup import CheckoutLimits
from orchestrator.status.recent_orders import RecentOrders
from orchestrator.verification import Verdict
from tests.support.orchestrator.fakes import (
    PASSED,
    SEALER,
    FakePrices,
    FakeQueue,
    FakeVerifier,
    body,
)
from utils.domain.order_record import OrderRecord


class CheckoutOnFakes:
    """A Checkout with in-memory fakes and no delay between retries."""

    def __init__(self, verdict: Verdict = PASSED, **limits: Any) -> None:
        self.queue = FakeQueue()
        self.verifier = FakeVerifier(verdict)
        self.pauses: list[float] = []
        identities = Identities("a secret of some length")
        self.checkout = CheckoutFlow(
            identities=identities,
            sales=Sales(identities, FakePrices()),
            verifier=self.verifier,
            queue=self.queue,
            sealer=SEALER,
            limits=CheckoutLimits(**{"wait_s": 5.0, "accept_s": 5.0, **limits}),
            sleep=self.pauses.append,
        )
        self.checkout._recent = RecentOrders(clock=lambda: sum(self.pauses))

    def order(self, key: str | None = None, **changes: Any) -> OrderRecord:
        return self.checkout.accept(self.checkout.begin(key), body(**changes))

    def order_and_wait(self, key: str | None = None, *, completes_late: bool = False) -> OrderRecord:
        """With `completes_late`, the order is still pending when Enqueue returns."""
        ticket = self.checkout.begin(key, waits=not completes_late)
        return self.checkout.wait_for_completion(self.checkout.accept(ticket, body()), ticket.wait_until)
