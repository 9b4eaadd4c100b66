"""The inventory of a chaos run: books with ample stock, and limited editions that sell out under contention."""

import random
import threading
from dataclasses import dataclass, field

from tests.support.chaos.history import PaymentMethod, Purchase
from tests.support.chaos.shop_client import SHIPPING_METHODS
from utils.catalogue import load_catalogue

PLENTIFUL_COPIES = 1_000_000
PLENTIFUL = ("Book A", "Harry Potter", "The Great Gatsby", "1984", "Pride and Prejudice")
EDITION_CENTS = 2500
EDITION_COPIES_MAX = 30
# Buyers switch to the next limited edition once this many orders have been rejected as out of stock.
REJECTIONS_MAX = 12
# The weights of the payment methods in the random draw.
SIMULATED_METHODS = {PaymentMethod.CARD: 85, PaymentMethod.BANK_TRANSFER: 11, PaymentMethod.EXPIRED_CARD: 4}


@dataclass
class Inventory:
    """Sells `editions` limited editions one after another. `seed` determines their stock. Thread-safe."""

    editions: int
    seed: int
    methods: dict[PaymentMethod, int] = field(default_factory=SIMULATED_METHODS.copy)
    _current: int = 0
    _rejections: int = 0
    _guard: threading.Lock = field(default_factory=threading.Lock)
    _prices_cents: dict[str, int] = field(init=False)

    def __post_init__(self) -> None:
        plentiful = {book.title: book.price_cents for book in load_catalogue() if book.title in PLENTIFUL}
        self._prices_cents = plentiful | {_edition(number): EDITION_CENTS for number in range(self.editions)}

    def copies(self) -> dict[str, int]:
        """Returns the initial stock by title."""
        random_source = random.Random(self.seed)
        copies = {_edition(number): random_source.randint(1, EDITION_COPIES_MAX) for number in range(self.editions)}
        return dict.fromkeys(PLENTIFUL, PLENTIFUL_COPIES) | copies

    def prices_cents(self) -> dict[str, int]:
        return self._prices_cents

    def purchase(self, random_source: random.Random) -> Purchase:
        """Returns a random purchase of limited or ordinary books."""
        items: dict[str, int] = {}
        if random_source.random() < 0.5:
            items[self._limited(random_source)] = random_source.choice((1, 1, 1, 2, 3))
            if random_source.random() < 0.3:
                items[self._limited(random_source)] = 1
        if not items or random_source.random() < 0.4:
            items |= {title: random_source.randint(1, 4) for title in random_source.sample(PLENTIFUL, 2)}
        prices = self._prices_cents
        shipping_cents = random_source.choice(list(SHIPPING_METHODS))
        means = random_source.choices(list(self.methods), list(self.methods.values()))[0]
        if means is PaymentMethod.ON_COLLECTION:
            shipping_cents = 0
        return Purchase(
            key=f"{random_source.getrandbits(96):024x}",
            items=items,
            means=means,
            shipping_cents=shipping_cents,
            amount_cents=sum(prices[title] * quantity for title, quantity in items.items()) + shipping_cents,
        )

    def note_out_of_stock(self) -> None:
        """Counts an out-of-stock rejection."""
        with self._guard:
            self._rejections += 1
            if self._rejections >= REJECTIONS_MAX:
                self._rejections = 0
                self._current = min(self._current + 1, self.editions - 1)

    def recent_edition(self, random_source: random.Random) -> str:
        """Returns the limited edition now on sale, or one of the two before it, whose orders may still be open."""
        return _edition(max(0, self._current - random_source.randint(0, 2)))

    def _limited(self, random_source: random.Random) -> str:
        """Returns the limited edition now on sale.

        Sometimes returns the next edition instead, so that some baskets contain both editions.
        """
        return _edition(min(self._current + (random_source.random() < 0.25), self.editions - 1))


def _edition(number: int) -> str:
    return f"Limited Edition {number:04}"
