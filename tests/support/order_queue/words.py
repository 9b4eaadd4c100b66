"""Builders for orders, results and commands, with defaults for the fields that a test does not care about."""

import msgspec
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import old_formats as old
from bookstore.shop.extensions.order_queue.commands import ChangeOrder
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bookings import Booking
from bookstore.shop.rules.changes import money
from bookstore.shop.rules.changes.change import Change
from bookstore.shop.rules.changes.customer import GiveUp
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.mail_changes import FinishMail
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.record.shop_record import SentMark, ShopRecord
from order_queue.queue_commands import Bounds, CompleteOrders, Enqueue, Evict, MarkRecorded, RecordRejection
from utils.domain.order import BillTerms, Book, PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder, Reason
from utils.domain.order_result import OrderResult, OrderState
from utils.pb.change_pb2 import ChangeOrderRequest

BOUNDS = Bounds(pending_max=100, unrecorded_max=100)
NO_STOCK = Reason("out_of_stock", "Book A is sold out.", "/items/0")
USED_COPY = PricedItem("Dune [0a1b2c3d]", 1, 700, label="Dune (Used - Good)", sku="U-17", location="B2")


def order_id(number: int) -> str:
    return f"{number:016x}" * 2


def number_of(order_id: str) -> int:
    return int(order_id[:16], 16)


def fingerprint(number: int) -> bytes:
    return number.to_bytes(32, "big")


def order(number: int, quantity: int = 1) -> QueuedOrder:
    return QueuedOrder(
        order_id=order_id(number),
        items=(PricedItem("Book A", quantity, 1_250),),
        shipping_cents=499,
        amount_cents=quantity * 1_250 + 499,
        instrument=PaymentInstrument(PaymentMethod.CARD, "visa", "1111"),
        suggested_books=(Book("book-b", "Book B", "B. Author"),),
        risk_score=12,
        clock={"transaction_verification": 3, "fraud_detection": 2, "suggestions": 1},
        accepted_at_ms=1_900_000_000_000,
        customer_hash="c0ffee00" * 4,
    )


def order_of(number: int, item: PricedItem) -> QueuedOrder:
    return replace(order(number), items=(item,), shipping_cents=0, amount_cents=item.quantity * item.unit_price_cents)


def enqueue(number: int, quantity: int = 1, *, body: int = 1, bounds: Bounds = BOUNDS) -> Enqueue:
    return Enqueue(order(number, quantity), fingerprint(body), bounds)


def rejection(number: int, *, body: int = 1, bounds: Bounds = BOUNDS) -> RecordRejection:
    reason = Reason("card_number_invalid", "The card's number is not valid.", "/creditCard/number")
    return RecordRejection(order_id(number), fingerprint(body), (reason,), 40, bounds)


def approved(number: int, *, epoch: int = 1, code: str = "") -> OrderResult:
    return OrderResult(order_id(number), epoch, approved=True, confirmation_code=code or f"CODE-{number}")


def rejected(number: int, *, epoch: int = 1) -> OrderResult:
    return OrderResult(order_id(number), epoch, approved=False, reasons=(NO_STOCK,))


def complete(*results: OrderResult) -> CompleteOrders:
    return CompleteOrders(results)


def mark_recorded(up_to_index: int) -> MarkRecorded:
    return MarkRecorded(up_to_index)


def evict(up_to_index: int, orders_max: int = 100) -> Evict:
    return Evict(up_to_index, orders_max)


def change(order_id: str, made: Change, at_ms: int = 0, operator: str = "", *, bounds: Bounds = BOUNDS) -> ChangeOrder:
    """Returns a command that starts the newest rules, even in a state machine that is below the floor level."""
    limits = None if made.is_always_accepted else bounds
    return ChangeOrder(order_id, made, at_ms, operator, limits, starts_timelines=True)


def change_request(order_id: str, made: Change, operator: str = "ada", *, wait_ms: int = 0) -> ChangeOrderRequest:
    text = msgspec.json.encode(made).decode()
    return ChangeOrderRequest(order_id=order_id, change=text, operator=operator, wait_ms=wait_ms)


def on_bill(order_id: str, event: events.BillEvent | Booking, at_ms: int, operator: str = "") -> ChangeOrder:
    """An event that either the owner or the provider can cause is the owner's if there is an operator."""
    if isinstance(event, Booking):
        made = money.RecordBooking(event)
    elif isinstance(event, events.Withdraw | events.CustomerCancel):
        made = GiveUp(any_method=isinstance(event, events.CustomerCancel))
    elif isinstance(event, events.OwnerRequest) and (operator or not isinstance(event, events.Report)):
        made = money.EditBill(event)
    else:
        made = money.ReportOnBill(event)
    return change(order_id, made, at_ms, operator)


def released(command: ChangeOrder) -> old.Change:
    """Returns the command that a release before format 14 logged instead. Only tests of old data need this."""
    order_id, at_ms, operator, bounds = command.order_id, command.at_ms, command.operator, command.bounds
    match command.change:
        case money.RefundAll(reason, restock):
            return old.RequestRefund(order_id, operator, reason, restock, at_ms, bounds, command.archived)
        case money.FinishRefund(refund_code, history):
            return old.CompleteRefund(order_id, refund_code, history, at_ms)
        case Ship(packing_list, tracking_url, is_collected):
            sent = SentMark(operator, packing_list, at_ms, tracking_url=tracking_url, is_collected=is_collected)
            return old.MarkSent(order_id, sent, bounds)
        case Erase():
            return old.ErasePersonalData(order_id, bounds)
        case money.RecordBooking(booking):
            return old.AddBooking(order_id, booking, at_ms, operator)
        case money.EditBill(event) | money.ReportOnBill(event):
            return old.ChangeBill(order_id, event, at_ms, operator=operator)
        case FinishMail(number, state):
            return old.FinishMail(order_id, number, state)
        case GiveUp(any_method):
            return old.ChangeBill(order_id, events.CustomerCancel() if any_method else events.Withdraw(), at_ms)
    raise AssertionError(f"this builder lacks {command.change.name}")


def request_refund(
    number: int, *, restock: bool = True, bounds: Bounds = BOUNDS, archived: bool = False
) -> ChangeOrder:
    """If `archived` is set, the request includes the record of an approved order, as if it came from PostgreSQL."""
    known = ShopRecord(order_id(number), OrderState.APPROVED, 1, fingerprint(1), order=order(number), ended_index=1)
    at_ms = 1_900_000_000_000
    command = change(order_id(number), money.RefundAll("The parcel was lost.", restock), at_ms, "ada", bounds=bounds)
    return replace(command, archived=known if archived else None)


def machine() -> ShopMachine:
    return ShopMachine()


def billed(
    number: int, method: PaymentMethod = PaymentMethod.STRIPE, quantity: int = 2, *, contact: int = 0, client: int = 0
) -> QueuedOrder:
    """Returns an order with email and a real payment method. Two copies cost 29.99 pounds with delivery."""
    return replace(
        order(number, quantity),
        instrument=PaymentInstrument(method, "", ""),
        customer_hash=order_id(contact),
        currency="GBP",
        notify=True,
        terms=BillTerms(1_900_002_100_000, order_id(client), "Lantern Books", "https://books.example/"),
    )
