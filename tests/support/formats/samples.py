"""A sample value of every stored format. Golden files hold these samples as each version encoded them.

Never change a sample. When a format gains a field or a command, append a new sample that uses it.
"""

import base64
import hashlib
from typing import Final

from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands as queue, old_formats as old
from bookstore.shop.extensions.order_queue.log_format import LoggedCommand
from bookstore.shop.rules.billing import bill_events, bookings
from bookstore.shop.rules.changes import customer, fulfilment, mail_changes as outbox, money, personal_data
from bookstore.shop.rules.changes.change import Change
from bookstore.shop.rules.changes.personal_data import digest
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.disputes import Case, Details, DisputeState
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ReadyMark, SentMark, ShopRecord
from bookstore.shop.rules.record.withdrawal import Withdrawal
from db_node import database_machine as database
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation
from order_queue import queue_commands
from payment import payment_machine as payment
from payment.commits import Commit, Commits
from payment.payments import CardPayment, CardPaymentState, Charge
from payment.simulated_gateway import SimulatedGateway
from utils.catalogue.details import BookDetails
from utils.clocks.history import ORDER_EXECUTOR, ORDER_QUEUE, PAYMENT, HistoryEvent, pack, pack_clock
from utils.clocks.vector_clock import VectorClock
from utils.domain.amounts import AmountLine
from utils.domain.delivery import DeliveryOption
from utils.domain.movements import MovementCause, MovementKind
from utils.domain.order import (
    BillTerms,
    Book,
    Payee,
    PaymentInstrument,
    PaymentMethod,
    PricedItem,
    QueuedOrder,
    Reason,
    Seller,
    Tender,
    UnpaidLimits,
)
from utils.domain.order_result import OrderResult, OrderState
from utils.etcd.layout import EtcdLeader, SnapshotPointer
from utils.raft.core.configuration import Configuration
from utils.raft.core.messages import LogEntry, LogEntryKind, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.settings.schema import (
    Notice as ShopNotice,
    OnCollection,
    Pause,
    Prepayment,
    Publisher,
    ShopSettings,
    Stripe,
    Tax,
    Texts,
)
from utils.two_phase_commit import decision_log as decisions
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.fenced_log import Epoch
from utils.two_phase_commit.messages import Attempt, Decision
from utils.two_phase_commit.participant import Phase, Record
from utils.two_phase_commit.watermark import Watermark

_FIRST, _SECOND, _THIRD = (digit * 32 for digit in "abc")
_CLOCK = VectorClock({"orchestrator": 1, "transaction_verification": 3, "fraud_detection": 2, "suggestions": 1})
_VERIFIED = pack(HistoryEvent("suggestions", "F books", _CLOCK))
_REASON = Reason("card_expired", "The card has expired.", "/creditCard/expirationDate")
_CARD = PaymentInstrument(PaymentMethod.CARD, "visa", "1111")
_BOUNDS = queue_commands.Bounds(1_000, 2_000)
_ORDER = QueuedOrder(
    order_id=_FIRST,
    items=(PricedItem("Book A", 2, 1_250), PricedItem("Les Misérables", 1, 1_999)),
    shipping_cents=499,
    amount_cents=4_998,
    instrument=_CARD,
    suggested_books=(Book("book-c", "Book C", "C. Author"),),
    risk_score=7,
    discount_code="SPRING",
    clock=dict(_CLOCK.entries),
    accepted_at_ms=1_767_225_600_000,
    customer_hash="0123456789abcdef",
)
_DELIVERED = QueuedOrder("d" * 32, (PricedItem("Book C", 1, 900),), 0, 900, _CARD, customer_hash="fedcba98")
_USED_COPY = PricedItem("Dune [0a1b2c3d]", 1, 700, label="Dune (Paperback, Used - Good)", sku="U-17", location="B2")
_LABELLED = QueuedOrder("e" * 32, (_USED_COPY,), 0, 700, _CARD)
_BILLED = QueuedOrder(
    "f" * 32,
    (PricedItem("Book C", 2, 900),),
    0,
    1_800,
    PaymentInstrument(PaymentMethod.STRIPE, "", ""),
    currency="JPY",
    tax_cents=164,
    tax_percent="10",
    notify=True,
    terms=BillTerms(1_767_227_700_000, "fedcba98", "Lantern Books", "https://books.example/?order=f"),
)
_REFUND_ID = bill_events.refund_id_of(_BILLED.order_id, "damaged")
_WHOLE_ID = bill_events.refund_id_of(_BILLED.order_id, bill_events.WHOLE)
_BILL_EVENTS: Final[tuple[bill_events.BillEvent, ...]] = (
    bill_events.Opened("cs_1", "https://pay.example/cs_1", 1_767_227_800_000),
    bill_events.NotOpened(),
    bill_events.Withdraw(),
    bill_events.Received(1_800, "cs_1", "pi_1"),
    bill_events.Expired("cs_2"),
    bill_events.Cancel(),
    bill_events.Refund("damaged", "ada", "The cover is torn.", True, {"Book C": 1}, 800),
    bill_events.RefundReported(RefundState.FAILED, _REFUND_ID, "re_1", 800, "The card was closed."),
    bill_events.Restocked(_REFUND_ID),
    bill_events.Repaid((_REFUND_ID,)),
    bill_events.Noticed("dp_1", "The payment is disputed."),
    bill_events.Release(("dp_1",)),
)
_SUSPECT = QueuedOrder(
    "9" * 32,
    (PricedItem("Book C", 1, 900),),
    0,
    900,
    PaymentInstrument(PaymentMethod.PREPAYMENT, "", ""),
    notify=True,
    terms=BillTerms(1_767_227_700_000),
    review_reasons=(Reason("random_name", "the name looks random", "/user/name"),),
)
_ADJUSTED = QueuedOrder(
    "8" * 32, (PricedItem("Book C", 1, 900),), 0, 810, _CARD, adjustments=(AmountLine("discount", "Spring sale", -90),)
)
_MARKED = QueuedOrder("7" * 32, (PricedItem("Lab Edition 3fa9", 1, 700),), 0, 700, _CARD, from_lab=True)
_SELLER = Seller("1 High Street", "shop@books.example", "GB123456789", "en-GB", "Europe/London")
_COUNTER_SALE = QueuedOrder(
    "6" * 32,
    (PricedItem("Book C", 1, 900),),
    0,
    900,
    PaymentInstrument(PaymentMethod.ON_COLLECTION, "", ""),
    tax_cents=150,
    tax_percent="20",
    terms=BillTerms(seller=_SELLER, country="shop", operator="ada", tender=Tender.CASH, is_practice=True),
)
_TRANSFER = replace(
    _SUSPECT,
    order_id="5" * 32,
    review_reasons=(),
    terms=BillTerms(
        seller=replace(_SELLER, locale="de-CH", language="de"),
        payee=Payee("Bücher am Fluss", "CH9300762011623852957", "POFICHBEXXX", "Konto 1"),
    ),
)
_TRACKED = SentMark("ada", "2026-01-02-abcd", 1_767_226_100_000, tracking_url="https://post.example/track/1")
_DECIDED = pack(HistoryEvent(ORDER_EXECUTOR, "committed", _CLOCK.tick(ORDER_QUEUE).tick(ORDER_EXECUTOR), 3, 1))
_DECIDED_CLOCK = pack_clock(_CLOCK.tick(ORDER_QUEUE).tick(ORDER_EXECUTOR))

_HISTORY = (pack(HistoryEvent(PAYMENT, "committed", _CLOCK.tick(PAYMENT), 3, 1)),)

_COLLECTED = replace(
    _COUNTER_SALE,
    order_id="4" * 32,
    items=(PricedItem("Book C", 2, 900),),
    shipping_cents=120,
    amount_cents=1_920,
    tax_cents=320,
    notify=True,
    terms=BillTerms(seller=_SELLER, country="shop", edition=1),
)
_DISPUTED = replace(_COLLECTED, order_id="3" * 32, instrument=_BILLED.instrument)
_DECLINED = replace(_COUNTER_SALE, order_id="2" * 32)
_ABANDONED = replace(_COLLECTED, order_id="1" * 32)
_RETURN_ID = bill_events.refund_id_of(_COLLECTED.order_id, "return")
# Each of these changes takes effect.
_CHANGES: Final[dict[str, tuple[QueuedOrder, Change]]] = {
    "SendLink": (_COLLECTED, customer.SendLink()),
    "FinishMail": (_COLLECTED, outbox.FinishMail(0, MailState.UNDELIVERABLE)),
    "ResendMail": (_COLLECTED, outbox.ResendMail(0)),
    "CorrectAddress": (_COLLECTED, personal_data.CorrectAddress(digest(b"\x01sealed"), b"\x01moved")),
    "CorrectContact": (_COLLECTED, personal_data.CorrectContact(digest(b"\x01moved"), b"\x01mailed", "ab" * 16)),
    "SetNote": (_COLLECTED, personal_data.SetNote(digest(b""), b"\x01note")),
    "Pack": (_COLLECTED, fulfilment.Pack("2026-01-04-abcd")),
    "Unpack": (_COLLECTED, fulfilment.Unpack()),
    "a payment": (_COLLECTED, money.RecordBooking(bookings.Payment("a", 1_900, Tender.CASH, 1_767_225_600_000, True))),
    "a write-off": (_COLLECTED, money.RecordBooking(bookings.Settlement(-20))),
    "Ship": (_COLLECTED, fulfilment.Ship("2026-01-04-abcd", "RR1", is_collected=True)),
    "Unship": (_COLLECTED, fulfilment.Unship("2026-01-04-abcd")),
    "Withdraw": (_COLLECTED, customer.Withdraw(True, "cd" * 16, b"\x01words", notify=True)),
    "CloseWithdrawals": (_COLLECTED, customer.CloseWithdrawals(1)),
    "a refund": (_COLLECTED, money.EditBill(bill_events.Refund("return", copies={"Book C": 1}, delivery=True))),
    "an owed refund": (_COLLECTED, money.ReportOnBill(bill_events.RefundReported(RefundState.OWED, _RETURN_ID))),
    "a repayment": (_COLLECTED, money.EditBill(bill_events.Repaid((_RETURN_ID,), Tender.TERMINAL))),
    "RefundAll": (_COLLECTED, money.RefundAll("Out of print.", restock=False)),
    "a page": (_DISPUTED, money.ReportOnBill(bill_events.Opened("cs_3", "https://pay.example/cs_3", 1))),
    "a card payment": (_DISPUTED, money.ReportOnBill(bill_events.Received(1_920, "cs_3", "pi_3"))),
    "an inquiry": (_DISPUTED, money.ReportOnBill(bill_events.Disputed("dp_3", DisputeState.OPEN, 0, Case.INQUIRY))),
    "a converted chargeback": (
        _DISPUTED,
        money.ReportOnBill(bill_events.Disputed("dp_3", DisputeState.LOST, 2_000, Case.CHARGEBACK, True)),
    ),
    "a reversal": (_DECLINED, money.RecordBooking(bookings.Reversal(1))),
    "ReturnUnpaid": (_DECLINED, fulfilment.ReturnUnpaid()),
    "GiveUp": (_ABANDONED, customer.GiveUp(any_method=True)),
    "a restock": (_ABANDONED, money.ReportOnBill(bill_events.Restocked())),
    "Erase": (_ABANDONED, personal_data.Erase()),
}
_CHANGED = {order.order_id: order for order, _ in _CHANGES.values()}

QUEUE_COMMANDS: Final[dict[str, LoggedCommand]] = {
    "Enqueue": queue_commands.Enqueue(_ORDER, b"\x01fingerprint", _BOUNDS, (_VERIFIED,)),
    "Enqueue of another order": queue_commands.Enqueue(
        QueuedOrder(_SECOND, (PricedItem("Book B", 3, 800),), 0, 2_400, _CARD), b"\x02fingerprint", _BOUNDS
    ),
    "RecordRejection": queue_commands.RecordRejection(
        _THIRD, b"\x03fingerprint", (_REASON,), 88, _BOUNDS, (_VERIFIED,)
    ),
    "Complete": queue_commands.CompleteOrders(
        (OrderResult(_FIRST, 3, approved=True, confirmation_code="PAY-1", history=(_DECIDED,), clock=_DECIDED_CLOCK),)
    ),
    "MarkRecorded": queue_commands.MarkRecorded(3),
    "Forget": queue_commands.Evict(3, 100),
    "RequestRefund": old.RequestRefund(_FIRST, "ada", "The parcel was lost.", True, 1_767_225_700_000, _BOUNDS),
    "CompleteRefund": old.CompleteRefund(_FIRST, "REF-1", _HISTORY),
    "Enqueue with delivery": queue_commands.Enqueue(_DELIVERED, b"\x04fingerprint", _BOUNDS, delivery=b"\x01sealed"),
    "Complete of it": queue_commands.CompleteOrders(
        (OrderResult(_DELIVERED.order_id, 3, approved=True, confirmation_code="P"),)
    ),
    "MarkSent": old.MarkSent(_DELIVERED.order_id, SentMark("ada", "2026-01-01-abcd", 1_767_225_800_000), _BOUNDS),
    "ErasePersonalData": old.ErasePersonalData(_FIRST, _BOUNDS),
    "TakeBackSent": old.TakeBackSent(_DELIVERED.order_id, _BOUNDS, packing_list="2026-01-01-abcd"),
    "Enqueue with a label": queue_commands.Enqueue(_LABELLED, b"\x05fingerprint", _BOUNDS),
    "SetLive": queue.SetLive(live=True),
    "Enqueue with a bill": queue_commands.Enqueue(
        _BILLED, b"\x06fingerprint", _BOUNDS, (), b"\x01sealed", UnpaidLimits(5, 6, 7)
    ),
    "Complete with a bill": queue_commands.CompleteOrders((OrderResult(_BILLED.order_id, 3, True, "B"),)),
    **{
        f"ChangeBill: {event.__struct_config__.tag}": old.ChangeBill(_BILLED.order_id, event, 1_767_225_900_000)
        for event in _BILL_EVENTS
    },
    "FinishMail": old.FinishMail(_BILLED.order_id, 0, MailState.SENT),
    "MarkEventsRead": queue.MarkEventsRead(1_767_226_000_000),
    "Enqueue for review": queue_commands.Enqueue(_SUSPECT, b"\x07fingerprint", _BOUNDS, delivery=b"\x01sealed"),
    "Complete for review": queue_commands.CompleteOrders((OrderResult(_SUSPECT.order_id, 3, True, "S"),)),
    "CorrectDelivery": old.CorrectDelivery(
        _SUSPECT.order_id, hashlib.sha256(b"\x01sealed").digest(), b"\x01corrected", _BOUNDS
    ),
    "ChangeBill: paid for review": old.ChangeBill(_SUSPECT.order_id, bill_events.Received(900), 1_767_226_050_000),
    "ChangeBill: reviewed": old.ChangeBill(_SUSPECT.order_id, bill_events.Release(("review",)), 1_767_226_060_000),
    "MarkSent with a tracking link": old.MarkSent(_SUSPECT.order_id, _TRACKED, _BOUNDS),
    "EraseWithTexts": old.EraseWithTexts(_FIRST, _BOUNDS),
    "CorrectContact": old.CorrectContact(
        _SUSPECT.order_id, hashlib.sha256(b"\x01corrected").digest(), b"\x01contact", _BOUNDS, customer_hash="76543210"
    ),
    "SendMailAgain": old.SendMailAgain(_BILLED.order_id, 0, _BOUNDS),
    **{
        f"ChangeBill: {name}": old.ChangeBill(_BILLED.order_id, event, 1_767_226_200_000)
        for name, event in {
            "not opened, with a reason": bill_events.NotOpened("The account is not activated.", is_repeat=True),
            "another refund": bill_events.Refund(operator="ada"),
            "waits for funds": bill_events.RefundReported(
                RefundState.PENDING, _WHOLE_ID, "re_2", 1_000, obstacle=bill_events.Obstacle.FUNDS
            ),
            "disputed": bill_events.Disputed("dp_1", DisputeState.WON, 1_800),
        }.items()
    },
    "Enqueue with an adjustment": queue_commands.Enqueue(_ADJUSTED, b"\x08fingerprint", _BOUNDS),
    "Enqueue from the lab": queue_commands.Enqueue(_MARKED, b"\x09fingerprint", _BOUNDS),
    "ClosePeriod": queue.ClosePeriod(1_767_226_400_000),
    "Enqueue at the counter": queue_commands.Enqueue(_COUNTER_SALE, b"\x0afingerprint", _BOUNDS),
    "Complete with a time": queue_commands.CompleteOrders(
        tuple(OrderResult(order.order_id, 3, True, "C") for order in (_COUNTER_SALE, _ADJUSTED)), 1_767_226_300_000
    ),
    **{
        f"AddBooking: {name}": old.AddBooking(_COUNTER_SALE.order_id, booking, 1_767_226_500_000, "ada")
        for name, booking in {
            "reversal": bookings.Reversal(1),
            "payment": bookings.Payment("first", 885, Tender.TERMINAL),
            "write-off": bookings.Settlement(-15),
            "second payment": bookings.Payment("second", 900),
            "repayment": bookings.Settlement(900, repay=True),
        }.items()
    },
    "ChangeBill: lost, from before the ledger": old.ChangeBill(
        _BILLED.order_id, bill_events.Disputed("dp_2", DisputeState.LOST, 1_000), 1_767_226_600_000
    ),
    "ChangeBill: with an author": old.ChangeBill(
        _COUNTER_SALE.order_id, bill_events.Refund("torn", amount_cents=300), 1_767_226_700_000, operator="bob"
    ),
    "TakeBackSent for collection": old.TakeBackSent(_SUSPECT.order_id, _BOUNDS),
    "MarkReady": old.MarkReady(_SUSPECT.order_id, ReadyMark("ada", "2026-01-03-abcd", 1_767_226_800_000), _BOUNDS),
    "SetNote": old.SetNote(_SUSPECT.order_id, hashlib.sha256(b"").digest(), b"\x01note", _BOUNDS),
    "Enqueue with a payee": queue_commands.Enqueue(_TRANSFER, b"\x0bfingerprint", _BOUNDS, delivery=b"\x01sealed"),
    "Complete with a payee": queue_commands.CompleteOrders(
        (OrderResult(_TRANSFER.order_id, 3, True, "T"),), 1_767_226_900_000
    ),
    "SendLink": old.SendLink(_TRANSFER.order_id, 1_767_227_000_000),
    "ChangeBill: customer_cancel": old.ChangeBill(_TRANSFER.order_id, bill_events.CustomerCancel(), 1_767_227_100_000),
    "AddWithdrawal": old.AddWithdrawal(_SUSPECT.order_id, Withdrawal(1_767_227_200_000, True, "0a1b", b"\x01words")),
    "CloseWithdrawals": old.CloseWithdrawals(_SUSPECT.order_id, 1, 1_767_227_300_000, "ada", _BOUNDS),
    **{
        f"Enqueue {order_id[0]}, to change": queue_commands.Enqueue(
            order, b"\x0cfingerprint", _BOUNDS, delivery=b"\x01sealed"
        )
        for order_id, order in _CHANGED.items()
    },
    "Complete, to change": queue_commands.CompleteOrders(
        tuple(OrderResult(order_id, 3, True, "C") for order_id in _CHANGED), 1_767_227_400_000
    ),
    **{
        f"ChangeOrder: {name}": queue.ChangeOrder(order.order_id, change, 1_767_227_500_000, "ada", _BOUNDS)
        for name, (order, change) in _CHANGES.items()
    },
    "Enqueue with a note for invoices": queue_commands.Enqueue(
        replace(_COLLECTED, order_id="0" * 32, terms=BillTerms(seller=replace(_SELLER, note="No VAT."), edition=2)),
        b"\x0dfingerprint",
        _BOUNDS,
    ),
    "ReopenPeriod": queue.ReopenPeriod(1_767_226_350_000),
    "Resume": queue_commands.Resume(100_000, "301231120000", 7),
    "Adopt": queue.Adopt((ShopRecord("ad" * 16, OrderState.REJECTED, 900, b"f", ended_index=900),), ("ae" * 16,)),
    "ChangeOrder: an appeal": queue.ChangeOrder(
        _DISPUTED.order_id,
        money.ReportOnBill(
            bill_events.Disputed(
                "dp_3",
                DisputeState.OPEN,
                2_000,
                Case.CHARGEBACK,
                details=Details(1_767_227_600_000, "general", 1_767_800_000_000, True),
            )
        ),
        1_767_227_700_000,
    ),
    "ChangeOrder: a refund after a loss": queue.ChangeOrder(
        _DISPUTED.order_id,
        money.EditBill(bill_events.Refund("fee", copies={"Book C": 2}, amount_cents=900)),
        1_767_227_800_000,
        "ada",
    ),
    "ChangeOrder: a won appeal": queue.ChangeOrder(
        _DISPUTED.order_id,
        money.ReportOnBill(
            bill_events.Disputed("dp_3", DisputeState.WON, 2_000, Case.CHARGEBACK, details=Details(1_767_227_850_000))
        ),
        1_767_227_860_000,
    ),
    "ChangeOrder: KeepRest": queue.ChangeOrder(_DISPUTED.order_id, money.KeepRest(1_020), 1_767_227_900_000, "ada"),
    "ChangeOrder: with timelines": queue.ChangeOrder(
        _ADJUSTED.order_id, money.RefundAll("Sold twice.", False), 1_767_228_000_000, "ada", starts_timelines=True
    ),
    "ChangeOrder: FinishRefund": queue.ChangeOrder(
        _ADJUSTED.order_id, money.FinishRefund("REF-2", _HISTORY), 1_767_228_100_000
    ),
    "ChangeOrder: EraseAll": queue.ChangeOrder(_FIRST, personal_data.EraseAll(), 1_767_228_150_000, "ada"),
    "MarkRecorded with exceptions": queue_commands.MarkRecorded(100_100, (_THIRD, _COUNTER_SALE.order_id)),
    "Forget with exceptions": queue_commands.Evict(100_100, 1, (_THIRD, _COUNTER_SALE.order_id)),
}

_ATTEMPTS = tuple(Attempt(order_id, 3, 1) for order_id in (_FIRST, _SECOND, _THIRD))
_COMMIT = OrderDecision(_ATTEMPTS[0], 1, commit=True, history=(_DECIDED,))
_REJECT = OrderDecision(_ATTEMPTS[1], 2, commit=False, reasons=(Reason("out_of_stock", "None is left."),))
_OF_THREE = OrderDecision(_ATTEMPTS[2], 3, commit=True, participants=("database", "payment", "loyalty"))

DECISION_COMMANDS: Final[dict[str, decisions.Command]] = {
    "RecordDecision to commit": decisions.RecordDecision(_COMMIT),
    "RecordDecision to reject": decisions.RecordDecision(_REJECT),
    "RecordFinished": decisions.RecordFinished(_FIRST),
    "PublishFinished": decisions.PublishFinished(2),
    "RecordDecision of three participants": decisions.RecordDecision(_OF_THREE),
    "PublishFinished with exceptions": decisions.PublishFinished(Watermark(9, (7,))),
}

_EPOCH = Epoch(4, "order_executor_1", "a1")
DATABASE_COMMANDS: Final[dict[str, database.Command]] = {
    "Seed": database.Seed({"stock:Book A": 100, "stock:Book B": 2, "price:Book A": 1_250}),
    "Write": database.Write("motto", "sapere aude", 0, RequestId("client-1", 1)),
    "DecrementStock": database.DecrementStock("Book A", 1, RequestId("client-2", 7)),
    "Prepare": database.Prepare(
        (
            database.OrderedCopies(_ATTEMPTS[0], 1, {"Book A": 2}, _DECIDED_CLOCK),
            database.OrderedCopies(_ATTEMPTS[1], 2, {"Book B": 3}),
            database.OrderedCopies(_ATTEMPTS[2], 3, {"Book B": 1}, _DECIDED_CLOCK),
        ),
        finished=1,
    ),
    "Decide": database.Decide((Decision(_ATTEMPTS[0], commit=True, position=1, clock=_DECIDED_CLOCK),)),
    "RaiseEpoch": database.RaiseEpoch(0, "order_executor_1", "a1"),
    "RecordDecisions": database.RecordDecisions(_EPOCH, tuple(DECISION_COMMANDS.values())[:2]),
    "Restock": database.Restock(_FIRST, 1, {"Book A": 2}, _DECIDED_CLOCK),
    "RecordDecisions of three participants": database.RecordDecisions(_EPOCH, (decisions.RecordDecision(_OF_THREE),)),
    "WriteAll": database.WriteAll(
        {"book:Book C": "{}", "stock:Book C": 3, "price:Book C": 900}, RequestId("client-1", 2)
    ),
    "Transact": database.Transact(
        (LoggedOperation("book:Book C", '{"title":"Book Sea"}', None, 1), LoggedOperation("stock:Book C", add=-1)),
        RequestId("client-1", 3),
    ),
    "Restock for one refund": database.Restock(_FIRST, 1, {"Book A": 1}, _DECIDED_CLOCK, _REFUND_ID),
    "Transact with a cause": database.Transact(
        (LoggedOperation("stock:Book B", add=-3),),
        RequestId("client-1", 4),
        MovementCause(MovementKind.COUNT, 1_800_000_000_000, "Ada"),
    ),
    "Prepare with exceptions": database.Prepare((), Watermark(9, (3,))),
    "RecordDecisions with exceptions": database.RecordDecisions(
        _EPOCH, (decisions.PublishFinished(Watermark(9, (7,))),)
    ),
}

_FOURTH = Attempt("d" * 32, 4, 2)
_CHARGE = Charge(4_998, _CARD)
# The payment service stores a (participant record, payment) pair for each order. Each sample is one such pair.
PAYMENTS: Final[tuple[tuple[Record[Charge], CardPayment | None], ...]] = (
    (
        Record(_ATTEMPTS[0], Phase.COMMITTED, 1, confirmation_code="PAY-1", history=_HISTORY),
        CardPayment(_ATTEMPTS[0], CardPaymentState.CAPTURED, _CHARGE, "PAY-1"),
    ),
    (
        Record(_ATTEMPTS[1], Phase.DECLINED, 2, reasons=(Reason("payment_declined", "The payment was declined."),)),
        CardPayment(_ATTEMPTS[1], CardPaymentState.DECLINED, _CHARGE),
    ),
    (Record(_ATTEMPTS[2], Phase.ABORTED, 0), None),
    (
        Record(_FOURTH, Phase.COMMITTED, 4, confirmation_code="PAY-4"),
        CardPayment(_FOURTH, CardPaymentState.REFUNDED, _CHARGE, "PAY-4", "REF-4"),
    ),
    (
        Record(
            Attempt("e" * 32, 4, 1), Phase.PREPARED, 5, Charge(990, PaymentInstrument(PaymentMethod.STRIPE, "", ""))
        ),
        None,
    ),
)
FINISHED_BELOW: Final = 1
_GATEWAY = SimulatedGateway("seed", None, 0.0)
_ACCOUNT = Charge(900, PaymentInstrument(PaymentMethod.BANK_TRANSFER, "", "4321"))
PAYMENT_COMMANDS: Final = {
    change.__struct_config__.tag: payment.Command(_GATEWAY, change)
    for change in (
        payment.PreparePayment(
            (
                payment.ChargedOrder(_ATTEMPTS[0], 2, _CHARGE, _DECIDED_CLOCK),
                payment.ChargedOrder(_ATTEMPTS[1], 3, _ACCOUNT),
                payment.ChargedOrder(_ATTEMPTS[2], 4, _CHARGE),
            ),
            finished=1,
        ),
        payment.Decide((Decision(_ATTEMPTS[0], commit=True, position=2, clock=_DECIDED_CLOCK),)),
        payment.RefundPayment(_FIRST, 4_998, _DECIDED_CLOCK),
        payment.RestorePayments(Commits((Commit(_FOURTH, 5, _CHARGE, "PAY-4", "REF-4"),), finished=3)),
        payment.FinishRebuild(),
        payment.LimitPayments(50_000),
    )
} | {"Prepare with exceptions": payment.Command(_GATEWAY, payment.PreparePayment((), Watermark(5, (4,))))}

RAFT_CONFIGURATION: Final = Configuration({"node_1": "node_1:50054", "node_2": "node_2:50054"}, {"node_3": "n:1"})
RAFT_SNAPSHOT: Final = RaftSnapshot(2, 1, RAFT_CONFIGURATION.encoded(), b"the state of a machine")
RAFT_SNAPSHOT_BY_VERSION: Final = {1: RAFT_SNAPSHOT, 2: replace(RAFT_SNAPSHOT, founding_id=2**62 + 1)}
RAFT_ENTRIES: Final = (
    LogEntry(1, 1, LogEntryKind.NO_OP, b""),
    LogEntry(2, 1, LogEntryKind.CONFIGURATION, RAFT_CONFIGURATION.encoded()),
    LogEntry(3, 2, LogEntryKind.NO_OP, b""),
    LogEntry(4, 2, LogEntryKind.COMMAND, b"a command"),
)
RAFT_HARD_STATE: Final = HardState(2, "node_1")

ETCD_LEADER: Final = EtcdLeader("node_1", "node_1:50054")
ETCD_TERM: Final = 7
# A pair: (log index of the first command, commands).
ETCD_COMMANDS: Final = (3, (b"a command", b"another"))
ETCD_SNAPSHOT: Final = SnapshotPointer(2, 1)
ETCD_CHUNK: Final = b"the state of a machine"

BOOK_DETAILS: Final = {
    "Solaris": BookDetails("Stanisław Lem", 1961, ("science fiction",), "A planet that thinks.", "9780156027601"),
    "Emma": BookDetails("Jane Austen", removed=True),
    "Atlas": BookDetails(),
    "Dune [0123abcd]": BookDetails(
        title="Dune",
        sku="U2",
        format="Paperback",
        condition="Used",
        publisher="Gull Press",
        language="English",
        location="B4",
        cover="ab" * 16,
        counted=0,
    ),
}

SHOP_SETTINGS: Final = ShopSettings(
    name="Bücher am Fluss",
    email="post@fluss.example",
    phone="+41 44 000 00 00",
    address="Uferweg 3\n8001 Zürich",
    url="https://fluss.example",
    currency="CHF",
    locale="de-CH",
    time_zone="Europe/Zurich",
    texts=Texts("Terms.\n\nMore terms.", "Returns.", "Privacy."),
    tax=Tax("2.6", {"DE": "7"}),
    delivery=(DeliveryOption("Post", ("CH", "LI"), 700, 50, 8000), DeliveryOption("Abholung", collect=True)),
    stripe=Stripe(40),
    prepayment=Prepayment("Bücher am Fluss", "CH9300762011623852957", "POFICHBEXXX", "Konto 1", 10),
    on_collection=OnCollection(5),
    unpaid_limits=UnpaidLimits(5, 10, 200),
)
SHOP_SETTINGS_BY_VERSION: Final = {
    1: SHOP_SETTINGS,
    2: replace(
        SHOP_SETTINGS,
        tax=Tax("2.6", {"DE": "7", "*": "0"}, "CHE-123.456.789 MWST", "CH"),
        pause=Pause(active=True, message="Ferien bis 14. August.\nBis bald!"),
    ),
    3: replace(
        SHOP_SETTINGS,
        texts=Texts("Terms.", about="Über uns.", legal_notice="Impressum."),
        delivery=(DeliveryOption("Post", ("CH",), 700, time="2–4 Werktage"),),
        logo=base64.b64decode(
            "iVBORw0KGgoAAAANSUhEUgAAAAIAAAABCAIAAAB7QOjdAAAAD0lEQVR4nGOUj/FlYGAAAAPIAMpEaSMgAAAAAElFTkSuQmCC"
        ),
        accent="#1f5c4d",
        welcome="Grüezi!",
        opening_hours="Di–Fr 9–18 Uhr\nSa 9–16 Uhr",
        featured=("own-0123456789abcdef01234567",),
    ),
}
SHOP_SETTINGS_BY_VERSION[4] = replace(
    SHOP_SETTINGS_BY_VERSION[3],
    delivery=(DeliveryOption("Post", ("CH",), 700, time="2–4 Werktage", flat_from_cents=3500, flat_price_cents=1),),
    notice=ShopNotice(
        "Gewährleistung",
        "Zwei Jahre.",
        base64.b64decode(
            "iVBORw0KGgoAAAANSUhEUgAAAlgAAAABCAIAAACNGkedAAAAGUlEQVR42mNkMJ7J"
            "MApGwSgYBaNgFIxUAACnWADOxy8oLQAAAABJRU5ErkJggg=="
        ),
    ),
    publishers=(Publisher("S. Fischer", "Uferweg 8\n8032 Zürich", "info@fischer.example"),),
)
SHOP_SETTINGS_BY_VERSION[5] = replace(
    SHOP_SETTINGS_BY_VERSION[4], tax=replace(SHOP_SETTINGS_BY_VERSION[4].tax, note="Kleinunternehmer nach § 19 UStG.")
)
