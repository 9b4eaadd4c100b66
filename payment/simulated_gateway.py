"""Simulates a payment gateway. A given seed always authorises and declines the same orders."""

import hashlib
from base64 import b32encode
from typing import Final

import msgspec

from utils.domain.order import BRAND_TEST_APPROVED, BRAND_TEST_DECLINED, PaymentInstrument, PaymentMethod, Reason
from utils.two_phase_commit.messages import Attempt

USUAL_CARD_SUCCESS_RATE: Final = 0.95

_DECLINED = Reason(
    "payment_declined",
    "The payment was declined. The bank is simulated and declines a few payments by chance: trying again may work.",
)
_TEST_CARD_DECLINED = Reason(
    "payment_declined",
    "The payment was declined. The bank is simulated and always declines this test card: trying again may work with"
    " another one.",
)


class SimulatedGateway(msgspec.Struct, frozen=True):
    """Authorises payments at the given success rates, which range from 0 to 1.

    If `card_success_rate` is None, the test cards have fixed outcomes. Otherwise the rate applies to the test cards
    too.

    A cluster replays its log through this class, so a change of any result needs a new version of payment's commands.
    """

    seed: str
    card_success_rate: float | None
    bank_success_rate: float

    def why_declined(self, order_id: str, instrument: PaymentInstrument) -> Reason | None:
        """Returns the reason for declining, or None to authorise. All attempts of an order get the same result."""
        card_rate = self.card_success_rate
        if card_rate is None:
            card_rate = USUAL_CARD_SUCCESS_RATE
            if instrument.brand == BRAND_TEST_APPROVED:
                return None
            if instrument.brand == BRAND_TEST_DECLINED:
                return _TEST_CARD_DECLINED
        rate = card_rate if instrument.method is PaymentMethod.CARD else self.bank_success_rate
        drawn = int.from_bytes(self._hash("authorise", order_id)[:8]) / 2**64
        return None if drawn < rate else _DECLINED

    def confirmation_code(self, attempt: Attempt) -> str:
        """Returns a 20-character confirmation code. The same attempt always gets the same code."""
        return f"PAY-{self._code('confirm', attempt)}"

    def refund_code(self, attempt: Attempt) -> str:
        """Returns a 20-character refund code. The same attempt always gets the same code."""
        return f"REF-{self._code('refund', attempt)}"

    def _code(self, purpose: str, attempt: Attempt) -> str:
        digest = self._hash(purpose, attempt.order_id, str(attempt.epoch), str(attempt.number))
        return b32encode(digest[:10]).decode()

    def _hash(self, *parts: str) -> bytes:
        return hashlib.sha256("\0".join((self.seed, *parts)).encode()).digest()
