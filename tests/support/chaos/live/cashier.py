"""The counter of a live shop: sells to the people in it, corrects the tender, and records returns."""

from collections import Counter
from contextlib import suppress
from typing import Final

from bookstore.launcher.system import secret
from bookstore.shop.books import catalogue
from bookstore.shop.customers import CustomerData
from bookstore.shop.rules.record.entries import EntryKind, standing
from bookstore.shop.sales import bills, counter, orders, owner_orders
from bookstore.shop.storage import TooFewCopiesError
from tests.support.chaos.live.clerk import Clerk
from tests.support.chaos.live.journal import CounterSale, Deed, Deeds
from tests.support.chaos.live.owner import OPERATOR, Abandoned
from tests.support.chaos.live.shelf import Shelf
from tests.support.chaos.processes import Processes
from tests.support.chaos.run import Stage
from utils.domain.money import format_cents
from utils.domain.order import Tender

THINK_S: Final = (0.1, 0.6)
_TENDERS: Final = (Tender.CASH, Tender.TERMINAL)


class Cashier(Clerk):
    def __init__(self, seed: int, stage: Stage, machines: Processes, shelf: Shelf, deeds: Deeds) -> None:
        customers = CustomerData(secret(machines.data_directory, "order_id_key"))
        super().__init__("cashier", seed, stage.closing, machines, customers)
        self._inventory, self._shelf, self._deeds = stage.inventory, shelf, deeds
        # By order id. A sale that is not made has no copies.
        self.sales: dict[str, CounterSale] = {}

    def _work(self) -> None:
        with suppress(Abandoned):
            book_ids = {book.key: book.book_id for book in self._ask(catalogue.list_books)}
            while not self._closing.wait(self._random.uniform(*THINK_S)):
                standing_sales = [item for item in self.sales.items() if item[1].kept]
                if not standing_sales or self._random.random() < 0.5:
                    self._sell(book_ids)
                else:
                    self._random.choice((self._correct, self._return))(*self._random.choice(standing_sales[-10:]))

    def _sell(self, book_ids: dict[str, str]) -> None:
        purchase, tender = self._inventory.purchase(self._random), self._random.choice(_TENDERS)
        copies = {book_ids[title]: count for title, count in purchase.items.items()}
        order_id = self._ask(lambda shop: owner_orders.order_id_of(shop, purchase.key))
        self.sales[order_id] = CounterSale(tender)
        with self._shelf.handling(purchase.items):
            try:
                self._change(
                    lambda shop: owner_orders.sell_at_counter(shop, copies, tender, key=purchase.key, operator=OPERATOR)
                )
            except (TooFewCopiesError, owner_orders.RejectedError):
                return
            self._shelf.take(purchase.items)
        paid_cents = purchase.amount_cents - purchase.shipping_cents
        self.sales[order_id] = CounterSale(tender, paid_cents, Counter(purchase.items))
        self._deeds.add(Deed.SOLD)

    def _correct(self, order_id: str, sale: CounterSale) -> None:
        """Records the payment with the other tender, before or after reversing the wrong one."""
        record = self._ask(lambda shop: orders.get_order(shop, order_id))
        (number,) = (number for number, it in standing(record.entries).items() if it.kind is EntryKind.PAYMENT)
        (tender,) = set(_TENDERS) - {sale.tender}
        amount, key = format_cents(sale.paid_cents, record.currency), f"correction of {number}"
        steps = [
            lambda shop: bills.add_payment(shop, order_id, amount, key=key, operator=OPERATOR, tender=tender),
            lambda shop: bills.reverse_entry(shop, order_id, number, operator=OPERATOR),
        ]
        # The shop refuses to reverse the only payment of a sale that has a refund.
        for step in steps if sale.returned_cents else self._random.sample(steps, 2):
            self._change(step)
        sale.tender = tender
        self._deeds.add(Deed.TENDER_CORRECTED)

    def _return(self, order_id: str, sale: CounterSale) -> None:
        title = self._random.choice(list(sale.kept))
        copies, key = self._random.randint(1, sale.kept[title]), f"with {sale.kept.total()} left"
        items = self._ask(lambda shop: orders.get_order(shop, order_id)).items
        line = 1 + [item.book_key for item in items].index(title)
        with self._shelf.handling([title]):
            self._change(lambda shop: counter.return_copies(shop, order_id, line, copies, key=key, operator=OPERATOR))
            self._shelf.put({title: copies})
        sale.kept -= Counter({title: copies})
        sale.returned_cents[sale.tender] += copies * self._inventory.prices_cents()[title]
        self._deeds.add(Deed.RETURNED)
