"""Makes a request for any gRPC method from its descriptor: a usual one, with a few fields set to extreme values."""

import contextlib
import json
import random
from collections.abc import Sequence
from typing import Any, Final

import msgspec
from google.protobuf import message_factory
from google.protobuf.descriptor import FieldDescriptor, MethodDescriptor
from google.protobuf.message import Message
from msgspec import inspect

from bookstore.shop.rules import changes
from utils.clocks import history
from utils.clocks.vector_clock import VectorClock
from utils.db_client.keys import STOCK_PREFIX
from utils.pb import database_pb2, order_pb2, order_queue_pb2, vector_clock_pb2

TITLES: Final = ("Emma", "Kelp")
ORDER_IDS: Final = tuple(f"{number:032x}" for number in range(1, 5))
_HOSTS: Final = (history.ORCHESTRATOR, history.ORDER_QUEUE, history.ORDER_EXECUTOR, history.DATABASE, history.PAYMENT)
_LENGTHS: Final = (64, 100, 101, 200, 400, 500, 501, 4_000, 16_384)
_TEXTS: Final = (
    *("", " ", "\0", "a\0b", "\n", "-1", "NaN", "1e999", "1/0", "-100", "“”", "%(x)s {0}", "null", "[]", "{}"),
    *(character * length for character in ("x", "📚") for length in _LENGTHS),
)
_JSON: Final = (
    *(json.dumps({"title": text}) for text in ("", "\0", "a\0b", "\n", "“”", "📚" * 501)),
    *('{"shelves": ' + "[" * depth + "]" * depth + "}" for depth in (30, 800, 1_500, 8_000)),
    *(
        '{"title": 1}',
        r'{"title": "\ud800"}',
        '{"accepted": []}',
        '{"version": "new"}',
        '{"title": "Emma II", "year": 1e999}',
    ),
)
_NUMBERS: Final = (0, 1, 2, 100, 10_000, 99_999_999, 2**31 - 1, 2**32 - 1, 253_402_300_799_999, 2**43, 2**62)
_EXTREME_NUMBERS: Final = (2**63 - 2, 2**63 - 1, 2**63, 2**64 - 1, -1, -(2**62), -(2**63))
_SIZES: Final = (0, 1, 2, 7, 12, 16, 20, 50, 64, 100)
# In the year 2999, so that no bill expires.
_DUE_AT_MS: Final = 32_500_000_000_000
_KEYS: Final = ("identity:1", *(f"{prefix}:{title}" for prefix in ("book", "book", "stock") for title in TITLES))
# The usual values of the fields with these names. Other scalar fields are usually unset.
_USUAL: Final[dict[str, Sequence[object]]] = {
    "order_id": ORDER_IDS,
    "finished_order_id": ORDER_IDS,
    "title": TITLES,
    "book": TITLES,
    "key": ORDER_IDS,
    "statement": (b"sealed",),
    "sequence": range(1, 100),
    "state": ("open", "won", "lost", "succeeded", "failed"),
    "difference_cents": (-50, 50),
    "kind": ("count", "delivery"),
    "fingerprint": (bytes(32),),
    "delivery": (b"sealed",),
    "quantity": (1, 2, 2, 20, 20),
    "unit_price_cents": (100,),
    "amount_cents": (100, 200),
    "integer": (0, 5),
    "add": (-1, 5),
    "method": (order_pb2.PAYMENT_METHOD_CARD, order_pb2.PAYMENT_METHOD_CARD, order_pb2.PAYMENT_METHOD_PREPAYMENT),
    "text": _JSON,
    "accepted_at_ms": (1_800_000_000_000,),
    **dict.fromkeys(("epoch", "number", "position", "count"), (1, 1, 2)),
    **dict.fromkeys(("max_orders", "max_refunds", "max_tasks"), (10,)),
    **dict.fromkeys(("commit", "approved", "restock", "notify", "live"), (True, True, False)),
    **dict.fromkeys(("operator", "reason", "code", "packing_list", "refund_code", "executor_id"), ("ada",)),
    **dict.fromkeys(("node_id", "incarnation", "confirmation_code", "client_id", "dispute_id"), ("ada",)),
}
# These message fields are usually unset. The others are filled, and so is one field of each oneof.
_USUALLY_UNSET: Final = ("terms", "adjustments", "review_reasons", "step", "unpaid_limits")


class RandomRequests:
    def __init__(self, rng: random.Random) -> None:
        self._rng = rng

    def make(self, method: MethodDescriptor) -> Message:
        request = message_factory.GetMessageClass(method.input_type)()
        self._fill(request)
        is_order = isinstance(request, order_queue_pb2.EnqueueRequest)
        if is_order:
            self._add_terms(request.order, is_owner=method.name == "EnterOrder")
        for _ in range(self._rng.choice((0, 0, 1, 1, 1, 2, 3))):
            self._change_a_field(request)
        if is_order:
            _add_up(request.order)
        return request

    def _fill(self, message: Any) -> None:
        descriptor = message.DESCRIPTOR
        chosen = [self._rng.choice(oneof.fields) for oneof in descriptor.oneofs]
        for field in descriptor.fields:
            if field.name in _USUALLY_UNSET or (field.containing_oneof and field not in chosen):
                continue
            if field.message_type is not None:
                self._fill_part(message, field)
            elif field.name == "change":
                message.change = msgspec.json.encode(self._value_of(inspect.type_info(changes.AnyChange))).decode()
            elif field.name == "key" and descriptor.file is database_pb2.DESCRIPTOR:
                message.key = self._rng.choice(_KEYS)
            elif field.name in _USUAL:
                _set(message, field, self._rng.choice(_USUAL[field.name]))
        if isinstance(message, order_queue_pb2.OrderResult):
            message.ClearField("reasons" if message.approved else "confirmation_code")
        elif "commit" in descriptor.fields_by_name and "reasons" in descriptor.fields_by_name and message.commit:
            message.ClearField("reasons")
        elif isinstance(message, database_pb2.WriteAllRequest):
            self._fill(message.values[self._rng.choice(_KEYS)])
        elif isinstance(message, database_pb2.Operation) and not message.key.startswith(STOCK_PREFIX):
            # A key keeps the type of its first value, so an integer would keep all JSON out of it.
            message.put.text = self._rng.choice(_JSON)

    def _fill_part(self, message: Any, field: FieldDescriptor) -> None:
        part = getattr(message, field.name)
        if _is_map(field):
            return
        if field.is_repeated:
            self._fill(part.add())
        else:
            part.SetInParent()
            self._fill(part)

    def _add_terms(self, order: order_queue_pb2.QueuedOrder, *, is_owner: bool) -> None:
        if is_owner:
            order.instrument.method = order_pb2.PAYMENT_METHOD_ON_COLLECTION
            order.terms.operator = "ada"
            order.terms.tender = self._rng.choice(("", "cash"))
        if order.instrument.method != order_pb2.PAYMENT_METHOD_CARD:
            order.terms.due_at_ms = _DUE_AT_MS

    def _change_a_field(self, message: Any) -> None:
        if isinstance(message, vector_clock_pb2.VectorClock):
            message.entries.update(self._clock())
            return
        fields = message.DESCRIPTOR.fields
        if not fields:
            return
        (field,) = self._rng.choices(fields, list(map(_weight, fields)))
        part = getattr(message, field.name)
        if _is_map(field):
            self._change_map(part, field.message_type.fields_by_name["value"])
        elif field.is_repeated:
            self._change_list(part, field)
        elif field.message_type is not None:
            self._change_a_field(part)
        else:
            _set(message, field, self._extreme(field))

    def _change_map(self, entries: Any, value_field: FieldDescriptor) -> None:
        key = self._rng.choice((*TITLES, self._rng.choice(_TEXTS)))
        if value_field.message_type is not None:
            self._change_a_field(entries[key])
            return
        with contextlib.suppress(ValueError):
            entries[key] = self._extreme(value_field)

    def _change_list(self, elements: Any, field: FieldDescriptor) -> None:
        size = self._rng.choice(_SIZES)
        if field.message_type is None:
            with contextlib.suppress(ValueError):
                elements.extend([self._extreme(field)] * size)
        elif elements and self._rng.random() < 0.7:
            self._change_a_field(self._rng.choice(elements))
        else:
            del elements[size:]
            while len(elements) < size:
                self._fill(elements.add())

    def _extreme(self, field: FieldDescriptor) -> object:
        if field.name == "story":
            return self._event()
        match field.cpp_type:
            case FieldDescriptor.CPPTYPE_STRING if field.type == FieldDescriptor.TYPE_BYTES:
                return self._bytes()
            case FieldDescriptor.CPPTYPE_STRING:
                return self._rng.choice((*_TEXTS, *ORDER_IDS))
            case FieldDescriptor.CPPTYPE_BOOL:
                return self._rng.random() < 0.5
            case FieldDescriptor.CPPTYPE_ENUM:
                return self._rng.randrange(7)
        return self._number()

    def _number(self) -> int:
        return self._rng.choice(self._rng.choice((_NUMBERS, _EXTREME_NUMBERS)))

    def _bytes(self) -> bytes:
        return self._rng.randbytes(self._rng.choice((0, 1, 32, 40 * 1024)))

    def _clock(self) -> dict[str, int]:
        name = self._rng.choice(("host", "x" * 98, "📚" * 98, "\0"))
        others = {f"{name}{number}": 1 for number in range(self._rng.choice((0, 0, 1, 2, 9, 12, 14, 15, 16)))}
        return others | {self._rng.choice(_HOSTS): abs(self._number())}

    def _event(self) -> bytes:
        host = self._rng.choice((*_HOSTS, "other"))
        clock = VectorClock({host: 1} | self._clock())
        attempt = self._rng.choice(((0, 0), (self._number(), self._number())))
        return history.pack(history.HistoryEvent(host, self._rng.choice(("checked", "")), clock, *attempt))

    def _value_of(self, kind: inspect.Type, name: str = "") -> object:
        """Returns a value of a change's field, or of the change itself, as JSON would hold it."""
        is_usual = self._rng.random() < 0.8
        match kind:
            case inspect.Metadata():
                return self._value_of(kind.type, name)
            case inspect.UnionType():
                return self._value_of(self._rng.choice(kind.types), name)
            case inspect.StructType():
                tag = {kind.tag_field: kind.tag} if kind.tag_field else {}
                return tag | {field.encode_name: self._value_of(field.type, field.name) for field in kind.fields}
            case inspect.VarTupleType():
                return [self._value_of(kind.item_type, name) for _ in range(self._rng.randrange(3))]
            case inspect.DictType():
                return {self._rng.choice(TITLES): self._value_of(kind.value_type)}
            case inspect.EnumType():
                return self._rng.choice(list(kind.cls)).value
            case inspect.StrType():
                return self._rng.choice(_USUAL.get(name, ("ada",))) if is_usual else self._rng.choice(_TEXTS)
            case inspect.IntType():
                return self._rng.choice(_USUAL.get(name, (1,))) if is_usual else self._number()
            case inspect.BoolType():
                return self._rng.random() < 0.5
            case inspect.BytesType():
                return self._bytes()
        assert isinstance(kind, inspect.NoneType), f"no values are known for {kind}"
        return None


def _add_up(order: order_queue_pb2.QueuedOrder) -> None:
    items_cents = sum(item.quantity * item.unit_price_cents for item in order.items)
    total_cents = items_cents + order.shipping_cents + sum(line.cents for line in order.adjustments)
    _set(order, order.DESCRIPTOR.fields_by_name["amount_cents"], total_cents)


def _weight(field: FieldDescriptor) -> float:
    """A nested message has many fields to change. A request with a changed id is nearly always refused."""
    if field.name in ("order_id", "fingerprint"):
        return 0.1
    return 3 if field.message_type is not None or field.name == "story" else 1


def _is_map(field: FieldDescriptor) -> bool:
    return field.message_type is not None and field.message_type.GetOptions().map_entry


def _set(message: Message, field: FieldDescriptor, value: object) -> None:
    """Leaves the field as it is if protobuf cannot carry the value in it."""
    with contextlib.suppress(ValueError, TypeError, AttributeError):
        setattr(message, field.name, value)
