"""Serves the released paths, such as `bookstore.shop.orders`, whose functions take and return protobuf records.

utils/moved lists these paths. Each gets the names of its module in `sales` or `fulfilment`, with arguments and
results converted.
"""

import copy
import functools
import inspect
from collections.abc import Callable, Collection, Iterable, Mapping, Set as AbstractSet
from types import ModuleType
from typing import Any, Final

from msgspec.structs import asdict

from bookstore.shop.fulfilment.parcels import Printout
from bookstore.shop.sales import exports, order_facts
from bookstore.shop.sales.orders import OrderPage
from bookstore.shop.sales.refunds import PartialRefund
from bookstore.shop.table_files import delimited, workbook
from shop_rules import convert as shop_convert
from shop_rules.changes.money import RecordBooking
from shop_rules.orders.order_status import OrderProblem, Status, status_of
from shop_rules.record.order_record import OrderRecord, OrderState
from utils.domain.lab_orders import is_lab_order
from utils.domain.mailbox import mailbox
from utils.pb import order_pb2, order_queue_pb2 as pb
from utils.rpc import convert

# `orders` and `order_facts` had these names. The domain's types make them unnecessary.
_REMOVED: Final = {
    "STATES": {pb.OrderRecord.State.Value(f"STATE_{state.name}"): state.value for state in OrderState},
    "State": Status,
    "state_of": status_of,
    "bill_of": lambda record: record.bill,
    "mails_of": lambda record: list(record.mails),
    "is_from_lab": lambda record: is_lab_order(record.order),
    "items_of": lambda order: list(order.items),
    "currency_of": lambda order: order.currency,
}
# The modules once imported these names, so programs could import them from the old paths.
_ONCE_IMPORTED: Final = {
    "Book": RecordBooking,
    "Problem": OrderProblem,
    "delimited": delimited,
    "mailbox": mailbox,
    "order_record_from_proto": shop_convert.order_record_from_proto,
    "workbook": workbook,
}


def adapted(module: ModuleType) -> dict[str, object]:
    """Returns the names that the old path of `module` has."""
    # The old `orders` also exported the names of `exports` and `order_facts`.
    names = _REMOVED | _ONCE_IMPORTED | vars(exports) | vars(order_facts) | vars(module)
    public = {name: value for name, value in names.items() if name == "__getattr__" or not name.startswith("__")}
    functions = {name: _converting(value) for name, value in public.items() if inspect.isfunction(value)}
    return public | functions | {"OrderRecord": pb.OrderRecord, "QueuedOrder": pb.QueuedOrder, "method_of": _method_of}


def _method_of(order: pb.QueuedOrder) -> str:
    return convert.payment_method_from_proto(order.instrument.method).value if order.instrument.method else ""


def _converting(function: Callable[..., object]) -> Callable[..., object]:
    @functools.wraps(function)
    def call(*arguments: object, **options: object) -> object:
        arguments, values = _each(_from_proto, arguments), _each(_from_proto, tuple(options.values()))
        return _each(_to_proto, function(*arguments, **dict(zip(options, values, strict=True))))

    return call


def _each(converter: Callable[[object], object], value: Any) -> Any:
    """Applies `converter` to a value, or to everything that it contains. An iterator stays lazy."""
    inner = functools.partial(_each, converter)
    match value:
        case OrderPage() | PartialRefund() | Printout():
            return type(value)(**{name: inner(field) for name, field in asdict(value).items()})
        case tuple():
            return getattr(value, "_make", tuple)(map(inner, value))
        case str() | bytes() | bytearray() | Mapping() | AbstractSet():
            return value
        case Collection():
            return list(map(inner, value))
        case Iterable():
            return map(inner, value)
    return converter(value)


def _to_proto(value: object) -> object:
    return shop_convert.order_record_to_proto(value, with_delivery=True) if isinstance(value, OrderRecord) else value


def _from_proto(value: object) -> object:
    """The domain requires a state and a payment method, which a message that a program has built may lack."""
    if isinstance(value, pb.QueuedOrder):
        return convert.queued_order_from_proto(_with_method(copy.copy(value)))
    if isinstance(value, pb.OrderRecord):
        message = copy.copy(value)
        message.state = message.state or pb.OrderRecord.STATE_PENDING
        if message.HasField("order"):
            _with_method(message.order)
        return shop_convert.order_record_from_proto(message)
    return value


def _with_method(order: pb.QueuedOrder) -> pb.QueuedOrder:
    order.instrument.method = order.instrument.method or order_pb2.PAYMENT_METHOD_CARD
    return order
