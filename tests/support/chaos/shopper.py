"""A simulated customer who keeps placing orders, and follows each one until its outcome is known."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor

from tests.support.chaos.actor import Actor
from tests.support.chaos.history import APPROVED, Exchange, Purchase, Recorder, Route
from tests.support.chaos.inventory import Inventory
from tests.support.chaos.shop_client import ShopClient

# The request timeout, which exceeds the shop's own limit of 25 s.
TIMEOUT_S = 35.0
SHORT_TIMEOUT_S = (0.02, 1.0)
LOOK_WAIT_S = 5
THINK_S = (0.0, 0.3)
RETRY_S = (0.1, 0.5)
# The maximum number of orders that a client of the asynchronous API has in flight.
BASKETS_MAX = 3

SHORT_TIMEOUT_SHARE = 0.1
CONCURRENT_SHARE = 0.08
ASK_AGAIN_SHARE = 0.15
GIVE_UP_SHARE = 0.2


class Shopper(Actor):
    """Places orders in its own thread until `closing` is set."""

    def __init__(
        self, seed: int, inventory: Inventory, shop: ShopClient, recorder: Recorder, closing: threading.Event
    ) -> None:
        super().__init__(f"shopper {seed}", closing)
        self._random = random.Random(seed)
        self._inventory = inventory
        self._shop = shop
        self._recorder = recorder
        # A second thread, which sends a duplicate while the first request is in flight.
        self._echo = ThreadPoolExecutor(1)

    def _work(self) -> None:
        with self._echo:
            while not self._closing.wait(self._random.uniform(*THINK_S)):
                if self._random.random() < 0.5:
                    self._buy_and_wait()
                else:
                    self._order_and_look()

    def _buy_and_wait(self) -> None:
        purchase = self._new_purchase()
        if accepted := self._until_accepted(purchase, Route.CHECKOUT):
            self._poll_outcome(purchase, accepted)

    def _order_and_look(self) -> None:
        purchases = [self._new_purchase() for _ in range(self._random.randint(1, BASKETS_MAX))]
        responses = [(purchase, self._until_accepted(purchase, Route.CHECKOUT_V2)) for purchase in purchases]
        for purchase, accepted in responses:
            if accepted is not None:
                self._poll_outcome(purchase, accepted)

    def _new_purchase(self) -> Purchase:
        purchase = self._inventory.purchase(self._random)
        self._recorder.began(purchase)
        return purchase

    def _until_accepted(self, purchase: Purchase, route: Route) -> Exchange | None:
        """Retries the request until a response confirms that the order is stored.

        Returns None after an unexpected response, when the run abandons the order, or when the client gives up. The
        client may give up only if every response said that nothing was ordered.
        """
        responses: list[Exchange] = []
        while not self._abandon.is_set():
            responses += self._ask(purchase, route)
            if accepted := next((response for response in responses if response.accepted), None):
                return accepted
            if any(response.http_status not in (0, 408, 503) for response in responses):
                return None
            if all(response.nothing_ordered for response in responses) and self._random.random() < GIVE_UP_SHARE:
                return None
            self._abandon.wait(self._random.uniform(*RETRY_S))
        return None

    def _ask(self, purchase: Purchase, route: Route) -> list[Exchange]:
        chance = self._random.random()
        if chance < SHORT_TIMEOUT_SHARE:
            # Use a very short timeout. The client may then miss the response to an order that was placed, and must
            # retry.
            return [self._shop.order(purchase, route, self._random.uniform(*SHORT_TIMEOUT_S))]
        if chance < SHORT_TIMEOUT_SHARE + CONCURRENT_SHARE:
            other = Route.CHECKOUT if route is Route.CHECKOUT_V2 else Route.CHECKOUT_V2
            echo = self._echo.submit(self._shop.order, purchase, other, TIMEOUT_S)
            return [self._shop.order(purchase, route, TIMEOUT_S), echo.result()]
        return [self._shop.order(purchase, route, TIMEOUT_S)]

    def _poll_outcome(self, purchase: Purchase, response: Exchange) -> None:
        order_id = response.order_id
        while not response.end and not self._abandon.is_set():
            response = self._shop.look(purchase.key, order_id, wait_s=LOOK_WAIT_S, timeout_s=TIMEOUT_S)
            if response.http_status == 404:
                return
            if response.http_status != 200:
                self._abandon.wait(self._random.uniform(*RETRY_S))
        if "out_of_stock" in response.reason_codes:
            self._inventory.note_out_of_stock()
        if response.end == APPROVED:
            self._follow_up(purchase, response)
        if self._random.random() < ASK_AGAIN_SHARE:
            self._shop.order(purchase, self._random.choice((Route.CHECKOUT, Route.CHECKOUT_V2)), TIMEOUT_S)
            self._shop.look(purchase.key, order_id, wait_s=0, timeout_s=TIMEOUT_S)

    def _follow_up(self, purchase: Purchase, approval: Exchange) -> None:
        """A simulated payment leaves nothing to do after the approval."""
