"""Sends orders through the verification services, and checks the responses."""

import gc
import secrets
from typing import Any

from fraud_detection.rules import OrderFacts
from orchestrator.api.schemas import parse_checkout
from orchestrator.clients.verification import VerificationService
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.model.stages import PricedCheckout
from orchestrator.verification import Verification
from suggestions.chooser import Chooser
from tests.integration.generative_ai.real_client import client
from tests.integration.verification.services import VerificationServices
from tests.support.fake_generative_ai import FakeGenerativeAi, hangs
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.catalogue import load_catalogue
from utils.domain.order import OrderItem, PricedItem
from utils.generative_ai.client import GenerativeAi
from utils.pb import fraud_detection_pb2, suggestions_pb2, transaction_verification_pb2
from utils.rpc.blocking import BlockingRuntime
from utils.settings.schema import DEMONSTRATION, ShopSettings
from utils.verification.events import CAUSAL_ORDER, CLOCK_OF, FRAUD_DETECTION, SERVICES, events_of

ORDERS = 50
TIMEOUT_S = 20.0
# The types that hold an order's data while a service processes it.
DATA = (
    transaction_verification_pb2.VerifyTransactionRequest,
    fraud_detection_pb2.DetectFraudRequest,
    suggestions_pb2.SuggestBooksRequest,
    OrderFacts,
)
EXPIRED = {"number": "4111111111111111", "expirationDate": "01/20", "cvv": "123"}
FINAL = {"orchestrator": 1, **CLOCK_OF[CAUSAL_ORDER[-1]].entries}
# How many of fraud detection's events each service knows of at the end. Its clock stays at its own last event.
FRAUD_EVENTS_SEEN = {service: CLOCK_OF[events_of(service)[-1]][FRAUD_DETECTION] for service in SERVICES}


class VerificationStage:
    """The three verification services, and the part of the orchestrator that calls them."""

    def __init__(self, runtime: BlockingRuntime, *, fraud_asks: bool = False, suggestions_ask: bool = False) -> None:
        self.runtime = runtime
        # Ignore objects left by other tests in this process.
        self._others = data_of_orders()
        self._asks = (fraud_asks, suggestions_ask)
        runtime.run(self._start())
        addresses = {service: self.services.addresses[service] for service in VerificationService}
        self.client = VerificationClient(runtime, addresses)
        self.verification = Verification(self.client, node_id="orchestrator", timeout_s=30)

    async def _start(self) -> None:
        self.ai_server = await FakeGenerativeAi().__aenter__()
        self.ai_server.reply = hangs
        self._ai = client(self.ai_server.url, ai_timeout_s=60, ai_calls_max=ORDERS)
        ai = await self._ai.__aenter__()
        fraud_asks, suggestions_ask = self._asks
        self.services = VerificationServices(ai=ai if fraud_asks else None)
        if suggestions_ask:
            self.services.suggestions.work = lambda: _choose(ai)
        await self.services.start()

    def close(self) -> None:
        self.verification.close()
        self.client.close()
        self.runtime.run(self._stop())

    async def _stop(self) -> None:
        await self.services.stop()
        await self._ai.__aexit__(None, None, None)
        await self.ai_server.__aexit__()

    def wait_until_gone(self) -> None:
        """Waits until the services have dropped all verification runs, model calls and order data.

        The wait is much shorter than the services' own timeouts, so that expiry alone cannot make the test pass.
        """
        eventually(lambda: not self.runtime.run(self._works()), "no service is processing an order", TIMEOUT_S)
        others = {id(thing) for thing in self._others}
        eventually(lambda: all(id(thing) in others for thing in data_of_orders()), "no order's data is held", TIMEOUT_S)

    async def _works(self) -> bool:
        tables = [verification.runs for verification in self.services.verifications.values()]
        return any(table._started or table._pending for table in tables) or self.ai_server.open_requests > 0


def data_of_orders() -> list[object]:
    """Returns all live objects in this process that hold customer data."""
    gc.collect()
    return [thing for thing in gc.get_objects() if isinstance(thing, DATA)]


async def _choose(ai: GenerativeAi) -> None:
    books = [book.book for book in load_catalogue()[:20]]
    await Chooser(ai).choose(["Dune"], books, 5, timeout_s=60)


def order(settings: ShopSettings = DEMONSTRATION, **changes: Any) -> PricedCheckout:
    return PricedCheckout(
        order_id=secrets.token_hex(16),
        request=parse_checkout(order_body(("1984", 1), **changes), settings),
        requested=(OrderItem("1984", 1),),
        items=(PricedItem("1984", 1, 1000),),
        unknown_titles=(),
        shipping_cents=0,
        amount_cents=1000,
        customer_hash="c" * 32,
    )


def assert_passed(responses: list[Any]) -> None:
    for response in responses:
        assert not isinstance(response, BaseException), response
        assert not response.outcome.stopped
        assert not response.outcome.reasons
