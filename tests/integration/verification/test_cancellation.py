"""After a rejection nothing of the order is left in the three services, and nobody works on it any more.

The orchestrator's own code has orders verified, over real sockets; everything lives on the one event loop of `runtime`.
"""

import asyncio
import gc
import secrets
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from structlog.testing import CapturingLogger

from bookstore.testing.shop_client import order_body
from fraud_detection.rules import OrderFacts
from orchestrator.clients import verification as trio_client
from orchestrator.clients.verification import Service, VerificationClient, VerificationRun
from orchestrator.schemas import PricedCheckout, parse_checkout
from orchestrator.verification import Verification
from suggestions.chooser import Chooser
from tests.integration.generative_ai.asking import client
from tests.integration.verification.services import VerificationServices
from tests.support.fake_generative_ai import FakeGenerativeAi, hangs
from tests.support.waiting import eventually
from utils.catalogue import load_catalogue
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import PricedItem
from utils.generative_ai.client import GenerativeAi
from utils.pb import fraud_detection_pb2, suggestions_pb2, transaction_verification_pb2
from utils.rpc.blocking import BlockingRuntime

ORDERS = 50
PATIENCE_S = 20.0
# What holds an order's data while a service works on it.
DATA = (
    transaction_verification_pb2.VerifyTransactionRequest,
    fraud_detection_pb2.DetectFraudRequest,
    suggestions_pb2.SuggestBooksRequest,
    OrderFacts,
)
EXPIRED = {"number": "4111111111111111", "expirationDate": "01/20", "cvv": "123"}


@pytest.fixture
def runtime() -> Iterator[BlockingRuntime]:
    runtime = BlockingRuntime()
    yield runtime
    runtime.close()


class Shop:
    """The three services, and the part of the orchestrator that has orders verified by them."""

    def __init__(self, runtime: BlockingRuntime, *, fraud_asks: bool = False, suggestions_ask: bool = False) -> None:
        self.runtime = runtime
        # Of other tests in this process.
        self._others = data_of_orders()
        self._asks = (fraud_asks, suggestions_ask)
        runtime.run(self._start())
        addresses = {service: self.trio.addresses[service] for service in Service}
        self.client = VerificationClient(runtime, addresses)
        self.verification = Verification(self.client, node_id="orchestrator", timeout_s=30)

    async def _start(self) -> None:
        self.ai_server = await FakeGenerativeAi().__aenter__()
        self.ai_server.reply = hangs
        self._ai = client(self.ai_server.url, ai_timeout_s=60, ai_calls_max=ORDERS)
        ai = await self._ai.__aenter__()
        fraud_asks, suggestions_ask = self._asks
        self.trio = VerificationServices(ai=ai if fraud_asks else None)
        if suggestions_ask:
            self.trio.suggestions.work = lambda: _choose(ai)
        await self.trio.start()

    def close(self) -> None:
        self.verification.close()
        self.client.close()
        self.runtime.run(self._stop())

    async def _stop(self) -> None:
        await self.trio.stop()
        await self._ai.__aexit__(None, None, None)
        await self.ai_server.__aexit__()

    def wait_until_gone(self) -> None:
        """Until no run and no question to the model is left, and with them no data of an order.

        That is long before any of them would end by itself.
        """
        eventually(lambda: not self.runtime.run(self._works()), "nobody works on an order", PATIENCE_S)
        others = {id(thing) for thing in self._others}
        eventually(
            lambda: all(id(thing) in others for thing in data_of_orders()), "no order's data is held", PATIENCE_S
        )

    async def _works(self) -> bool:
        tables = [verification.runs for verification in self.trio.verifications.values()]
        return any(table._begun or table._early for table in tables) or self.ai_server.open_requests > 0


def data_of_orders() -> list[object]:
    """Returns the objects in this process that hold data of a customer."""
    gc.collect()
    return [thing for thing in gc.get_objects() if isinstance(thing, DATA)]


@pytest.fixture
def opened(runtime: BlockingRuntime) -> Iterator[Callable[..., Shop]]:
    shops: list[Shop] = []

    def open_shop(**asks: bool) -> Shop:
        shops.append(Shop(runtime, **asks))
        return shops[-1]

    yield open_shop
    for shop in shops:
        shop.close()


async def _choose(ai: GenerativeAi) -> None:
    books = [book.book for book in load_catalogue()[:20]]
    await Chooser(ai).choose(["Dune"], books, 5, timeout_s=60)


def order(**changes: Any) -> PricedCheckout:
    return PricedCheckout(
        order_id=secrets.token_hex(16),
        request=parse_checkout(order_body(("1984", 1), **changes)),
        items=(PricedItem("1984", 1, 1000),),
        unknown_titles=(),
        shipping_cents=0,
        amount_cents=1000,
        customer_hash="c" * 32,
    )


def test_fifty_rejected_orders_at_once_leave_nothing_behind(opened: Callable[..., Shop]) -> None:
    """Some fail in A, some in D, some in C."""
    shop = opened()
    wrong: tuple[dict[str, Any], ...] = (
        {"termsAndConditionsAccepted": False},
        {"user": {"name": "Mari", "contact": "mari@suspicious.ru"}},
        {"creditCard": EXPIRED},
    )
    with ThreadPoolExecutor(ORDERS) as pool:
        orders = [order(**wrong[number % 3]) for number in range(ORDERS)]
        verdicts = list(pool.map(lambda priced: shop.verification.verify(priced, timeout_s=30), orders))
    assert all(verdict.reasons for verdict in verdicts)
    shop.wait_until_gone()


@pytest.mark.parametrize("asks", ["fraud_asks", "suggestions_ask"])
def test_fifty_slow_questions_to_the_model_are_abandoned(opened: Callable[..., Shop], asks: str) -> None:
    shop = opened(**{asks: True})

    runs = [
        VerificationRun(secrets.token_hex(16), secrets.token_hex(8), VectorClock(), timeout_s=60) for _ in range(ORDERS)
    ]
    calls = [shop.client.begin(service, order(), run) for run in runs for service in Service]
    eventually(lambda: shop.ai_server.open_requests >= ORDERS, "the model is asked about every order", PATIENCE_S)
    assert data_of_orders(), "what is looked for can be found"
    for run in runs:
        shop.client.stop(run, "customer_left")
        shop.client.forget(run, VectorClock(), [])
    shop.wait_until_gone()
    assert all(call.result(PATIENCE_S).outcome.stopped for call in calls[2::3])


def test_a_service_whose_answer_never_came_forgets_the_order_too(opened: Callable[..., Shop]) -> None:
    """Suggestions hang, and the orchestrator goes on without them: it has no clock of theirs to compare."""
    shop = opened()
    shop.trio.suggestions.work = asyncio.Event().wait
    verdict = shop.verification.verify(order(), timeout_s=30)
    assert not verdict.reasons
    assert "suggestions" not in verdict.clock.entries
    shop.wait_until_gone()


def test_a_clock_beyond_the_final_one_is_an_error(opened: Callable[..., Shop], monkeypatch: pytest.MonkeyPatch) -> None:
    """The final clock that the orchestrator sends lacks an event: as if it had missed what a service did."""
    log = CapturingLogger()
    monkeypatch.setattr("utils.verification.peer.log", log)
    shop = opened()
    seen = ForgetfulClient(shop.client, "fraud_detection")
    monkeypatch.setattr(shop.verification, "_trio", seen)
    assert not shop.verification.verify(order(), timeout_s=30).reasons
    shop.wait_until_gone()
    errors = [call.kwargs for call in log.calls if call.method_name == "error"]
    assert {fields["clock"]["fraud_detection"] for fields in errors} == {2}


def test_the_next_order_takes_along_what_is_over(opened: Callable[..., Shop], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trio_client, "FORGET_AFTER_S", 60)
    shop = opened()
    for _ in range(3):
        assert not shop.verification.verify(order(), timeout_s=30).reasons
    begun = [len(peer.runs._begun) for peer in shop.trio.verifications.values()]
    assert begun == [1, 1, 1], "only the last run is not over"


def test_a_client_that_closes_leaves_no_run_behind(
    opened: Callable[..., Shop], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(trio_client, "FORGET_AFTER_S", 60)
    shop = opened()
    client = VerificationClient(shop.runtime, {service: shop.trio.addresses[service] for service in Service})
    verification = Verification(client, node_id="orchestrator", timeout_s=30)
    assert not verification.verify(order(), timeout_s=30).reasons
    verification.close()
    client.close()
    assert [len(peer.runs._begun) for peer in shop.trio.verifications.values()] == [0, 0, 0]


class ForgetfulClient:
    """Between the orchestrator and its client: one event of `service` is missing in every final clock."""

    def __init__(self, client: VerificationClient, service: str) -> None:
        self._client = client
        self._service = service
        self.begin, self.stop = client.begin, client.stop

    def forget(self, run: VerificationRun, final_clock: VectorClock, services: Collection[Service]) -> None:
        entries = final_clock.entries
        entries[self._service] -= 1
        self._client.forget(run, VectorClock(entries), services)
