"""Runs the model of the shelf through rare interleavings. tests/faults/model/test_shelf.py runs it at random."""

from collections.abc import Iterator

import pytest

from tests.support.bookstore.shelf_model import CALM, Bookshop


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
