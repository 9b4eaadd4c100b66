"""Makes up a long log of the queue, with every command that a released version had."""

import random
from collections.abc import Iterator

from msgspec.structs import replace

from order_queue.shop import commands, log_format
from order_queue.shop.machine import ShopMachine
from order_queue.shop.released import commands as old
from shop_rules.billing import bill_events as events, bookings
from shop_rules.changes.fulfilment import Pack, Ship
from shop_rules.changes.money import EditBill, RefundAll, ReportOnBill
from shop_rules.changes.personal_data import digest
from shop_rules.record.bill import Bill, RefundState
from shop_rules.record.disputes import Case, DisputeState
from shop_rules.record.mail import MailState
from shop_rules.record.order_record import OrderRecord, Ready, Sent
from shop_rules.record.withdrawal import Withdrawal
from tests.support.order_queue import words
from utils.domain.order import PaymentMethod, Reason, Seller, Tender

_BOUNDS = commands.Bounds(10**6, 10**6)
_METHODS = (PaymentMethod.STRIPE, PaymentMethod.STRIPE, PaymentMethod.PREPAYMENT, PaymentMethod.ON_COLLECTION)


def _in_format_14(command: old.Change) -> log_format.LoggedCommand:
    # Format 14 has no erasure that keeps the texts.
    return command if type(command) is old.ErasePersonalData else old.upgraded(command)


class ReleasedLog:
    """`version` is the release's format. Today's state machine follows the log, so that most commands take effect."""

    def __init__(self, version: int, seed: int) -> None:
        self.entries: list[bytes] = []
        self._version, self._random, self._machine = version, random.Random(seed), ShopMachine()
        self._archive: dict[str, OrderRecord] = {}

    def add_order(self, number: int, *, opens_ledger: bool) -> None:
        choose, order_id = self._random.choice, words.order_id(number)
        if self._version >= 17 and opens_ledger and self._machine.active_level < self._version:
            self._append(log_format.activation(self._version))
        order = words.order(number, 2)
        if self._version >= 8 and number % 5:
            order = replace(words.billed(number, choose(_METHODS)), tax_cents=500, tax_percent="20")
            order = replace(order, review_reasons=choose([(), (), (), (Reason("odd", "Odd."),)]))
            if opens_ledger and self._version >= 12:
                tender = choose([None, Tender.TERMINAL]) if order.instrument.method is _METHODS[-1] else None
                terms = replace(order.terms, seller=Seller("1 Quay"), tender=tender, operator="ada" if tender else "")
                order = replace(order, terms=terms)
        self._add(commands.Enqueue(order, bytes(32), _BOUNDS, delivery=b"sealed" if self._version >= 6 else b""))
        self._add(words.complete(words.approved(number) if number % 31 else words.rejected(number)))
        if order.instrument.method.is_hosted:
            self._add(old.ChangeBill(order_id, events.Opened("cs_1", "https://pay.example", 1), self._at_ms))
        if order.terms and number % 3:
            paid = events.Received(order.amount_cents, "cs_1" if order.instrument.method.is_hosted else "")
            self._add(old.ChangeBill(order_id, paid, self._at_ms))
        if self._version >= 14 and order.instrument.method.is_hosted and opens_ledger and number % 2:
            self._lose_a_dispute(order_id)
        for _ in range(choose([3, 10, 25])):
            record = self._machine.record(order_id) or self._archive[order_id]
            change = choose(list(self._changes(record, opens_ledger)))
            is_change = isinstance(change, old.Change) and not isinstance(change, old.CompleteRefund)
            if is_change and self._machine.is_evicted(order_id):
                change = replace(change, archived=record)
            if is_change and self._version >= 14 and opens_ledger:
                change = _in_format_14(change)
            self._add(change)
            if self._version >= 6 and self._random.random() < 0.05:
                self._evict()

    def _lose_a_dispute(self, order_id: str) -> None:
        """Format 15 has changed what follows a loss, so it must not be left to chance."""
        lost = events.Disputed("dp_1", DisputeState.LOST, self._random.choice([1_000, 2_999]), Case.CHARGEBACK)
        then = self._random.choice([Ship("monday"), Pack("monday"), RefundAll("Lost.", restock=True)])
        for change in (ReportOnBill(lost), EditBill(events.Release(("dp_1 lost", "review"))), then):
            self._add(commands.ChangeOrder(order_id, change, self._at_ms, "ada"))

    @property
    def _at_ms(self) -> int:
        return 1_900_000_000_000 + 400_000 * len(self.entries)

    def _add(self, command: log_format.LoggedCommand) -> None:
        data = log_format.encode(command)
        # The first release has some of version 6's commands, under a lower number.
        if self._version < 6 and isinstance(command, commands.QueueCommand | old.CompleteRefund | old.RequestRefund):
            data = bytes([self._version]) + data[1:]
        if data[0] <= self._version:
            self._append(data)

    def _append(self, data: bytes) -> None:
        self.entries.append(data)
        self._machine.apply(len(self.entries), data)

    def _evict(self) -> None:
        self._archive |= {record.order_id: record for record in self._machine.first_unrecorded(10**6)}
        self._add(commands.MarkRecorded(len(self.entries)))
        # The snapshot has only the ids of evicted orders, so most orders stay.
        self._add(commands.Evict(len(self.entries), 1))

    def _changes(self, record: OrderRecord, opens_ledger: bool) -> Iterator[log_format.LoggedCommand]:
        choose, order_id, at_ms = self._random.choice, record.order_id, self._at_ms
        before, mail = digest(choose([record.delivery, record.note])), self._random.randrange(len(record.mails) + 1)
        sent = Sent("ada", "monday", at_ms, tracking_url=choose(["", "RR1"]), is_collected=choose([False, True]))
        yield old.RequestRefund(order_id, "ada", "Lost.", choose([False, True]), at_ms, _BOUNDS)
        yield old.CompleteRefund(order_id, "REF-1")
        yield from [old.MarkSent(order_id, sent, _BOUNDS)] * 3
        yield old.TakeBackSent(order_id, _BOUNDS, packing_list=choose(["", "tuesday"]))
        yield old.MarkReady(order_id, choose([None, Ready("ada", "monday", at_ms)]), _BOUNDS)
        yield choose([old.ErasePersonalData, old.EraseWithTexts])(order_id, _BOUNDS)
        yield choose([old.CorrectDelivery, old.SetNote])(order_id, before, choose([b"one", b"two"]), _BOUNDS)
        yield old.CorrectContact(order_id, before, b"three", _BOUNDS, customer_hash=order_id)
        yield old.FinishMail(order_id, mail, choose([MailState.SENT, MailState.UNDELIVERABLE]))
        yield choose([old.SendMailAgain(order_id, mail, _BOUNDS), old.SendLink(order_id, at_ms)])
        yield old.AddWithdrawal(order_id, Withdrawal(at_ms, choose([False, True, True]), choose("ab"), b"words"))
        yield old.CloseWithdrawals(order_id, choose([1, 2]), at_ms, "ada", _BOUNDS)
        if (bill := record.bill) is None:
            return
        yield from (old.ChangeBill(order_id, event, at_ms, operator="ada") for event in self._requests(bill))
        yield from (old.ChangeBill(order_id, event, at_ms) for event in self._reports(bill))
        if opens_ledger:
            yield commands.ClosePeriod(at_ms + 1_000_000)
            for booking in (
                bookings.Payment(choose("abc"), choose([500, 2_999, 3_100]), choose([None, *Tender])),
                *(bookings.Reversal(self._random.randint(1, len(record.entries) + 1)) for _ in range(3)),
                *(bookings.Settlement(bill.difference_cents, repay) for repay in (False, False, True)),
            ):
                yield old.AddBooking(order_id, booking, at_ms, "ada")

    def _requests(self, bill: Bill) -> Iterator[events.BillEvent]:
        choose = self._random.choice
        yield events.Received(choose([1_000, 2_999, 3_500]))
        yield events.Cancel()
        yield events.Refund(choose("abc"), "ada", "Torn.", True, {"Book A": 1}, choose([None, 0, 700]))
        yield events.Refund(choose("de"), "ada", "Late.", amount_cents=choose([300, 2_999]))
        yield from [events.Repaid(tuple(refund.refund_id for refund in bill.refunds))] * 2
        yield events.Release(tuple(notice.key for notice in bill.notices))

    def _reports(self, bill: Bill) -> Iterator[events.BillEvent]:
        choose = self._random.choice
        yield choose([events.Withdraw(), events.CustomerCancel(), events.NotOpened(choose(["", "No key."]))])
        yield events.Expired(bill.session_id)
        yield events.Restocked(choose(["", *(refund.refund_id for refund in bill.refunds)]))
        for refund in bill.refunds[-2:]:
            yield from [events.RefundReported(RefundState.OWED, refund.refund_id)] * 2
        if not bill.session_id:
            return
        yield events.Received(choose([2_999, 2_000]), choose(["cs_1", "cs_1", "cs_2"]), "pi_1")
        yield events.Noticed(choose(["dp_1", "other"]), "Look at this.")
        for _ in range(3):
            state = choose([DisputeState.OPEN, DisputeState.LOST, DisputeState.WON])
            yield events.Disputed(choose(["dp_1", "du_2"]), state, choose([0, 1_000, 2_999, 3_200]))
            refund_id = choose(["", *(refund.refund_id for refund in bill.refunds)])
            report = events.RefundReported(choose(list(RefundState)[1:-1]), refund_id, choose(["re_1", "re_2"]), 300)
            yield choose([report, report, replace(report, obstacle=choose(list(events.Obstacle)))])
