"""Converts between protobuf messages and the checkout's classes."""

from collections.abc import Sequence
from functools import lru_cache
from typing import get_type_hints

import msgspec

from utils.clocks.history import (
    CACHED_MAX,
    DATABASE,
    ORDER_EXECUTOR,
    PAYMENT,
    EventHistory,
    HistoryEvent,
    PackedClock,
    last_clock,
    pack_clock,
    unpack,
    unpack_clock,
)
from utils.clocks.vector_clock import ClockItems, VectorClock
from utils.domain.amounts import AmountLine
from utils.domain.money import CURRENCY_CODE
from utils.domain.order import (
    ITEMS_MAX,
    LABEL_LENGTH_MAX,
    ORDER_ID,
    QUANTITY_MAX,
    TEXT_LENGTH_MAX,
    TITLE_LENGTH_MAX,
    Address,
    BankAccount,
    BillTerms,
    Book,
    Customer,
    OrderItem,
    PaymentCard,
    PaymentInstrument,
    PaymentMethod,
    PricedItem,
    QueuedOrder,
    Reason,
)
from utils.observe.logging import get_logger
from utils.pb import order_pb2, order_queue_pb2, vector_clock_pb2
from utils.rpc.errors import InvalidArgument
from utils.rpc.mirror import fields_of, flat_from_proto, struct_from_proto

log = get_logger()

_METHODS_TO_PROTO = {method: order_pb2.PaymentMethod.Value(f"PAYMENT_METHOD_{method.name}") for method in PaymentMethod}
_METHODS_FROM_PROTO = {number: method for method, number in _METHODS_TO_PROTO.items()}
# The scalar fields of QueuedOrder, which have the same names in the protobuf message.
_SAME_IN_MESSAGE = [
    name for name, kind in get_type_hints(QueuedOrder).items() if kind in (str, int, bool) and name != "currency"
]
# These limits are far above what any order's vector clock and event history need.
CLOCK_ENTRIES_MAX = 16
_CLOCK_BYTES_MAX = 8_192
_EVENTS_MAX = 64
_EVENT_BYTES_MAX = 1_024
_NAME_LENGTH_MAX = 100
_COUNT_MAX = 2**63 - 1
# These hosts add to an order's clock after the queue. Their entries, and the rest of an event, fit in these bytes.
_LATER_HOSTS = frozenset((ORDER_EXECUTOR, DATABASE, PAYMENT))
_LATER_BYTES = 128
_HISTORY_TOO_LARGE = f"an event history has at most {_EVENTS_MAX} events of at most {_EVENT_BYTES_MAX} bytes"


def order_id_from_proto(order_id: str) -> str:
    """Returns `order_id` unchanged, or raises InvalidArgument if it is malformed."""
    if not ORDER_ID.fullmatch(order_id):
        raise InvalidArgument("order_id is not 32 lower-case hexadecimal digits")
    return order_id


def payment_method_to_proto(method: PaymentMethod) -> order_pb2.PaymentMethod.ValueType:
    return _METHODS_TO_PROTO[method]


def payment_method_from_proto(number: order_pb2.PaymentMethod.ValueType) -> PaymentMethod:
    """Raises InvalidArgument for an unspecified or unknown method."""
    if number not in _METHODS_FROM_PROTO:
        raise InvalidArgument(f"payment_method {number} is not known")
    return _METHODS_FROM_PROTO[number]


def clock_to_proto(clock: dict[str, int]) -> vector_clock_pb2.VectorClock:
    return vector_clock_pb2.VectorClock.FromString(_serialized_clock(tuple(clock.items())))


def write_clock(message: vector_clock_pb2.VectorClock, clock: VectorClock) -> None:
    """Fills an empty field. That is quicker than passing a message, which protobuf would serialize and parse again."""
    message.MergeFromString(_serialized_clock(clock.items()))


@lru_cache(CACHED_MAX)
def _serialized_clock(entries: ClockItems) -> bytes:
    return vector_clock_pb2.VectorClock(entries=dict(entries)).SerializeToString()


def clock_from_proto(message: vector_clock_pb2.VectorClock) -> dict[str, int]:
    # A loop is faster than protobuf's own conversion, which treats the map as a generic Mapping.
    entries = message.entries
    return {process: entries[process] for process in entries}


def packed_clock_to_proto(clock: PackedClock) -> vector_clock_pb2.VectorClock | None:
    if not clock:
        return None
    return vector_clock_pb2.VectorClock.FromString(_serialized_clock(unpack_clock(clock).items()))


def packed_clock_from_proto(message: vector_clock_pb2.VectorClock) -> PackedClock:
    """Raises InvalidArgument if the clock is too large."""
    return pack_clock(bounded_clock_from_proto(message))


def onward_clock_to_proto(history: EventHistory) -> vector_clock_pb2.VectorClock:
    """Returns the clock from which the executors and the participants continue an order's history.

    It is empty if the last clock has no room for their events, because they would refuse every message about the order.
    """
    clock = last_clock(history)
    counts = clock.entries
    has_room = (
        len(counts.keys() | _LATER_HOSTS) <= CLOCK_ENTRIES_MAX
        and len(pack_clock(clock)) <= _EVENT_BYTES_MAX - _LATER_BYTES
        and all(len(host) <= _NAME_LENGTH_MAX and count <= _COUNT_MAX // 2 for host, count in counts.items())
    )
    if not has_room:
        log.warning("an order's vector clock is too large, so its history continues from an empty one")
    return clock_to_proto(counts if has_room else {})


def history_to_proto(history: EventHistory) -> list[vector_clock_pb2.StoryEvent]:
    messages = []
    for event in map(unpack, history):
        message = vector_clock_pb2.StoryEvent(host=event.host, name=event.name, epoch=event.epoch, number=event.number)
        write_clock(message.clock, event.clock)
        messages.append(message)
    return messages


def history_from_proto(messages: Sequence[vector_clock_pb2.StoryEvent]) -> tuple[HistoryEvent, ...]:
    """Raises InvalidArgument if a clock is too large."""
    return tuple(
        HistoryEvent(one.host, one.name, bounded_clock_from_proto(one.clock), one.epoch, one.number) for one in messages
    )


def packed_history_from_proto(packed: Sequence[bytes]) -> EventHistory:
    """Raises InvalidArgument if the event history is malformed or too large."""
    if len(packed) > _EVENTS_MAX:
        raise InvalidArgument(_HISTORY_TOO_LARGE)
    return tuple(map(_valid_event, packed))


@lru_cache(CACHED_MAX)
def _valid_event(data: bytes) -> bytes:
    if len(data) > _EVENT_BYTES_MAX:
        raise InvalidArgument(_HISTORY_TOO_LARGE)
    try:
        event = unpack(data)
    except (msgspec.DecodeError, ValueError, IndexError):
        raise InvalidArgument("an event in the history cannot be decoded") from None
    if not event.name.isprintable() or not event.clock[event.host]:
        raise InvalidArgument("an event needs a printable name, and a positive clock entry for its host")
    if max(event.clock.entries.values()) > _COUNT_MAX or min(event.epoch, event.number) < 0:
        raise InvalidArgument(f"an event's counts are at most {_COUNT_MAX}, and its attempt is not negative")
    return data


def bounded_clock_from_proto(message: vector_clock_pb2.VectorClock) -> VectorClock:
    """Raises InvalidArgument if the clock is too large."""
    return _parsed_clock(message.SerializeToString())


@lru_cache(CACHED_MAX)
def _parsed_clock(serialized: bytes) -> VectorClock:
    entries = clock_from_proto(vector_clock_pb2.VectorClock.FromString(serialized))
    is_too_large = len(serialized) > _CLOCK_BYTES_MAX or len(entries) > CLOCK_ENTRIES_MAX
    if is_too_large or any(len(host) > _NAME_LENGTH_MAX or count > _COUNT_MAX for host, count in entries.items()):
        raise InvalidArgument(f"a clock has at most {CLOCK_ENTRIES_MAX} entries, each within bounds")
    return VectorClock(entries)


def items_from_proto(messages: Sequence[order_pb2.OrderItem]) -> tuple[OrderItem, ...]:
    """Raises InvalidArgument if the items exceed the limits of an order."""
    if len(messages) > ITEMS_MAX:
        raise InvalidArgument(f"an order has at most {ITEMS_MAX} items, not {len(messages)}")
    titles_from_proto([message.title for message in messages])
    if any(message.quantity > QUANTITY_MAX for message in messages):
        raise InvalidArgument(f"a quantity is at most {QUANTITY_MAX}")
    if any(len(message.label) > LABEL_LENGTH_MAX for message in messages):
        raise InvalidArgument(f"a label has at most {LABEL_LENGTH_MAX} characters")
    return tuple(OrderItem(message.title, message.quantity, message.label) for message in messages)


def titles_from_proto(titles: Sequence[str]) -> tuple[str, ...]:
    """Raises InvalidArgument if the titles exceed the limits of an order."""
    if len(titles) > ITEMS_MAX or any(len(title) > TITLE_LENGTH_MAX for title in titles):
        raise InvalidArgument(f"at most {ITEMS_MAX} titles of at most {TITLE_LENGTH_MAX} characters")
    return tuple(titles)


def priced_item_to_proto(item: PricedItem) -> order_pb2.PricedItem:
    return order_pb2.PricedItem(**msgspec.to_builtins(item))


def priced_item_from_proto(message: order_pb2.PricedItem) -> PricedItem:
    return PricedItem(
        message.title, message.quantity, message.unit_price_cents, message.label, message.sku, message.location
    )


def customer_from_proto(message: order_pb2.Customer) -> Customer:
    """Raises InvalidArgument if a field is too long."""
    _check_length("customer", message.name, message.contact)
    return Customer(message.name, message.contact)


def address_from_proto(message: order_pb2.Address) -> Address:
    """Raises InvalidArgument if a field is too long."""
    fields = [getattr(message, name) for name in Address.__struct_fields__]
    _check_length("billing_address", *fields)
    return Address(*fields)


def card_to_proto(card: PaymentCard, *, with_cvv: bool) -> order_pb2.PaymentCard:
    return order_pb2.PaymentCard(
        number=card.number, expiration_date=card.expiration_date, cvv=card.cvv if with_cvv else ""
    )


def card_from_proto(message: order_pb2.PaymentCard) -> PaymentCard:
    """Raises InvalidArgument if a field is too long. The error contains no card data."""
    _check_length("card", message.number, message.expiration_date, message.cvv)
    return PaymentCard(message.number, message.expiration_date, message.cvv)


def bank_account_from_proto(message: order_pb2.BankAccount) -> BankAccount:
    """Raises InvalidArgument if the IBAN is too long. The error does not contain the IBAN."""
    _check_length("bank_account", message.iban)
    return BankAccount(message.iban)


def _check_length(name: str, *texts: str) -> None:
    if any(len(text) > TEXT_LENGTH_MAX for text in texts):
        raise InvalidArgument(f"a field of {name} is longer than {TEXT_LENGTH_MAX} characters")


def instrument_to_proto(instrument: PaymentInstrument) -> order_pb2.PaymentInstrument:
    return order_pb2.PaymentInstrument(
        method=payment_method_to_proto(instrument.method), brand=instrument.brand, last_four=instrument.last_four
    )


def instrument_from_proto(message: order_pb2.PaymentInstrument) -> PaymentInstrument:
    return PaymentInstrument(payment_method_from_proto(message.method), message.brand, message.last_four)


def book_to_proto(book: Book) -> order_pb2.Book:
    return order_pb2.Book(book_id=book.book_id, title=book.title, author=book.author)


def book_from_proto(message: order_pb2.Book) -> Book:
    return Book(message.book_id, message.title, message.author)


def reason_to_proto(reason: Reason) -> order_pb2.Reason:
    return order_pb2.Reason(code=reason.code, message=reason.message, field=reason.field)


def reason_from_proto(message: order_pb2.Reason) -> Reason:
    return Reason(message.code, message.message, message.field)


def queued_order_to_proto(order: QueuedOrder) -> order_queue_pb2.QueuedOrder:
    return order_queue_pb2.QueuedOrder(
        items=fields_of(order.items),
        instrument=instrument_to_proto(order.instrument),
        suggested_books=fields_of(order.suggested_books),
        clock=clock_to_proto(order.clock),
        terms=fields_of(order.terms),
        review_reasons=fields_of(order.review_reasons),
        adjustments=fields_of(order.adjustments),
        from_lab=order.from_lab,
        # An order in euros is sent exactly as earlier versions sent it.
        currency="" if order.currency == CURRENCY_CODE else order.currency,
        **{name: getattr(order, name) for name in _SAME_IN_MESSAGE},
    )


def queued_order_from_proto(message: order_queue_pb2.QueuedOrder) -> QueuedOrder:
    """Raises InvalidArgument for an unknown payment method."""
    return QueuedOrder(
        items=tuple(priced_item_from_proto(item) for item in message.items),
        instrument=instrument_from_proto(message.instrument),
        suggested_books=tuple(book_from_proto(book) for book in message.suggested_books),
        clock=clock_from_proto(message.clock),
        currency=message.currency or CURRENCY_CODE,
        terms=struct_from_proto(message.terms, BillTerms) if message.HasField("terms") else None,
        review_reasons=tuple(reason_from_proto(reason) for reason in message.review_reasons),
        adjustments=tuple(flat_from_proto(line, AmountLine) for line in message.adjustments),
        from_lab=message.from_lab if message.HasField("from_lab") else None,
        **{name: getattr(message, name) for name in _SAME_IN_MESSAGE},
    )
