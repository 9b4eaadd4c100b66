"""Events in an order's history, and a check of the messages that they cause."""

import html
import re
from typing import Any

from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bookings import Booking, Payment
from bookstore.shop.rules.changes.customer import CloseWithdrawals, SendLink, Withdraw
from bookstore.shop.rules.changes.fulfilment import Pack, Ship
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.mail import MailKind
from bookstore.shop.rules.record.shop_record import SentMark, ShopRecord
from bookstore.shop.rules.record.withdrawal import Statement, statement_owner
from tests.support.mail.examples import DAY_MS, DELIVERY, ORDER_ID, ORDERED_AT_MS, SEALER, SHOP, mail_at, order_of
from tests.support.mail_server import ReceivedMail
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import MemoryQueue
from utils.domain.delivery import Delivery
from utils.domain.order import Address, PaymentMethod, Seller

CARD, STRIPE, PREPAYMENT = PaymentMethod.CARD, PaymentMethod.STRIPE, PaymentMethod.PREPAYMENT
OPENED = events.Opened("cs_1", "https://pay.example/cs_1")
PAID = (OPENED, events.Received(3_590, "cs_1", "pi_1"))
ONE_EMMA = events.Refund("one", "Olga", "A rude customer", copies={"emma": 1})
COLLECTION = replace(DELIVERY, collect=True, shipping_method="Collection", address=Address("", "", "", "", ""))
SENT = SentMark("Olga", "list-1", ORDERED_AT_MS + 2 * DAY_MS)
ID = words.order_id(1)
IN_FULL = Payment("all", 3_590)
STATEMENT = Statement("A. Reader", "Only Emma & <b>not</b> the other.", "typed@example.net")


def reported(state: RefundState) -> events.RefundReported:
    return events.RefundReported(state, events.refund_id_of(ORDER_ID, "one"), "re_1", detail="The card is closed.")


def expect(mail: ReceivedMail, *phrases: str, never: tuple[str, ...] = ()) -> None:
    """Checks what a reader sees, in both forms of the message."""
    for body in (mail.text, html.unescape(re.sub(r"<[^>]*>", " ", mail.html))):
        seen = " ".join(body.replace(": ", " ").split())
        assert [phrase for phrase in phrases if phrase not in seen] == [], seen
        assert [phrase for phrase in never if phrase in seen] == [], seen


class Order:
    """An order for £35.90 of 1 July 2026, which is due on 8 July. Each change happens a day after the last."""

    def __init__(self, method: str = "prepayment", delivery: Delivery = DELIVERY, **terms: Any) -> None:
        self._queue, self.now_ms = MemoryQueue(), ORDERED_AT_MS
        order = order_of(PaymentMethod(method), ID)
        order = replace(order, terms=replace(order.terms, **{"seller": Seller()} | terms))
        self._queue.commit(replace(words.enqueue(1), order=order, delivery=SEALER.seal(delivery.encoded(), ID)))
        self._queue.commit(words.complete(words.approved(1)))

    @property
    def record(self) -> ShopRecord:
        return self._queue.machine.record(ID)

    def then(self, *changes: Any) -> "Order":
        for change in changes:
            self.now_ms += DAY_MS
            if change == "ready":
                command = words.change(ID, Pack("list"), self.now_ms, "Olga")
            elif change in ("shipped", "collected"):
                command = words.change(ID, Ship("list", is_collected=change == "collected"), self.now_ms, "Olga")
            elif change == "link":
                command = words.change(ID, SendLink(), self.now_ms)
            elif change == "erased":
                command = words.change(ID, Erase())
            elif change == "dealt with":
                command = words.change(ID, CloseWithdrawals(1), self.now_ms, "Olga")
            elif isinstance(change, Statement):
                sealed = SEALER.seal(change.encoded(), statement_owner(ID))
                command = words.change(ID, Withdraw(True, str(self.now_ms), sealed), self.now_ms)
            else:
                command = words.on_bill(ID, change, self.now_ms, "Olga" if isinstance(change, Booking) else "")
            before = self.record
            self._queue.commit(command)
            assert self.record != before, change
        return self

    def repaid(self) -> "Order":
        refund_id = self.record.bill.refunds[-1].refund_id
        return self.then(events.RefundReported(RefundState.OWED, refund_id), events.Repaid((refund_id,)))

    def refund(self, book: str) -> "Order":
        return self.then(events.Refund(book, copies={book: 1})).repaid()

    def mail(self, kind: MailKind, which: int = -1, **settings: Any) -> ReceivedMail:
        numbers = [number for number, mail in enumerate(self.record.mails) if mail.kind is kind]
        return mail_at(self.record, numbers[which], replace(SHOP, **settings))
