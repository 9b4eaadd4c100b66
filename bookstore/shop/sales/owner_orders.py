"""Sells at the counter, and enters telephone orders. Both go through the order queue and two-phase commit.

`copies` maps book ids to quantities. The order id is derived from `key`, so a repeated call never orders twice. If
`shown_total_cents` and `shown_currency` are given, the order is placed only at that total.

| result | meaning | what to do next |
|---|---|---|
| a record | The order is approved. | |
| UnavailableError | The outcome is unknown. | Repeat the call unchanged. |
| RejectedError | The order was rejected, usually because another order took a copy first. | Use a new key. |
| KeyUsedError | An earlier call placed another order with this key. | Show that order. |
| InvalidInputError, another RefusedError | This call ordered nothing. | Keep the key. |
"""

import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from bookstore.connection import TIMEOUT_S
from bookstore.shop import owner_money, storage
from bookstore.shop.books import catalogue_cache
from bookstore.shop.catching_up import require_caught_up
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError, ShopError, UnavailableError
from bookstore.shop.rules.billing.bill_terms import terms_for
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import telephone
from bookstore.shop.shop_book import ShopBook
from bookstore.shop.storage import read_settings
from utils.catalogue.order_items import priced_item
from utils.domain.amounts import Amounts
from utils.domain.money import AMOUNT_CENTS_MAX
from utils.domain.order import (
    IN_SHOP,
    ITEMS_MAX,
    QUANTITY_MAX,
    PaymentInstrument,
    PaymentMethod,
    PricedItem,
    QueuedOrder,
    Tender,
)
from utils.domain.order_result import OrderState
from utils.pb.order_queue_pb2 import EnqueueRequest, GetOrderRequest
from utils.settings.charges import charges_for
from utils.settings.schema import ShopSettings
from utils.wire.convert import queued_order_to_proto

WAIT_S: Final = 8.0


class RejectedError(RefusedError):
    """The order was rejected, and its key is used up."""


class KeyUsedError(RefusedError):
    """`record` is the approved order that the key has placed."""

    def __init__(self, record: ShopRecord) -> None:
        super().__init__(f"an earlier attempt went through as order {record.number}, without your later changes")
        self.record = record


class OrderLine(NamedTuple):
    book: ShopBook
    item: PricedItem

    @property
    def cents(self) -> int:
        return self.item.quantity * self.item.unit_price_cents

    @property
    def lacking(self) -> int:
        """The copies beyond those that are available."""
        return max(0, self.item.quantity - self.book.copies)


def price_lines(shop: Shop, copies: Mapping[str, int]) -> list[OrderLine]:
    """Returns the lines at the current prices. It leaves out unknown ids, which a restore can leave in a basket."""
    if not copies:
        return []
    with catalogue_cache.current(shop) as cache:
        books = [(book, quantity) for book_id, quantity in copies.items() if (book := cache.with_id(book_id))]
        return [
            OrderLine(it, priced_item(it.key, it.details, quantity, it.price_cents, partial(cache.has_namesake, it)))
            for it, quantity in books
        ]


def check_copies(copies: Mapping[str, int]) -> None:
    """Raises InvalidInputError if they do not fit into one order."""
    if len(copies) > ITEMS_MAX:
        raise InvalidInputError(f"an order can have at most {ITEMS_MAX} different books")
    if not all(1 <= quantity <= QUANTITY_MAX for quantity in copies.values()):
        raise InvalidInputError(f"an order can have 1 to {QUANTITY_MAX:,} copies of a book")


def sell_at_counter(
    shop: Shop,
    copies: Mapping[str, int],
    tender: Tender,
    *,
    key: str,
    operator: str,
    shown_total_cents: int | None = None,
    wait_s: float = WAIT_S,
    shown_currency: str = "",
) -> ShopRecord:
    """Returns an order that is paid and collected. Unless the shop is live, its money counts as simulated."""

    def build(order_id: str, settings: ShopSettings) -> tuple[QueuedOrder, bytes]:
        items = _items(shop, copies, settings)
        amounts = charges_for(items, telephone.COLLECTION, IN_SHOP, settings)
        order = _order(order_id, items, amounts, PaymentMethod.ON_COLLECTION, settings)
        terms = terms_for(order, settings, IN_SHOP, settings.url)
        terms = replace(terms, operator=operator, tender=tender, is_practice=not settings.is_live)
        return replace(order, terms=terms), b""

    return _place(
        shop, key, (sorted(copies.items()), tender), build, (shown_total_cents, shown_currency), wait_s=wait_s
    )


def quote_telephone_order(shop: Shop, copies: Mapping[str, int], caller: telephone.Caller) -> Amounts:
    """Raises `telephone.MistakesError`, which has every mistake in `caller`."""
    settings = read_settings(shop)
    checked = telephone.check(caller, settings)
    return charges_for(_items(shop, copies, settings), checked.option, checked.country, settings)


def enter_telephone_order(
    shop: Shop,
    copies: Mapping[str, int],
    caller: telephone.Caller,
    *,
    key: str,
    operator: str,
    shown_total_cents: int | None = None,
    wait_s: float = WAIT_S,
    shown_currency: str = "",
) -> ShopRecord:
    """Returns an order with a due bill. A pause of online orders does not apply. Only a live shop emails about it."""
    customers = shop.require_customers()

    def build(order_id: str, settings: ShopSettings) -> tuple[QueuedOrder, bytes]:
        delivery, option, country = telephone.check(caller, settings)
        items = _items(shop, copies, settings)
        amounts = charges_for(items, option, country, settings)
        order = _order(order_id, items, amounts, PaymentMethod(caller.payment), settings)
        terms = terms_for(order, telephone.offer(settings), country, settings.url)
        terms = replace(terms, operator=operator, is_practice=not settings.is_live)
        customer_hash = customers.hash_of(delivery.customer.contact)
        order = replace(order, terms=terms, customer_hash=customer_hash, notify=settings.is_live)
        return order, customers.sealed(delivery, order_id)

    return _place(
        shop, key, (sorted(copies.items()), caller), build, (shown_total_cents, shown_currency), wait_s=wait_s
    )


def order_id_of(shop: Shop, key: str) -> str:
    """Anybody who knows an order's id can read its status, so the id depends on the shop's secret."""
    if not key:
        raise InvalidInputError("an order needs a key", argument="key")
    return shop.require_customers().keyed_hash("owner's order id", key.encode()).hex()[:32]


def _items(shop: Shop, copies: Mapping[str, int], settings: ShopSettings) -> tuple[PricedItem, ...]:
    check_copies(copies)
    lines = price_lines(shop, copies)
    if len(lines) < len(copies):
        raise InvalidInputError("one of the books is not in the catalogue")
    if not lines:
        raise InvalidInputError("add at least one book")
    for book, _ in lines:
        if objection := book.why_not_restorable(settings.currency):
            raise RefusedError(objection)
    # Two-phase commit has the last word. This check only spares the shop an order that is certain to be rejected.
    if short := [_too_few(line) for line in lines if line.lacking]:
        raise storage.TooFewCopiesError(" ".join(short))
    return tuple(line.item for line in lines)


def _too_few(line: OrderLine) -> str:
    title = line.item.display_title
    left = line.book.copies
    return f"Only {left} of {line.item.quantity} copies of “{title}” are left." if left else f"“{title}” is sold out."


def _order(
    order_id: str, items: tuple[PricedItem, ...], amounts: Amounts, method: PaymentMethod, settings: ShopSettings
) -> QueuedOrder:
    if amounts.total_cents > AMOUNT_CENTS_MAX:
        raise InvalidInputError("the total exceeds the limit for one order")
    return QueuedOrder(
        order_id=order_id,
        items=items,
        instrument=PaymentInstrument(method, "", ""),
        accepted_at_ms=time.time_ns() // 1_000_000,
        currency=settings.currency,
        from_lab=False,
        **amounts.order_fields(),
    )


def _place(
    shop: Shop,
    key: str,
    content: object,
    build: Callable[[str, ShopSettings], tuple[QueuedOrder, bytes]],
    shown: tuple[int | None, str],
    *,
    wait_s: float,
) -> ShopRecord:
    order_id = order_id_of(shop, key)
    wait_ms = max(0, int(wait_s * 1_000))
    fingerprint = shop.require_customers().keyed_hash("fingerprint", msgspec.json.encode(content))
    try:
        # The lookup comes first, because an earlier call's order stands even if prices or settings have changed since.
        lookup = GetOrderRequest(order_id=order_id, wait_ms=wait_ms)
        record = shop.run_for_order(shop.queue.GetOrder, lookup, timeout=wait_s + TIMEOUT_S)
    except NotFoundError:
        settings = read_settings(shop)
        require_caught_up(settings)
        order, delivery = build(order_id, settings)
        if shown[0] not in (None, order.amount_cents) or shown[1] not in ("", order.currency):
            total = owner_money.amount(order.amount_cents, order.currency)
            raise RefusedError(f"the total has changed to {total}") from None
        request = EnqueueRequest(
            order=queued_order_to_proto(order), delivery=delivery, fingerprint=fingerprint, wait_ms=wait_ms
        )
        record = _enter(shop, request)
    if record.state is OrderState.PENDING:
        raise UnavailableError(f"order {record.number} is waiting to be processed, so its copies are not certain yet")
    if record.state is OrderState.REJECTED:
        raise RejectedError(" ".join(reason.message for reason in record.reasons))
    if record.fingerprint != fingerprint:
        raise KeyUsedError(record)
    return record


def _enter(shop: Shop, request: EnqueueRequest) -> ShopRecord:
    # The order's id and address depend on this process's key, which the queue does not see.
    shop.require_intact(shop.require_customers().key_fingerprint)
    try:
        return shop.run_for_order(shop.queue.EnterOrder, request, timeout=request.wait_ms / 1_000 + TIMEOUT_S)
    except ShopError as error:
        # The channel retries, so another node may have accepted the order before this one refused it.
        if error.code == "resource_exhausted":
            raise UnavailableError("the order queue is full") from error
        raise
