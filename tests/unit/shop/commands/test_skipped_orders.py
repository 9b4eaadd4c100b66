"""An order that meets a bug is named, and left out of a list. It fails a command that needs every order."""

from pathlib import Path
from typing import Any

import pytest

from bookstore.shop import connection
from bookstore.shop.commands import orders_output
from bookstore.shop.extensions.order_queue import replica
from bookstore.shop.extensions.order_queue.fulfilment import fulfilment_servicer
from bookstore.shop.rules import convert
from bookstore.shop.rules.orders.order_filter import RecordFilter
from tests.support.bookstore.local_queue import LocalQueue
from tests.support.order_queue import words
from tests.support.order_queue.one_bug import bug_in
from utils.rpc.errors import InvalidArgument

BROKEN = words.order_id(2)


@pytest.fixture
def queue(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LocalQueue:
    monkeypatch.setattr(fulfilment_servicer, "_LISTED_MAX", 2)
    queue = LocalQueue(tmp_path)
    for _ in range(4):
        queue.paid_order("prepayment")
    return queue


def broken_number(queue: LocalQueue) -> str:
    return queue.harness.records[BROKEN].number


@pytest.mark.parametrize("returns_none", [False, True])
@pytest.mark.parametrize(
    ("owner", "name"),
    [
        (convert, "record_to_proto"),
        (replica, "order_record_to_proto"),
        (RecordFilter, "includes"),
        (connection.Shop, "record_of"),
        (orders_output, "summary"),
    ],
)
def test_a_list_shows_the_other_orders(queue: LocalQueue, owner: Any, name: str, returns_none: bool) -> None:
    others = [line for line in queue.output("list").splitlines() if BROKEN not in line]
    with bug_in(owner, name, BROKEN, returns_none=returns_none):
        printed, error = queue.run("list")
    assert printed.splitlines() == others
    assert error.startswith(f"left out: order {broken_number(queue)} cannot be read")
    assert "a customer's name" not in error


@pytest.mark.parametrize("returns_none", [False, True])
def test_an_export_fails_and_names_the_order(queue: LocalQueue, returns_none: bool) -> None:
    with bug_in(replica, "order_record_to_proto", BROKEN, returns_none=returns_none):
        _, error = queue.run("export", queue.folder / "orders.csv")
    assert f"order {broken_number(queue)} cannot be read" in error
    assert not (queue.folder / "orders.csv").exists()


def test_the_other_orders_are_packed(queue: LocalQueue) -> None:
    with bug_in(replica, "order_record_to_proto", BROKEN):
        printed, error = queue.run("pack")
    assert f"Order {broken_number(queue)} was left out" in printed + error
    assert [record.is_sent for record in queue.harness.records.values()] == [True, False, True, True]


def test_a_queue_that_cannot_skip_an_order_yet_reports_its_bug(queue: LocalQueue) -> None:
    call = queue.harness.call

    async def previous_release(method: str, request: Any) -> Any:
        if method == "ListOrders" and request.may_skip:
            raise InvalidArgument("the queue does not know a filter of this request")
        return await call(method, request)

    queue.harness.call = previous_release
    assert len(queue.output("list").splitlines()) == 5
    with bug_in(replica, "order_record_to_proto", BROKEN):
        assert "KeyError" in queue.run("list")[1]
