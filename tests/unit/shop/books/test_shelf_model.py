"""Runs the model of the shelf: at random, through rare interleavings, and against mutants."""

from collections.abc import Iterator
from unittest import mock

import pytest
from hypothesis import Phase, settings
from hypothesis.stateful import (
    run_state_machine_as_test,
)

from bookstore.shop.books import stock
from db_node.keyspace import Keyspace
from tests.support.bookstore.shelf_model import CALM, Bookshop
from utils.db_client.keys import stock_key
from utils.pb import fulfilment_pb2
from utils.pb.fulfilment_pb2 import CommittedCopies

SETTINGS = settings(max_examples=60, stateful_step_count=40)
TestTheShopAgreesWithItsShelf = Bookshop.TestCase
TestTheShopAgreesWithItsShelf.settings = SETTINGS


@pytest.fixture
def model() -> Iterator[Bookshop]:
    """For interleavings that are too rare for every random run to find them. The rules make the assertions."""
    made = Bookshop()
    yield made
    made.teardown()


def test_two_counts_that_found_the_same_copy_add_it_once_although_it_is_sold_between_them(model: Bookshop) -> None:
    model.open_the_shop(added=1, seeded=1, sold=[])
    model.scan_a_shelf("Kelp", lost=-1, trouble=CALM)
    model.count_in_a_form("Kelp", lost=0, saves=True, trouble=CALM)
    model.sell_at_the_counter_or_take_a_delivery("Kelp", -1, CALM)
    model.save_the_tally(CALM)
    assert model.book("Kelp").copies == 1


def test_of_two_copies_refunded_without_restock_only_the_missing_one_is_restocked(model: Bookshop) -> None:
    model.open_the_shop(added=2, seeded=1, sold=[{"Kelp": 2}])
    model.count_in_a_form("Kelp", lost=1, saves=True, trouble=CALM)
    for _ in range(2):
        model.refund(0, is_part=True, restock=False, trouble=CALM)
    model.execute(0, steps=4)
    assert (model.book("Kelp").copies, model.book("Kelp").missing) == (0, 0)


def test_a_copy_that_the_customer_keeps_is_not_restocked_during_a_shortage(model: Bookshop) -> None:
    model.open_the_shop(added=3, seeded=1, sold=[{"Kelp": 1}, {"Dulse": 1}, {"Kelp": 2}])
    model.ship(1)
    model.count_in_a_form("Kelp", lost=1, saves=True, trouble=CALM)
    for restock in (True, False):
        model.refund(1, is_part=True, restock=restock, trouble=CALM)
    model.execute(0, steps=4)
    assert (model.book("Kelp").copies, model.book("Kelp").missing) == (0, 0)


def restock_ignoring_missing_copies(keyspace: Keyspace, quantities: dict[str, int], position: int = 0) -> None:
    for key, copies in quantities.items():
        keyspace._move_for_order(stock_key(key), copies + keyspace.get(stock_key(key)).missing, position)


def without_changing_copies(book_key: str, committed: int, changing: int) -> CommittedCopies:
    return CommittedCopies(book_key=book_key, committed=committed)


MUTANTS = {
    "a count ignores committed copies": (stock, "count_baseline", lambda _, book: stock.Baseline.of(book)),
    "a restock ignores missing copies": (Keyspace, "restock", restock_ignoring_missing_copies),
    "a level ignores changing orders": (fulfilment_pb2, "CommittedCopies", without_changing_copies),
}


@pytest.mark.parametrize("mutant", MUTANTS)
def test_the_model_finds_a_mutant(mutant: str) -> None:
    finding = settings(SETTINGS, max_examples=500, phases=[Phase.generate], report_multiple_bugs=False)
    with mock.patch.object(*MUTANTS[mutant]), pytest.raises(AssertionError, match=r"wrong|promised"):
        run_state_machine_as_test(Bookshop, settings=finding)
