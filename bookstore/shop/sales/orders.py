"""Looks up, lists and searches orders."""

import itertools
import re
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from datetime import date
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.connection import TIMEOUT_S, ClusterConnection
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, ShopError, UnavailableError
from bookstore.shop.rules.orders.order_lists import LISTS
from bookstore.shop.rules.orders.order_status import Status
from bookstore.shop.rules.record.bill import BillState
from bookstore.shop.rules.record.entries import document_number
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.order_facts import day_start_ms
from utils.domain import spelling
from utils.domain.order import LABEL_LENGTH_MAX, ORDER_ID
from utils.domain.order_number import order_number, position_of
from utils.domain.order_record import AnyOrder
from utils.pb.fulfilment_pb2 import CountOrdersRequest, GetOrdersRequest, ListOrdersRequest, ListOrdersResponse
from utils.pb.fulfilment_pb2_grpc import FulfilmentServiceStub
from utils.pb.order_queue_pb2 import GetOrderRequest
from utils.rpc.channel import UnaryMethod
from utils.rpc.errors import Internal, InvalidArgument
from utils.rpc.skipped_orders import SkippedOrder, SkippedOrders

FULFILMENT_TIMEOUT_S: Final = 15.0
PAGE_SIZE_MAX: Final = 100
# A search for a name, a postcode or a phone number decrypts the addresses of this many orders for each page.
_ADDRESSES_COMPARED_MAX: Final = 2_000
_SEARCH_TIMEOUT_S: Final = 30.0
_POSITION_MAX: Final = 2**63 - 1
# The middle number is the series that a restore begins.
_DOCUMENT: Final = re.compile(r"(?:(test)[- ]?)?(inv|cn)[- ]?(?:([0-9]{12})[- ])?([0-9]{1,9})")


class OrderFilter(msgspec.Struct, frozen=True):
    """An order must match every field that is set. `sent=False` selects the paid orders that are still in the shop.

    `state` is compared with `status_of`. `overdue` selects unpaid orders past their deadline. `first_day` and
    `last_day` are inclusive. `lists` has names from bookstore/shop/rules/orders/order_lists.py.
    `document` is the exact number of an invoice or a credit note.

    `contact` is a whole email address or phone number. `customer` is one of these, a name or a postcode, so it can
    match several people.

    The lab's orders are left out, unless `id_prefix` names them. `lab=True` selects only them, and None includes them.
    """

    state: Status | None = None
    sent: bool | None = None
    day: date | None = None
    title_part: str | None = None
    id_prefix: str | None = None
    contact: str | None = None
    overdue: bool = False
    first_day: date | None = None
    last_day: date | None = None
    lab: bool | None = False
    customer: str | None = None
    lists: tuple[str, ...] = ()
    document: str = ""


class OrderPage(msgspec.Struct, frozen=True):
    """Orders, newest first. Pass `before` to get the next page. It is 0 on the last page.

    `is_partial` is True if addresses were compared only back to the position `compared_to`. Older orders then match
    only the exact spelling of a phone number. Pass `compared_to` as `before` to compare their addresses, too.

    `skipped` has the orders that may belong on the page, but have met a bug. Show them.
    """

    orders: list[ShopRecord]
    before: int = 0
    is_partial: bool = False
    compared_to: int = 0
    skipped: tuple[SkippedOrder, ...] = ()


class OrderOutcome(msgspec.Struct, frozen=True):
    """What a bulk operation did to one order. `packing_list` is set if the order is now on another packing list."""

    order_id: str
    error: ShopError | None = None
    packing_list: str | None = None
    # The order number, which is set unless there is an error.
    number: str = ""


def resolve_order_id(shop: Shop, reference: str) -> str:
    """Returns the id for an id or the number of an order or a document, as people type them. Other operations take ids.

    Raises InvalidInputError if a number's check digit is wrong, and NotFoundError if no order has the number.
    """
    text = spelling.code(reference).lower()
    if ORDER_ID.fullmatch(text):
        return text
    if parts := _DOCUMENT.fullmatch(text):
        number = document_number("-".join(filter(None, parts.groups()[:3])).upper(), int(parts[4]))
        page = find_orders(shop, OrderFilter(document=number), count=1)
        if page.orders:
            return page.orders[0].order_id
        if page.skipped:
            raise ShopError(f"{number} was not found, but {page.skipped[0]}")
        raise NotFoundError(f"no invoice or credit note has the number {number}")
    digits = spelling.compact(re.sub(r"^(order)?\s*(no\b|nr\b|number|#)?[\s.:#]*", "", text))
    if (position := position_of(digits)) is None:
        if re.fullmatch(r"[0-9]{3,18}", digits):
            raise InvalidInputError(f"{reference!r} is a mistyped order number: its check digit does not match")
        return reference
    return id_at(shop, position)


def id_at(connection: ClusterConnection, position: int) -> str:
    """Returns the id of the order whose number has this position. Raises NotFoundError."""
    request = ListOrdersRequest(after=position - 1, count=1, sought_position=position)
    skipped = SkippedOrders()
    list_page = _skipping(connection.queue_stub(FulfilmentServiceStub), skipped)
    page = connection.run(list_page, request, timeout=FULFILMENT_TIMEOUT_S)
    found: list[AnyOrder] = [*page.orders, *skipped]
    for order in found:
        if order.position == position:
            return order.order_id
    raise NotFoundError(f"no order has the number {order_number(position)}")


def get_order(shop: Shop, order_id: str) -> ShopRecord:
    """Returns the order with its encrypted delivery data. Raises NotFoundError."""
    request = GetOrderRequest(order_id=order_id, with_delivery=True)
    return shop.run_for_order(shop.queue.GetOrder, request, timeout=TIMEOUT_S)


def get_orders(shop: Shop, order_ids: Iterable[str]) -> dict[str, ShopRecord]:
    """Like `get_order`, but with one call for each page of orders. An id that no order has is left out."""
    wanted = list(filter(ORDER_ID.fullmatch, dict.fromkeys(order_ids)))
    records: list[ShopRecord] = []
    for start in range(0, len(wanted), PAGE_SIZE_MAX):
        request = GetOrdersRequest(order_ids=wanted[start : start + PAGE_SIZE_MAX])
        page = shop.run(shop.fulfilment.GetOrders, request, timeout=TIMEOUT_S)
        records += map(shop.record_of, page.orders)
    return {record.order_id: record for record in records}


def iter_orders(
    shop: Shop,
    *,
    packing_list: str = "",
    bill_states: Collection[BillState] = (),
    entries_ms: tuple[int, int] = (0, 0),
    has_committed_copies: bool = False,
    skipped: SkippedOrders | None = None,
) -> Iterator[ShopRecord]:
    """Yields orders, oldest first, fetching one page at a time. The lab's orders count, except on a packing list.

    `entries_ms` selects the orders that have an entry from its first time on, and before its second.

    An order that meets a bug raises an error, unless the caller passes `skipped` and then shows those orders.
    """
    request = ListOrdersRequest(
        packing_list=packing_list, bill_states=bill_states, has_committed_copies=has_committed_copies
    )
    request.entries_from_ms, request.entries_before_ms = entries_ms
    if packing_list:
        request.from_lab = False
    return _all(shop, request, lambda _: True, skipped)


def list_orders(shop: Shop, wanted: OrderFilter, time_zone: str = "") -> list[ShopRecord]:
    """Returns all matching orders, oldest first.

    Days are in `time_zone`, which defaults to this machine's. `wanted.title_part` is matched against the titles that
    the books had when they were ordered.
    """
    return list(iter_matching(shop, wanted, time_zone))


def iter_matching(
    shop: Shop,
    wanted: OrderFilter,
    time_zone: str = "",
    *,
    page_size: int = PAGE_SIZE_MAX,
    skipped: SkippedOrders | None = None,
) -> Iterator[ShopRecord]:
    """Yields the orders of `list_orders`, with only one page of them in memory. See `iter_orders` for `skipped`."""
    request = _request(shop, wanted, time_zone)
    request.count = page_size
    return _all(shop, request, _person_matcher(shop, wanted), skipped)


def find_orders(shop: Shop, wanted: OrderFilter, *, time_zone: str = "", before: int = 0, count: int = 50) -> OrderPage:
    """Returns one page of the orders that `list_orders` finds, newest first. Its cost does not grow with the shop."""
    if not 1 <= count <= PAGE_SIZE_MAX or not 0 <= before <= _POSITION_MAX:
        raise InvalidInputError(f"there is no such page: a page has 1 to {PAGE_SIZE_MAX} orders")
    request = _request(shop, wanted, time_zone)
    matches = _person_matcher(shop, wanted)
    # One more order than the page holds shows whether there is a next page.
    request.newest_first = True
    request.before = before
    request.count = 0 if request.or_with_address else count + 1
    found: list[ShopRecord] = []
    deadline = time.monotonic() + _SEARCH_TIMEOUT_S
    skipped = SkippedOrders()
    compared = 0
    compared_to = 0
    while True:
        page = shop.run(_skipping(shop.fulfilment, skipped), request, timeout=FULFILMENT_TIMEOUT_S)
        found += _matching(shop, page, matches, skipped)
        if len(found) > count or not page.next:
            return replace(_page(found, count, compared_to=compared_to, is_last=not page.next), skipped=tuple(skipped))
        if time.monotonic() > deadline:
            raise UnavailableError("the search takes too long just now: try again in a few minutes")
        request.before = page.next
        compared = compared + len(page.orders)
        if request.or_with_address and compared >= _ADDRESSES_COMPARED_MAX:
            request.or_with_address = False
            compared_to = page.next


def count_orders(shop: Shop, filters: Mapping[str, OrderFilter], limit: int, time_zone: str = "") -> dict[str, int]:
    """Counts each filter's orders, up to `limit`. For lists and states, that takes one call, which fetches no order."""
    # Only this process can match a person.
    requests = {
        name: _request(shop, wanted, time_zone)
        for name, wanted in filters.items()
        if not (wanted.contact or wanted.customer)
    }
    request = CountOrdersRequest(filters=requests, limit=limit)
    counts = dict(shop.run(shop.fulfilment.CountOrders, request, timeout=FULFILMENT_TIMEOUT_S).counts)
    for name in filters.keys() - counts.keys():
        found = iter_matching(shop, filters[name], time_zone, skipped=SkippedOrders())
        counts[name] = sum(1 for _ in itertools.islice(found, limit))
    return counts


def check_days(first_day: date, last_day: date) -> None:
    if last_day < first_day:
        raise InvalidInputError("the last day must not be before the first day", argument="last_day")


def _page(found: list[ShopRecord], count: int, *, compared_to: int = 0, is_last: bool = True) -> OrderPage:
    if len(found) <= count:
        return OrderPage(found, 0, compared_to > 0, compared_to)
    # Orders with the same position stay on one page, because the next page starts below that position.
    end = found[count - 1].position
    shown = [record for record in found if record.position >= end]
    return OrderPage(shown, 0 if is_last and len(shown) == len(found) else end, compared_to > 0, compared_to)


def _all(
    shop: Shop, request: ListOrdersRequest, matches: Callable[[ShopRecord], bool], skipped: SkippedOrders | None
) -> Iterator[ShopRecord]:
    if skipped is None:
        for page in shop.pages(shop.fulfilment.ListOrders, request, "after", FULFILMENT_TIMEOUT_S):
            yield from filter(matches, map(shop.record_of, page.orders))
    else:
        for page in shop.pages(_skipping(shop.fulfilment, skipped), request, "after", FULFILMENT_TIMEOUT_S):
            yield from _matching(shop, page, matches, skipped)


def _skipping(
    fulfilment: FulfilmentServiceStub, skipped: SkippedOrders
) -> UnaryMethod[ListOrdersRequest, ListOrdersResponse]:
    """Returns a ListOrders that adds the orders that meet a bug in the queue to `skipped`."""

    async def list_page(request: ListOrdersRequest, *, timeout: float) -> ListOrdersResponse:
        try:
            return await fulfilment.ListOrders(request, timeout=timeout)
        except Internal as bug:
            # The previous release refuses a request with this field, so it is set only when it is needed.
            request.may_skip = True
            try:
                page = await fulfilment.ListOrders(request, timeout=timeout)
            except InvalidArgument:
                raise bug from None
            finally:
                request.may_skip = False
        for order in page.skipped:
            skipped.add(SkippedOrder(order.order_id, order.position, order.cause))
        return page

    return list_page


def _matching(
    shop: Shop, page: ListOrdersResponse, matches: Callable[[ShopRecord], bool], skipped: SkippedOrders
) -> list[ShopRecord]:
    records = skipped.map(shop.record_of, page.orders, ShopRecord)
    return [record for record in records if skipped.matches(matches, record)]


def _request(shop: Shop, wanted: OrderFilter, time_zone: str) -> ListOrdersRequest:
    person = wanted.contact or wanted.customer or ""
    if any(len(text or "") > LABEL_LENGTH_MAX for text in (wanted.title_part, wanted.id_prefix, person)):
        raise InvalidInputError(f"a search can have at most {LABEL_LENGTH_MAX} characters")
    if wanted.first_day and wanted.last_day:
        check_days(wanted.first_day, wanted.last_day)
    first = max(filter(None, (wanted.day, wanted.first_day)), default=None)
    last = min(filter(None, (wanted.day, wanted.last_day)), default=None)
    return ListOrdersRequest(
        status=wanted.state or "",
        lists=_list_names(wanted),
        document=wanted.document,
        placed_from_ms=day_start_ms(first, time_zone) if first else 0,
        placed_before_ms=day_start_ms(last, time_zone, days_later=1) if last else 0,
        title_part=spelling.key(wanted.title_part or ""),
        id_prefix=wanted.id_prefix or "",
        customer_hash=shop.require_customers().hash_of(person) if person else "",
        # Only an email address has one spelling, and so one hash. Anything else needs the decrypted address.
        or_with_address=person != "" and "@" not in person,
        due_before_ms=time.time_ns() // 1_000_000 if wanted.overdue else 0,
        from_lab=None if wanted.id_prefix and not wanted.lab else wanted.lab,
    )


def _list_names(wanted: OrderFilter) -> list[str]:
    lists = list(wanted.lists)
    if wanted.sent is not None:
        lists.append("sent" if wanted.sent else "to-send")
    if unknown := sorted(set(lists) - LISTS.keys()):
        raise InvalidInputError(f"there is no list {unknown[0]!r}", argument="lists")
    return lists


def _person_matcher(shop: Shop, wanted: OrderFilter) -> Callable[[ShopRecord], bool]:
    """Checks the part of the filter that the queue cannot, because it cannot read an address."""

    def matches(record: ShopRecord) -> bool:
        if wanted.contact and not shop.require_customers().was_placed_by(record, wanted.contact):
            return False
        return not wanted.customer or shop.require_customers().mentions(record, wanted.customer)

    return matches
