"""Settings of the payment service."""

from dataclasses import dataclass

from utils.config import variable
from utils.two_phase_commit.io.process import ParticipantConfig


@dataclass(frozen=True, kw_only=True)
class PaymentConfig(ParticipantConfig):
    node_id: str = variable("NODE_ID", default="payment-service")
    # If no rate is set, the default success rate applies, and the test cards have fixed outcomes.
    card_success_rate: float | None = variable("PAYMENT_CARD_SUCCESS_RATE", default=None, minimum=0, maximum=1)
    bank_success_rate: float = variable("PAYMENT_BANK_SUCCESS_RATE", default=0.90, minimum=0, maximum=1)
    # The simulated gateway derives each outcome deterministically from this seed and the order id.
    seed: str = variable("PAYMENT_SEED", default="bookstore")
