"""Finds orders by whatever the owner types: an order or invoice number, an id, a title, or a customer's details."""

import re
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.orders import OrderFilter, OrderPage, find_orders, resolve_order_id
from utils.domain import spelling
from utils.domain.order import ORDER_ID

QUERY_LENGTH_MAX: Final = 254
# A shorter start of an id would also match years, and words such as "face".
_ID_START: Final = re.compile(r"[0-9a-f]{6,32}")
# The shop prints at least six digits. Fewer are more often a postcode or a title.
_SHORT_NUMBER: Final = re.compile(r"[0-9]{0,5}")
_PHONE: Final = re.compile(r"\+?[0-9]{7,15}")


def order_named_by(shop: Shop, query: str) -> str:
    """Returns the order's id if `query` is an id, or the number of an order or a document in full. Otherwise ""."""
    if len(query) > QUERY_LENGTH_MAX or _SHORT_NUMBER.fullmatch(spelling.compact(spelling.code(query))):
        return ""
    return _resolved(shop, spelling.line(query))


def search_orders(
    shop: Shop, query: str, wanted: OrderFilter, *, time_zone: str = "", before: int = 0, count: int = 50
) -> OrderPage:
    """Like `find_orders`, but an order must also match `query`.

    "1984" can be an order number and a title, so the page has the matches of every possible meaning.
    """
    if len(query) > QUERY_LENGTH_MAX:
        raise InvalidInputError(f"a search can have at most {QUERY_LENGTH_MAX} characters", argument="query")
    query = spelling.line(query)
    filters = _meanings(shop, query, wanted) if query else [wanted]
    pages = [find_orders(shop, each, time_zone=time_zone, before=before, count=count) for each in filters]
    return _merged(pages, count)


def _merged(pages: list[OrderPage], count: int) -> OrderPage:
    found: dict[str, ShopRecord] = {}
    for page in pages:
        found |= {record.order_id: record for record in page.orders}
    newest = sorted(found.values(), key=lambda record: record.position, reverse=True)
    # The next page starts where the first of the searches stopped. Anything older may have gaps.
    stops = [page.before for page in pages]
    if len(newest) > count:
        stops.append(newest[count - 1].position)
    stop = max(stops, default=0)
    records = [record for record in newest if record.position >= stop]
    # If the page ends before the comparison of addresses did, the next page continues that comparison.
    compared_to = max((page.compared_to for page in pages if page.compared_to > stop), default=0)
    skipped = {order.order_id: order for page in pages for order in page.skipped}
    return OrderPage(records, stop, compared_to > 0, compared_to, tuple(skipped.values()))


def could_be_contact(query: str) -> bool:
    code = spelling.code(query)
    return "@" in code or _PHONE.fullmatch(re.sub(r"[\s()./-]", "", code)) is not None


def _meanings(shop: Shop, query: str, wanted: OrderFilter) -> Iterator[OrderFilter]:
    code = spelling.code(query).lower()
    if spelling.key(query) and shop.customers and not (wanted.contact or wanted.customer):
        yield replace(wanted, customer=query)
    if spelling.key(query) and not wanted.title_part:
        yield replace(wanted, title_part=query)
    starts = {code} if _ID_START.fullmatch(code) else set()
    if order_id := _resolved(shop, query):
        starts.add(order_id)
    yield from (replace(wanted, id_prefix=start) for start in starts if start.startswith(wanted.id_prefix or ""))


def _resolved(shop: Shop, query: str) -> str:
    try:
        order_id = resolve_order_id(shop, query)
    except (InvalidInputError, NotFoundError):
        return ""
    return order_id if ORDER_ID.fullmatch(order_id) else ""
