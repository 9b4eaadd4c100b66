"""A person in a live shop who works through the shop library."""

import random
import threading
from collections.abc import Callable
from contextlib import ExitStack
from typing import TypeVar

from bookstore.launcher.system import DB_NODES, QUEUE_NODES
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import UnavailableError
from tests.support.chaos.actor import Actor
from tests.support.chaos.live.owner import ASK_AGAIN_SHARE, RETRY_S, Abandoned
from tests.support.chaos.machines import Machines

# The shop library has no error type for this refusal.
_BUSY = "is being processed or refunded"
_T = TypeVar("_T")


class Clerk(Actor):
    def __init__(
        self, name: str, seed: int, closing: threading.Event, machines: Machines, customers: CustomerData | None = None
    ) -> None:
        super().__init__(name, closing)
        self._random, self._machines, self._customers = random.Random(seed), machines, customers
        self._connection = ExitStack()
        self._shop: Shop | None = None
        self._connected_to: list[list[str]] = []
        self.busy_refusals = 0

    def _run(self) -> None:
        with self._connection:
            super()._run()

    def _change(self, call: Callable[[Shop], _T]) -> _T:
        """Some changes are sent twice."""
        if self._random.random() < ASK_AGAIN_SHARE:
            self._ask(call)
        return self._ask(call)

    def _ask(self, call: Callable[[Shop], _T]) -> _T:
        """Retries until the shop gives an answer. Raises Abandoned."""
        while True:
            try:
                if (addresses := self._addresses()) != self._connected_to:
                    self._connection.close()
                    self._shop, self._connected_to = self._connection.enter_context(self._connect()), addresses
                return call(self._shop)
            # A restart of the whole system changes the addresses, which cannot be looked up meanwhile.
            except (UnavailableError, RuntimeError) as error:
                self.busy_refusals += _BUSY in str(error)
                if self._abandon.wait(self._random.uniform(*RETRY_S)):
                    raise Abandoned from error

    def _connect(self) -> Shop:
        database, queue = self._addresses()
        return Shop(database_nodes=database, queue_nodes=queue, customers=self._customers)

    def _addresses(self) -> list[list[str]]:
        return [[self._machines.address(node) for node in nodes] for nodes in (DB_NODES, QUEUE_NODES)]
