"""Anybody can type a customer's contact, so only a demonstration's suggestions depend on it."""

from unittest import mock

import pytest
from msgspec.structs import replace

from orchestrator.api.responses import order_response
from orchestrator.clients.verification import VerificationRun, suggest_books
from tests.support.orchestrator.customer_area import Customer
from tests.support.orchestrator.fakes import BOOK
from tests.support.orchestrator.shop import SETTINGS, LiveShop
from utils.clocks.vector_clock import VectorClock
from utils.pb.suggestions_pb2 import SuggestBooksResponse
from utils.pb.verification_pb2 import RunStart


@pytest.mark.parametrize(("method", "is_personal"), [("prepayment", False), ("card", True)])
async def test_the_suggestions_service_learns_the_customer_only_in_a_demonstration(
    method: str, is_personal: bool
) -> None:
    shop = LiveShop(None if method == "card" else SETTINGS)
    shop.order(method)
    [order] = shop.verifier.orders
    with mock.patch("orchestrator.clients.verification.SuggestionsServiceStub") as stub:
        call = stub.return_value.SuggestBooks = mock.AsyncMock(return_value=SuggestBooksResponse())
        await suggest_books(mock.Mock(), RunStart(), order, VerificationRun(order.order_id, "", VectorClock(), 1))
    assert call.call_args.args[0].customer_hash == (order.customer_hash if is_personal else "")


def test_a_live_shop_hides_the_suggestions_that_release_1_5_has_stored() -> None:
    customer = Customer().orders()

    def shown() -> tuple[list[str], bool]:
        books = customer.shop.state(customer.order_id)["suggestedBooks"]
        return [book["title"] for book in books], BOOK.title in customer.client.get(customer.path).text

    assert shown() == ([BOOK.title], True)
    records = customer.shop.queue.records
    order = records[customer.order_id].order
    assert order is not None
    as_in_1_5 = replace(records[customer.order_id], order=replace(order, clock={"orchestrator": 1}))
    with mock.patch.object(customer.shop.queue, "get_order", return_value=as_in_1_5):
        assert shown() == ([], False)


def test_personal_suggestions_are_hidden_unless_the_shop_is_known_to_be_a_demonstration() -> None:
    shop = LiveShop(None)
    order = shop.order("card").get_json()
    assert [book["title"] for book in order["suggestedBooks"]] == [BOOK.title]
    record = shop.queue.records[order["orderId"]]
    for settings in (None, SETTINGS):
        assert order_response(record, settings)["suggestedBooks"] == []
