"""The owner of a live shop at the shelf: takes deliveries and counts, through the shop library."""

from contextlib import suppress

from bookstore.connection import TIMEOUT_S
from bookstore.shop.books import browsing, catalogue, levels, stock
from bookstore.shop.checks.audit_stock import StockAudit
from bookstore.shop.connection import Shop
from bookstore.shop.errors import UnavailableError
from bookstore.shop.sales.orders import iter_orders
from bookstore.shop.shop_book import ShopBook
from db_node.stock_history import MOVEMENTS_MAX
from tests.support.chaos.live.clerk import Clerk
from tests.support.chaos.live.journal import Count, Deed, Deeds, StockEntry, Stockroom
from tests.support.chaos.live.owner import Abandoned
from tests.support.chaos.live.shelf import Shelf
from tests.support.chaos.machines import Machines
from tests.support.chaos.run import Stage
from tests.support.waiting import eventually
from utils.catalogue.details import own_book_id
from utils.db_client.keys import STOCK_PREFIX
from utils.domain.movements import MovementKind

THINK_S = (0.1, 0.6)
DELIVERY_SHARE = 0.4
# The share of the counts that find fewer copies than there should be.
LOSS_SHARE = 0.5


class Stockkeeper(Clerk):
    def __init__(self, seed: int, stage: Stage, machines: Machines, shelf: Shelf, deeds: Deeds) -> None:
        super().__init__("stockkeeper", seed, stage.closing, machines)
        self._inventory, self._shelf, self._deeds = stage.inventory, shelf, deeds
        self._entries: list[StockEntry] = []
        self._counts: list[Count] = []

    def stockroom(self) -> Stockroom:
        """Reads the shop's view of the stock. Call it after `join`."""

        def read() -> Stockroom | None:
            with suppress(UnavailableError), self._connect() as shop:
                audit = StockAudit(shop)
                for record in iter_orders(shop):
                    audit.add(record)
                movements = [
                    StockEntry(book.entry.key.removeprefix(STOCK_PREFIX), it.kind, it.difference, it.author)
                    for book in shop.run(shop.database.read_stock_histories, timeout_s=TIMEOUT_S)
                    for it in (book.history.movements if book.history else ())
                ]
                found = levels.recent_levels(shop, catalogue.list_books(shop))
                return Stockroom(self._shelf.copies, self._entries, self._counts, found, movements, audit.finish())
            return None

        return eventually(read, "the shop reports its stock", 120)

    def _work(self) -> None:
        with suppress(Abandoned):
            while not self._closing.wait(self._random.uniform(*THINK_S)):
                title = self._inventory.recent_edition(self._random)
                # The database folds older movements into the opening stock, where the checker could not find them.
                if sum(entry.title == title for entry in self._entries) < MOVEMENTS_MAX:
                    with self._shelf.handling([title]):
                        step = self._deliver if self._random.random() < DELIVERY_SHARE else self._count
                        step(title, f"chaos {len(self._entries)}")

    def _deliver(self, title: str, name: str) -> None:
        copies = self._random.randint(1, 3)
        self._change(lambda shop: stock.adjust_stock(shop, _book(shop, title), copies, request_id=name, operator=name))
        self._shelf.put({title: copies})
        self._entries.append(StockEntry(title, MovementKind.DELIVERY, copies, name))
        self._deeds.add(Deed.DELIVERY)

    def _count(self, title: str, name: str) -> None:
        """Nobody else moves the book meanwhile, so the shop has no reason to call the count stale."""
        seen = self._ask(lambda shop: stock.count_baseline(shop, _book(shop, title)))
        before = found = self._shelf.copies[title]
        self._counts.append(Count(title, seen.copies, before))
        if before and self._random.random() < LOSS_SHARE:
            found = self._random.choice((0, before - 1, self._random.randrange(before)))
        options = {"request_id": f"count {len(self._counts)}", "is_count": True, "operator": name}
        self._change(lambda shop: stock.set_stock(shop, own_book_id(title), found, seen, **options))
        self._deeds.add(Deed.COUNTED)
        if found < before:
            self._shelf.take({title: before - found})
            self._entries.append(StockEntry(title, MovementKind.COUNT, found - before, name))
            if self._ask(lambda shop: _book(shop, title)).missing:
                self._deeds.add(Deed.FOUND_MISSING)


def _book(shop: Shop, title: str) -> ShopBook:
    return browsing.book_with_id(shop, own_book_id(title))
