"""A shopper in a live shop, who pays on Stripe's page, pays late, withdraws or leaves."""

import threading
import time
from contextlib import suppress

from tests.support.chaos.history import Exchange, PaymentMethod, Purchase
from tests.support.chaos.live.journal import Deed, Deeds
from tests.support.chaos.run import Stage
from tests.support.chaos.shopper import TIMEOUT_S, Shopper
from tests.support.fake_stripe import FakeStripe, NotPayable

# How often a customer asks for the payment page before leaving. Each request waits for up to a second.
LOOKS_MAX = 3
LATE_S = (1.0, 10.0)
# A payment that races with a withdrawal comes this long after the request was sent.
RACE_S = (0.0, 0.1)


class Customer(Shopper):
    def __init__(self, seed: int, stage: Stage, stripe: FakeStripe, deeds: Deeds) -> None:
        super().__init__(seed, stage.inventory, stage.shop, stage.recorder, stage.closing)
        self._stripe, self._deeds = stripe, deeds
        # Maps each page that was left open to the time at which the customer returns to it.
        self._tabs: dict[str, float] = {}

    def _follow_up(self, purchase: Purchase, approval: Exchange) -> None:
        for url in [url for url, at in self._tabs.items() if at <= time.monotonic()]:
            del self._tabs[url]
            self._pay(url, Deed.PAID_LATE)
        if purchase.means is not PaymentMethod.STRIPE:
            return
        response = approval
        for _ in range(LOOKS_MAX):
            if response.bill_url or response.bill_state not in ("", "due"):
                break
            response = self._shop.look(purchase.key, approval.order_id, wait_s=1, timeout_s=TIMEOUT_S)
        if response.bill_url:
            self._visit(purchase, response)
        elif self._random.random() < 0.5:
            self._withdraw(purchase, approval.order_id)

    def _visit(self, purchase: Purchase, response: Exchange) -> None:
        url, order_id, chance = response.bill_url, response.order_id, self._random.random
        with suppress(NotPayable):
            if chance() < 0.1:
                self._stripe.decline(url)
            if chance() < 0.1:
                self._stripe.begin_authentication(url)
        match self._random.choices(("pay", "pay late", "leave", "withdraw", "race"), (55, 15, 10, 10, 10))[0]:
            case "pay":
                self._pay(url, Deed.PAID)
            case "pay late":
                self._tabs[url] = time.monotonic() + self._random.uniform(*LATE_S)
            case "leave":
                self._deeds.add(Deed.LEFT)
            case "withdraw":
                self._withdraw(purchase, order_id)
                self._pay(url, Deed.PAID_LATE)
            case "race":
                other_tab = threading.Timer(self._random.uniform(*RACE_S), self._pay, (url, Deed.PAID))
                other_tab.start()
                self._withdraw(purchase, order_id)
                other_tab.join()
        # Some customers never return to the shop. Those who do pay again if they are offered a page.
        if chance() < 0.5:
            again = self._shop.look(purchase.key, order_id, wait_s=0, timeout_s=TIMEOUT_S).bill_url
            if again and again != url:
                self._pay(again, Deed.PAID)

    def _pay(self, url: str, deed: Deed) -> None:
        try:
            self._stripe.pay(url)
        except NotPayable:
            deed = Deed.TOO_LATE
        self._deeds.add(deed)

    def _withdraw(self, purchase: Purchase, order_id: str) -> None:
        for _ in range(self._random.randint(1, 2)):
            if self._shop.cancel(purchase.key, order_id, timeout_s=TIMEOUT_S).http_status == 200:
                self._deeds.add(Deed.WITHDREW)
