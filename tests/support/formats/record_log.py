"""Records a long log of the queue with a release's own code: `python -m tests.support.formats.record_log --help`.

This module only makes up the commands. The release encodes and applies them (log_writer.py). Its log passes through
the earlier formats, like that of a shop which has been upgraded again and again.
"""

import argparse
import random
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands, log_format, old_formats as old
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing import bill_events as events, bookings
from bookstore.shop.rules.changes.fulfilment import Pack, ReturnUnpaid, Ship
from bookstore.shop.rules.changes.money import EditBill, FinishRefund, KeepRest, RecordBooking, RefundAll, ReportOnBill
from bookstore.shop.rules.changes.personal_data import EraseAll, digest
from bookstore.shop.rules.record.bill import Bill, RefundState
from bookstore.shop.rules.record.disputes import Case, Details, DisputeState
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ReadyMark, SentMark, ShopRecord
from bookstore.shop.rules.record.withdrawal import Withdrawal
from order_queue import queue_commands
from tests.support.formats.recorded_logs import RecordedLog, save
from tests.support.order_queue import words
from tests.support.released import released_code
from utils.domain.order import PaymentMethod, QueuedOrder, Reason, Seller, Tender

_BOUNDS = queue_commands.Bounds(10**6, 10**6)
_METHODS = (PaymentMethod.STRIPE, PaymentMethod.STRIPE, PaymentMethod.PREPAYMENT, PaymentMethod.ON_COLLECTION)
# The last version without a ledger.
_BEFORE_LEDGER = 11
# To the state machine, an encrypted text is one more string.
_SEALED = "sealed:queue/c2VjcmV0"


class _Shop:
    """Makes up a shop's commands. Today's state machine follows the log, so that most of them take effect."""

    def __init__(self, write: Callable[[bytes], bytes], newest_version: int, seed: str) -> None:
        """`write` returns the release's entry for a command, or nothing if the release has no such command."""
        self.entries: list[bytes] = []
        self._write = write
        self._newest_version = newest_version
        self._version = 0
        self._random = random.Random(seed)
        self._machine = ShopMachine()
        self._archive: dict[str, ShopRecord] = {}

    def run(self, orders: int) -> None:
        """The newest format gets the second half of the orders, and the earlier ones share the first."""
        earlier = [min(self._newest_version, _BEFORE_LEDGER), *range(13, self._newest_version)]
        for number in range(1, orders + 1):
            stage = 2 * number * len(earlier) // orders
            self._upgrade(earlier[stage] if stage < len(earlier) else self._newest_version)
            self._add_order(number)
            if number % 20 == 0:
                self._add_other_commands(number, orders)

    def _upgrade(self, version: int) -> None:
        if version > self._version and version >= 16 and self._newest_version >= 17:
            self._append(log_format.activation(version))
        self._version = version

    def _add_order(self, number: int) -> None:
        order = self._order(number)
        order_id, is_hosted = order.order_id, order.instrument.method.is_hosted
        self._add(queue_commands.Enqueue(order, bytes(32), _BOUNDS, delivery=b"sealed"))
        self._add(words.complete(words.approved(number) if number % 31 else words.rejected(number)))
        if is_hosted:
            self._add(old.ChangeBill(order_id, events.Opened("cs_1", "https://pay.example", 1), self._at_ms))
        if order.terms and number % 3:
            paid = events.Received(order.amount_cents, "cs_1" if is_hosted else "")
            self._add(old.ChangeBill(order_id, paid, self._at_ms))
        if self._version >= 14 and order.terms and number % 2:
            self._add_rare_changes(order)
        for _ in range(self._random.choice([3, 10, 25])):
            record = self._machine.record(order_id) or self._archive[order_id]
            change = self._random.choice([*self._changes(record), *self._changes_since_15(record)])
            if hasattr(change, "archived") and self._machine.is_evicted(order_id):
                change = replace(change, archived=record)
            self._add(change)
            if self._version >= 6 and self._random.random() < 0.05:
                self._evict()

    def _order(self, number: int) -> QueuedOrder:
        choose = self._random.choice
        code = choose(["", _SEALED if self._version >= 17 else "ADA-40"])
        if self._version < 8 or number % 5 == 0:
            return replace(words.order(number, 2), discount_code=code)
        order = replace(words.billed(number, choose(_METHODS)), tax_cents=500, tax_percent="20", discount_code=code)
        order = replace(order, review_reasons=choose([(), (), (), (Reason("odd", "Odd."),)]))
        if self._version <= _BEFORE_LEDGER:
            return order
        tender = choose([None, Tender.TERMINAL]) if order.instrument.method is PaymentMethod.ON_COLLECTION else None
        seller = Seller("1 Quay", note=choose(["", "No VAT."]) if self._version >= 15 else "")
        edition = {13: 0, 14: 1, 15: 2, 16: 2}.get(self._version, 3)
        terms = replace(order.terms, seller=seller, tender=tender, operator="ada" if tender else "", edition=edition)
        return replace(order, terms=terms)

    def _add_rare_changes(self, order: QueuedOrder) -> None:
        """These need a certain sequence, so they must not be left to chance."""
        choose = self._random.choice
        if order.instrument.method.is_hosted:
            # Format 15 has changed what follows a lost dispute.
            lost = events.Disputed("dp_1", DisputeState.LOST, choose([1_000, 2_999]), Case.CHARGEBACK)
            then = choose([Ship("monday"), Pack("monday"), RefundAll("Lost.", restock=True)])
            changes = [ReportOnBill(lost), EditBill(events.Release(("dp_1 lost", "review"))), then]
        elif self._version >= 15 and choose([False, True]):
            refund = events.Refund("all", "ada", "Torn.", True, {"Book A": 2}, 2_000)
            changes = [EditBill(refund), KeepRest(order.amount_cents - 2_000)]
        else:
            changes = [Ship("monday"), *(RecordBooking(bookings.Reversal(entry)) for entry in (1, 2)), ReturnUnpaid()]
        for change in changes:
            self._add(commands.ChangeOrder(order.order_id, change, self._at_ms, "ada"))

    def _add_other_commands(self, number: int, orders: int) -> None:
        self._add(words.rejection(orders + number, bounds=_BOUNDS))
        self._add(commands.SetLive(number % 100 == 0))
        self._add(commands.MarkEventsRead(self._at_ms))
        # This order stays pending.
        self._add(words.enqueue(2 * orders + number, bounds=_BOUNDS))
        if self._version >= 15:
            self._add(commands.ReopenPeriod(self._at_ms))
            self._add(queue_commands.Resume(self._machine.last_command + 1_000, f"S{number}", self._machine.test_below))
            evicted = [record for record in self._archive.values() if self._machine.is_evicted(record.order_id)]
            self._add(commands.Adopt(tuple(evicted[-2:]), (words.order_id(3 * orders + number),)))

    @property
    def _at_ms(self) -> int:
        return 1_900_000_000_000 + 400_000 * len(self.entries)

    def _add(self, command: log_format.LoggedCommand) -> None:
        # Format 14 has no erasure that keeps the texts, and it still wrote CompleteRefund.
        is_replaced = isinstance(command, old.Change) and type(command) not in (
            old.ErasePersonalData,
            old.CompleteRefund,
        )
        if is_replaced and self._version >= 14:
            command = old.upgraded(command)
        if isinstance(command, commands.ChangeOrder) and self._machine.format < 15 <= self._version:
            command = replace(command, starts_timelines=True)
        self._append(log_format.COMMAND.encode(command, version=self._version))

    def _append(self, data: bytes) -> None:
        if entry := self._write(data):
            self.entries.append(entry)
            self._machine.apply(len(self.entries), entry)

    def _evict(self) -> None:
        self._archive |= {record.order_id: record for record in self._machine.first_unrecorded(10**6)}
        self._add(queue_commands.MarkRecorded(self._machine.last_command))
        # The snapshot has only the ids of evicted orders, so most orders stay.
        self._add(queue_commands.Evict(self._machine.last_command, 1))

    def _changes_since_15(self, record: ShopRecord) -> Iterator[commands.ChangeOrder]:
        choose = self._random.choice
        changes = []
        if self._version >= 15:
            changes.append(FinishRefund("REF-1"))
        if self._version >= 15 and record.bill and record.bill.session_id:
            for state in DisputeState:
                details = Details(self._at_ms, "fraudulent", self._at_ms + 1, is_appeal=choose([False, True]))
                disputed = events.Disputed("dp_1", state, choose([1_000, 2_999]), choose(list(Case)), details=details)
                changes.append(ReportOnBill(disputed))
        if self._version >= 16:
            changes += [EraseAll()] * 2
        if self._version >= 17:
            changes += [Ship("monday", _SEALED), RefundAll(_SEALED, restock=False)]
        return (commands.ChangeOrder(record.order_id, change, self._at_ms, "ada", _BOUNDS) for change in changes)

    def _changes(self, record: ShopRecord) -> Iterator[log_format.LoggedCommand]:
        choose, order_id, at_ms = self._random.choice, record.order_id, self._at_ms
        before, mail = digest(choose([record.delivery, record.note])), self._random.randrange(len(record.mails) + 1)
        sent = SentMark("ada", "monday", at_ms, tracking_url=choose(["", "RR1"]), is_collected=choose([False, True]))
        yield old.RequestRefund(order_id, "ada", "Lost.", choose([False, True]), at_ms, _BOUNDS)
        yield old.CompleteRefund(order_id, "REF-1")
        yield from [old.MarkSent(order_id, sent, _BOUNDS)] * 3
        yield old.TakeBackSent(order_id, _BOUNDS, packing_list=choose(["", "tuesday"]))
        yield old.MarkReady(order_id, choose([None, ReadyMark("ada", "monday", at_ms)]), _BOUNDS)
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
        if self._version > _BEFORE_LEDGER:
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


def record(commit: str, version: int, orders: int, code: Path) -> RecordedLog:
    """`code` is the folder with the release's packages."""
    script = [sys.executable, "-c", Path(__file__).with_name("log_writer.py").read_text()]
    with subprocess.Popen(script, cwd=code, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as release:

        def write(command: bytes) -> bytes:
            print(command.hex(), file=release.stdin, flush=True)
            return bytes.fromhex(release.stdout.readline())

        shop = _Shop(write, version, seed=commit)
        shop.run(orders)
        snapshot, _ = release.communicate()
    assert release.returncode == 0, "the release has failed"
    return RecordedLog(commit, version, shop.entries, bytes.fromhex(snapshot))


def main() -> None:
    parser = argparse.ArgumentParser(description="Adds a release's log to tests/support/formats/logs.")
    parser.add_argument("release", help="such as 3.0")
    parser.add_argument("commit")
    parser.add_argument("version", type=int, help="the newest version of its queue's commands")
    parser.add_argument("--orders", type=int, default=400)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="bookstore-") as directory:
        code = released_code(Path(directory), ".", ":!tests", ":!docs", commit=arguments.commit)
        save(arguments.release, record(arguments.commit, arguments.version, arguments.orders, code))


if __name__ == "__main__":
    main()
