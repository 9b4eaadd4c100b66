"""Compares the real queue's ledger with a model of the owner's bank statements and files."""

from collections import Counter
from collections.abc import Callable
from typing import Any

from hypothesis import strategies as st

from order_queue import commands
from tests.support.order_queue import MemoryQueue
from utils.domain import audit, bill_events as events, bookings
from utils.domain.bill import OWED, RETURNED, BillState, DisputeState, RefundState
from utils.domain.entries import Entry, EntryKind, balance_cents
from utils.domain.ledger import entries_of, is_simulated
from utils.domain.order import Tender
from utils.domain.order_record import OrderRecord
from utils.pb.fulfilment_pb2 import SumSalesRequest

MONTH_MS = 30 * 86_400_000
# 2001-09-09. A period can be closed only once it has ended on the leader's real clock.
START_MS = 10**12
# These deeds move no copies.
DEEDS = ("pay", "pay", "type_a_total", "reverse", "reverse", "settle", "answer_a_refund", "repay", "dispute")


def deeds(*further: str) -> st.SearchStrategy[tuple[str, int]]:
    """A method of Accountant, and the number from which it makes its choices."""
    return st.tuples(st.sampled_from((*DEEDS, *further)), st.integers(0, 11))


class Accountant:
    def __init__(self, queue: MemoryQueue, run: Callable[[Any], Any]) -> None:
        self.queue, self.run, self.month, self.changes = queue, run, 0, 0
        # The money that has come in, and that has gone out, by order id.
        self.received: Counter[str] = Counter()
        self.returned: Counter[str] = Counter()
        self.charged_back: Counter[str] = Counter()
        self.filed: dict[str, tuple[Entry, ...]] = {}
        self.reports: list[Any] = []

    @property
    def now_ms(self) -> int:
        """Every third change comes from a leader whose clock is still in the previous month."""
        return START_MS + max(0, self.month - (self.changes % 3 == 0)) * MONTH_MS + self.changes

    def do(self, order_id: str, deed: str, pick: int) -> None:
        getattr(self, deed)(self.queue.machine.record(order_id), pick)

    def pay(self, record: OrderRecord, pick: int) -> None:
        due = record.bill.amount_cents
        amount = (max(1, due - self.received[record.order_id]), due - 15, due * 100, due)[pick % 4]
        if record.bill.session_id:
            self.happens(record, events.Received(due, record.bill.session_id, "pi_1"))
        elif self.happens(record, bookings.Payment(str(self.changes), amount, list(Tender)[pick % 3])):
            self.received[record.order_id] += amount

    def type_a_total(self, record: OrderRecord, pick: int) -> None:
        self.happens(record, events.Received((record.bill.amount_cents, 0, 700, 130_000)[pick % 4]))

    def reverse(self, record: OrderRecord, pick: int) -> None:
        entries = entries_of(record)
        if entries and self.happens(record, bookings.Reversal(number := len(entries) - pick % len(entries))):
            entry = entries[number - 1]
            assert number in {one.reverses for one in self.queue.machine.record(record.order_id).entries}
            self.received[record.order_id] -= entry.amount_cents * (entry.kind is EntryKind.PAYMENT)
            self.returned[record.order_id] += entry.amount_cents * (entry.kind is EntryKind.REFUND)

    def settle(self, record: OrderRecord, pick: int) -> None:
        if self.happens(record, bookings.Settlement(record.bill.difference_cents, repay=pick % 2 == 1)):
            bill = self.queue.machine.record(record.order_id).bill
            assert (bill.is_paid, bill.difference_cents) == (True, 0)

    def refund(self, record: OrderRecord, pick: int) -> None:
        self.happens(record, events.Refund(str(self.changes), amount_cents=(None, 333, 1_000)[pick % 3]))

    def cancel(self, record: OrderRecord, _: int) -> None:
        self.happens(record, events.Cancel())

    def answer_a_refund(self, record: OrderRecord, pick: int) -> None:
        bill = record.bill
        if not bill.refunds:
            return
        refund = bill.refunds[pick % len(bill.refunds)]
        if not bill.session_id or bill.is_disputed:
            self.happens(record, events.RefundReported(RefundState.OWED, refund.refund_id, refund.provider_id))
        elif refund.state in (RefundState.REQUESTED, RefundState.SUCCEEDED):
            state = RefundState.FAILED if refund.state in RETURNED else RefundState.SUCCEEDED
            assert self.happens(record, events.RefundReported(state, refund.refund_id, f"re_{refund.refund_id}"))
            self.returned[record.order_id] += refund.amount_cents if state in RETURNED else -refund.amount_cents

    def repay(self, record: OrderRecord, _: int) -> None:
        if owed := record.bill.owed_cents:
            self.happens(record, events.Repaid(tuple(it.refund_id for it in record.bill.refunds if it.state in OWED)))
            self.returned[record.order_id] += owed

    def dispute(self, record: OrderRecord, pick: int) -> None:
        kept = self.received[record.order_id] - self.returned[record.order_id]
        state, amount = list(DisputeState)[pick % 3], kept // (1 + pick % 2)
        if record.bill.session_id and amount > 0 and self.happens(record, events.Disputed("dp_1", state, amount)):
            self.charged_back[record.order_id] = amount if state is DisputeState.LOST else 0

    def end_the_month(self, *_: object) -> None:
        self.reports.append(self.report(self.month))
        self.month += 1
        self.queue.machine.restore(self.queue.machine.snapshot())

    def happens(self, record: OrderRecord, change: events.BillEvent | bookings.Booking) -> bool:
        """Returns whether the order has changed. Each command is repeated, as after a lost response."""
        self.changes += 1
        kind = commands.AddBooking if isinstance(change, bookings.Booking) else commands.ChangeBill
        command = kind(record.order_id, change, self.now_ms, operator="ada")
        first, second = self.queue.commit(command), self.queue.commit(command)
        assert second.record == first.record, "a repeated command has an effect"
        is_new = isinstance(first, commands.Changed) and first.is_new
        if is_new and isinstance(change, events.Received):
            self.received[record.order_id] = change.amount_cents
        return is_new

    def report(self, month: int, months: int = 1) -> Any:
        request = SumSalesRequest(boundaries_ms=[START_MS + (month + later) * MONTH_MS for later in (0, months)])
        return self.run(self.queue.call("SumEntries", request))

    def check(self) -> None:
        records = self.queue.records.values()
        for record in records:
            earlier = self.filed.get(record.order_id, ())
            entries = self.filed[record.order_id] = entries_of(record)
            assert entries[: len(earlier)] == earlier, "an entry has changed"
            if record.bill is not None and not is_simulated(record):
                self.check_order(record, entries)
        assert not audit.misnumbered(entry.document for record in records for entry in record.entries)
        assert [self.report(month) for month in range(self.month)] == self.reports, "a past report has changed"
        real = [one for one in self.report(0, 10_000).sums if not one.is_simulated and EntryKind(one.kind).is_money]
        in_bank = self.received.total() - self.returned.total() - self.charged_back.total()
        assert sum(one.amount_cents for one in real) == in_bank, "the report differs from the bank"

    def check_order(self, record: OrderRecord, entries: tuple[Entry, ...]) -> None:
        bill, order, key = record.bill, record.order, record.order_id
        money = sum(entry.amount_cents for entry in entries if entry.kind.is_money)
        assert money == self.received[key] - self.returned[key] - self.charged_back[key], "it differs from the bank"
        assert not [*audit.check_bill(record), *audit.check_entries(record)]
        sold, tax = money - balance_cents(entries), sum(entry.tax_cents for entry in entries)
        assert sold >= 0 if bill.is_paid else (sold, tax) == (0, 0), "an unpaid order counts as a sale"
        assert abs(tax - order.tax_cents * sold / order.amount_cents) < 2
        unreturned = sum(refund.amount_cents for refund in bill.refunds if refund.state not in RETURNED)
        if bill.state is BillState.DUE:
            assert balance_cents(entries) == bill.received_cents
        elif not self.charged_back[key]:
            assert balance_cents(entries) == unreturned + bill.difference_cents, "money is kept without a sale"
        elif bill.is_paid:
            assert balance_cents(entries) == max(0, unreturned - self.charged_back[key])
        for entry in entries:
            assert bool(entry.document) == (entry.kind in (EntryKind.SALE, EntryKind.CANCELLATION))
