"""Books, vectors and purchases, and functions that store them."""

import msgspec

from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.rules.record.shop_record import ShopRecord
from suggestions.book_rows import text_of
from suggestions.book_store import BookStore
from suggestions.book_writer import BookWriter
from suggestions.encoder import DIMENSIONS
from tests.support.order_queue import words
from tests.support.postgres import PostgresServer
from utils.catalogue import CatalogueBook, load_catalogue
from utils.domain.order import PricedItem
from utils.domain.order_result import OrderState

BOOKS = load_catalogue()[:4]
A, B, C, D = BOOKS
ADA, BOB = "a" * 32, "b" * 32


def direction(*numbers: float) -> list[float]:
    return [*numbers, *[0.0] * (DIMENSIONS - len(numbers))]


VECTORS = {A: direction(1, 0), B: direction(0.9, 0.1), C: direction(0, 1), D: direction(-1, 0)}


async def seed(writer: BookWriter, *books: CatalogueBook) -> None:
    await writer.create_tables()
    await writer.write_books(books)


async def save(writer: BookWriter, *books: CatalogueBook) -> None:
    await writer.save_vectors({book.book_id: text_of(book) for book in books}, [VECTORS[book] for book in books])


async def titles_near(store: BookStore, *basket: str, bought: str = "", limit: int = 3) -> list[str]:
    return [book.title for book, _ in await store.nearest_to_taste(basket, [bought], limit, timeout_s=5)]


def completed(number: int, customer_hash: str, *titles: str, approved: bool = True) -> ShopRecord:
    items = tuple(PricedItem(title, 1, 999) for title in titles)
    order = msgspec.structs.replace(words.order(number), customer_hash=customer_hash, items=items)
    state = OrderState.APPROVED if approved else OrderState.REJECTED
    return ShopRecord(
        words.order_id(number), state, number, words.fingerprint(number), order=order, ended_index=100 + number
    )


async def write(postgres: PostgresServer, *records: ShopRecord) -> None:
    store = ShopRecordStore(postgres.dsn)
    await store.write(records)
    await store.close()
