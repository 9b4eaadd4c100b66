"""What the orchestrator asks of the queue for a customer who has an order's number or link."""

import pytest

from bookstore.shop.extensions.orchestrator.customers.cancellation import Cancellation
from bookstore.shop.extensions.orchestrator.customers.customer_requests import CustomerRequests
from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.record.withdrawal import COMMENT_LENGTH_MAX, NAME_LENGTH_MAX, Statement, statement_owner
from orchestrator.identity import Identities
from orchestrator.model.problems import ComponentUnavailable, NotCancellable
from orchestrator.status.order_lookup import OrderLookup
from tests.support.orchestrator.fakes import SEALER, FakeQueue, fail_first
from tests.support.order_queue import words
from utils.domain.order import PaymentMethod
from utils.domain.order_number import order_number
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unimplemented

ID, IDENTITIES = words.order_id(1), Identities("a key")


@pytest.fixture
def queue() -> FakeQueue:
    queue = FakeQueue()
    queue.node.put(words.billed(1, PaymentMethod.PREPAYMENT), delivery=b"sealed")
    queue.execute(ID)
    return queue


def test_an_order_is_found_by_its_number_as_typed(queue: FakeQueue) -> None:
    requests, position = CustomerRequests(queue, IDENTITIES, SEALER), queue.records[ID].position
    assert requests.find(f" #{order_number(position)} ").delivery == b"sealed"
    assert [requests.find(text) for text in (order_number(position + 1), order_number(10**17 - 1), "x")] == [None] * 3


@pytest.mark.parametrize("error", [DeadlineExceeded("slow"), Unimplemented("not upgraded")])
def test_a_withdrawal_whose_response_is_lost_can_be_sent_again(queue: FakeQueue, error: ServiceError) -> None:
    requests = CustomerRequests(queue, IDENTITIES, SEALER)
    longest = Statement("📚" * NAME_LENGTH_MAX, "📚" * COMMENT_LENGTH_MAX, "📚" * 254)
    queue.after = fail_first(1, "customer", error)
    with pytest.raises(ComponentUnavailable):
        requests.withdraw(ID, longest, is_verified=True)
    record, withdrawal = requests.withdraw(ID, longest, is_verified=True)
    assert record.withdrawals == (withdrawal,)
    assert Statement.decoded(SEALER.open(withdrawal.statement, statement_owner(ID))) == longest
    assert len(requests.withdraw(ID, Statement("Ada"), is_verified=True)[0].withdrawals) == 2


def test_an_id_alone_does_not_cancel_a_transfer(queue: FakeQueue) -> None:
    cancellation = Cancellation(OrderLookup(identities=IDENTITIES, queue=queue), queue)
    queue.on_wait = lambda _: queue.change_bill(ID, bill_events.Restocked())
    with pytest.raises(NotCancellable):
        cancellation.cancel(ID)
    assert cancellation.cancel(ID, any_method=True).bill.state == "lapsed"
