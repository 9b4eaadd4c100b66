"""The faults of Stripe and of the mail server, and the passing of Stripe's time."""

import random
import threading
import time
from collections import Counter
from collections.abc import Callable

from tests.support.chaos.actor import Actor
from tests.support.chaos.history import Exchange
from tests.support.fake_stripe import FakeStripe
from tests.support.mail_server import MailServer

# The share of Stripe's requests, and of the messages, that meet a fault.
STRIPE_FAULT_RATE = 0.08
MAIL_FAULT_RATE = 0.05
CALM_S = (2.0, 8.0)
OUTAGE_S = (0.5, 3.0)
# This is longer than a payment page lives.
JUMP_S = 3 * 3600


class EmailFlows:
    """A healing check that passes when another email arrives. That of a new order may wait behind a long backlog."""

    def __init__(self, mail: MailServer) -> None:
        self._mail = mail
        self._before: int | None = None

    def __call__(self, _approvals: list[Exchange]) -> str:
        if self._before is None:
            self._before = len(self._mail.messages)
        if len(self._mail.messages) == self._before:
            return "none has arrived"
        self._before = None
        return ""


class Providers(Actor):
    """Makes Stripe and the mail server unreliable until `closing` is set, and then heals them."""

    def __init__(self, seed: int, closing: threading.Event, stripe: FakeStripe, mail: MailServer) -> None:
        super().__init__("providers", closing)
        self._seed, self._random, self._stripe, self._mail = seed, random.Random(seed), stripe, mail
        self._outages: Counter[str] = Counter()
        # Held during an outage, so that the end of a short one cannot end a long one.
        self._in_outage = threading.Lock()

    def faults(self) -> Counter[str]:
        return (
            Counter({f"Stripe: {fault.value}": count for fault, count in self._stripe.faults_injected.items()})
            + Counter({f"mail: {fault}": count for fault, count in self._mail.faults.items()})
            + self._outages
        )

    def expire_pages(self) -> None:
        """Stripe's clock jumps ahead and back. If it stayed ahead, all events would look recent for ever."""
        self._stripe.advance(JUMP_S)
        self._stripe.advance(-JUMP_S)

    def take_stripe_down(self, duration_s: float) -> None:
        self._fail("Stripe: outage", lambda: time.sleep(duration_s))

    def take_mail_down(self, duration_s: float) -> None:
        self._fail("mail: outage", lambda: time.sleep(duration_s))

    def _fail(self, outage: str, wait: Callable[[], object]) -> None:
        stripe, mail = self._stripe, self._mail
        with self._in_outage:
            self._outages[outage] += 1
            stripe.is_down, stripe.is_key_revoked = outage == "Stripe: outage", outage == "Stripe: key revoked"
            if outage == "mail: outage":
                mail.stop()
            wait()
            stripe.is_down = stripe.is_key_revoked = False
            mail.start()

    def _work(self) -> None:
        stripe, mail = self._stripe, self._mail
        stripe.inject_randomly(STRIPE_FAULT_RATE, seed=self._seed)
        mail.fail_randomly(MAIL_FAULT_RATE, seed=self._seed)
        while not self._closing.wait(self._random.uniform(*CALM_S)):
            stripe.refund_status = self._random.choice(("succeeded", "succeeded", "pending"))
            if self._random.random() < 0.6:
                self.expire_pages()
            if outage := self._random.choice(("Stripe: outage", "Stripe: key revoked", "mail: outage", "", "")):
                self._fail(outage, lambda: self._closing.wait(self._random.uniform(*OUTAGE_S)))
        stripe.heal()
        stripe.refund_status = "succeeded"
        mail.fail_randomly(0)
