"""Interleaves sales, deliveries, edits and imports on the real database while requests and responses are lost.

The test keeps its own ledger of the copies, as a bookseller would, and follows the advice in each error message.
"""

import contextlib
from collections.abc import Awaitable, Callable
from typing import Any
from unittest import mock

from hypothesis import settings, strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from bookstore.shop import storage
from bookstore.shop.book_lists.rows import BookRow, BookRows
from bookstore.shop.books import catalogue, imports
from bookstore.shop.errors import RefusedError, UnavailableError
from tests.support.bookstore.local_database import (
    Fault,
    LocalDatabase,
    local_shop,
    lose_request,
    lose_response,
    no_fault,
)
from utils.two_phase_commit.messages import Attempt

SKUS = ("new", "good", "poor")
FIRST_COUNT = 40
skus = st.sampled_from(SKUS)
# A step describes one transaction as a pair: the fault to inject, and the SKU that a customer buys just before the
# transaction (or None).
steps = st.lists(st.tuples(st.sampled_from([no_fault, lose_request, lose_response]), st.none() | skus), max_size=4)
Steps = list[tuple[Fault, str | None]]


class Bookseller(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.database = LocalDatabase()
        self.resources = contextlib.ExitStack()
        self.resources.enter_context(mock.patch.object(storage, "_BATCH_BOOKS", 1))
        self.shop = self.resources.enter_context(local_shop(self.database))
        self.ledger = dict.fromkeys(SKUS, FIRST_COUNT)
        self.last_counts = dict(self.ledger)
        self.undecided: list[tuple[Attempt, str, int]] = []
        self.lists: list[list[BookRow]] = []
        self.references = 0
        self.import_list([BookRow(2, "Kelp", price_cents=900, copies=FIRST_COUNT, sku=sku) for sku in SKUS], [])
        self.keys = {book.details.sku: book.key for book in catalogue.list_books(self.shop)}

    def teardown(self) -> None:
        self.resources.close()

    @rule(sku=skus, copies=st.integers(1, 3))
    def reserve(self, sku: str, copies: int) -> None:
        if order := self.database.reserve(self.keys[sku], copies):
            self.undecided.append((order, sku, copies))

    @precondition(lambda self: self.undecided)
    @rule(commit=st.booleans())
    def decide(self, commit: bool) -> None:
        order, sku, copies = self.undecided.pop(0)
        self.database.decide(order, commit=commit)
        self.ledger[sku] -= copies * commit

    @rule(sku=skus, difference=st.sampled_from([5, 1, -1, -45]), faults=steps)
    def change_stock(self, sku: str, difference: int, faults: Steps) -> None:
        self.references += 1
        try:
            self.retry(
                lambda: catalogue.change_stock(self.shop, sku, difference, reference=str(self.references)), faults
            )
        except RefusedError:
            reserved = sum(copies for _, other, copies in self.undecided if other == sku)
            assert self.ledger[sku] + difference < reserved
        else:
            self.ledger[sku] += difference

    @rule(sku=skus, title=st.sampled_from(["Kelp", "Dulse"]), price=st.integers(1, 3), faults=steps)
    def edit(self, sku: str, title: str, price: int, faults: Steps) -> None:
        self.retry(lambda: catalogue.edit_book(self.shop, sku, title=title, price=str(price)), faults)

    @rule(sku=skus, found=st.integers(1, 3), buyer=st.none() | skus)
    def correct_the_copies(self, sku: str, found: int, buyer: str | None) -> None:
        self.ledger[sku] += found
        copies = str(self.ledger[sku])
        self.retry(lambda: catalogue.edit_book(self.shop, sku, copies=copies), [(no_fault, buyer)])

    @rule(delivered=st.dictionaries(skus, st.integers(1, 2), min_size=1), faults=steps)
    def import_a_delivery(self, delivered: dict[str, int], faults: Steps) -> None:
        rows = [BookRow(2, sku=sku, copies_added=copies) for sku, copies in delivered.items()]
        self.import_list(rows, faults, again=any(set(rows) == set(earlier) for earlier in self.lists))
        for sku, copies in delivered.items():
            self.ledger[sku] += copies

    @rule(found=st.integers(0, 2), buyers=st.lists(skus, max_size=4))
    def import_a_stocktake(self, found: int, buyers: list[str]) -> None:
        self.ledger = {sku: copies + found for sku, copies in self.ledger.items()}
        self.last_counts = dict(self.ledger)
        rows = [BookRow(2, sku=sku, copies=copies) for sku, copies in self.ledger.items()]
        self.import_list(rows, [(no_fault, buyer) for buyer in buyers], again=True)

    @rule(price_cents=st.integers(100, 103), faults=steps)
    def import_the_last_stocktake_with_new_prices(self, price_cents: int, faults: Steps) -> None:
        rows = [BookRow(2, sku=sku, copies=copies, price_cents=price_cents) for sku, copies in self.last_counts.items()]
        self.import_list(rows, faults)

    @rule(data=st.data(), faults=steps)
    def import_an_old_list_by_mistake(self, data: st.DataObject, faults: Steps) -> None:
        self.import_list(data.draw(st.sampled_from(self.lists)), faults)

    @invariant()
    def the_copies_add_up(self) -> None:
        books = catalogue.list_books(self.shop)
        assert sorted((book.details.sku, book.copies) for book in books) == sorted(self.ledger.items())

    def import_list(self, rows: list[BookRow], faults: Steps, *, again: bool = False) -> None:
        def attempt() -> None:
            nonlocal again
            planned = imports.preview_import(self.shop, BookRows(rows, [], []), again=again, corrects="")
            assert not planned.problems
            try:
                imports.apply_import(self.shop, planned)
            except UnavailableError as error:
                again = again and "without --again" not in str(error)
                raise
            except RefusedError:
                assert planned.needs_again

        self.retry(attempt, faults)
        self.lists.append(rows)

    def retry(self, command: Callable[[], object], faults: Steps) -> None:
        self.database.faults = [self.after_a_sale(fault, buyer) for fault, buyer in faults]
        while True:
            with contextlib.suppress(UnavailableError):
                command()
                return

    def after_a_sale(self, fault: Fault, sku: str | None) -> Fault:
        async def sell_first(apply: Callable[[], Awaitable[Any]]) -> Any:
            if sku and (order := self.database.reserve(self.keys[sku])):
                self.database.decide(order, commit=True)
                self.ledger[sku] -= 1
            return await fault(apply)

        return sell_first


TestTheCopiesAlwaysAddUp = Bookseller.TestCase
TestTheCopiesAlwaysAddUp.settings = settings(max_examples=40, stateful_step_count=25, deadline=None)
