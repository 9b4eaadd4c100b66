"""A simulated visitor who searches and asks for recommendations, so that these paths are under load too."""

import random
import threading
from urllib.parse import urlencode

from tests.support.chaos.actor import Actor
from tests.support.chaos.shop_client import ShopClient
from utils.catalogue import load_catalogue

THINK_S = (0.1, 0.5)
TIMEOUT_S = 5.0
# This word is only in a description, so the orchestrator cannot answer without the suggestions service and PostgreSQL.
DESCRIPTION_QUERY = "whaling"
# Each new query costs the encoder's time, so the visitors share a few.
QUERIES = (DESCRIPTION_QUERY, "harry potter", "a voyage at sea", "tolstoi", "love and war")
BASKET_BOOKS_MAX = 2


def search_path(query: str) -> str:
    return f"/books/search?{urlencode({'q': query})}"


def recommendations_path(book_ids: list[str]) -> str:
    return f"/books/recommendations?{urlencode({'id': book_ids}, doseq=True)}"


class Browser(Actor):
    """Browses in its own thread until `closing` is set. The responses are not checked, because any may fail."""

    def __init__(self, seed: int, shop: ShopClient, closing: threading.Event) -> None:
        super().__init__(f"browser {seed}", closing)
        self._random = random.Random(seed)
        self._shop = shop

    def _work(self) -> None:
        book_ids = [book.book_id for book in load_catalogue()]
        while not self._closing.wait(self._random.uniform(*THINK_S)):
            self._shop.get(search_path(self._random.choice(QUERIES)), TIMEOUT_S)
            basket = self._random.sample(book_ids, self._random.randint(1, BASKET_BOOKS_MAX))
            self._shop.get(recommendations_path(basket), TIMEOUT_S)
