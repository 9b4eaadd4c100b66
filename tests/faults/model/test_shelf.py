"""Runs the model of the shelf at random, and against mutants."""

from unittest import mock

import pytest
from hypothesis import Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from bookstore.shop.books import stock
from db_node.keyspace import Keyspace
from tests.support.bookstore.shelf_model import Bookshop
from utils.db_client.keys import stock_key
from utils.pb import fulfilment_pb2
from utils.pb.fulfilment_pb2 import CommittedCopies

# These runs take minutes. In CI, tests/unit/shop/sales/test_money_model.py runs a model that extends this one.
pytestmark = pytest.mark.not_in_ci

SETTINGS = settings(max_examples=60, stateful_step_count=40)
TestTheShopAgreesWithItsShelf = Bookshop.TestCase
TestTheShopAgreesWithItsShelf.settings = SETTINGS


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
