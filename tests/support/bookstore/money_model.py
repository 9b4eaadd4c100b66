"""Compares the real queue's ledger with a model of the owner's bank statements and files."""

import contextlib
import csv
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any
from unittest import mock

from hypothesis import strategies as st
from msgspec import UNSET
from msgspec.structs import replace

from bookstore.shop.connection import Shop
from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.fulfilment import fulfilment_servicer
from bookstore.shop.extensions.order_queue.old_formats import AddBooking, ChangeBill
from bookstore.shop.rules.accounts import audit
from bookstore.shop.rules.accounts.ledger import entries_of, is_simulated
from bookstore.shop.rules.billing import bill_events as events, bookings
from bookstore.shop.rules.changes.money import EditBill, RecordBooking, ReportOnBill
from bookstore.shop.rules.invoices.document import Document, document_of
from bookstore.shop.rules.record.bill import OWED, RETURNED, BillState, RefundState
from bookstore.shop.rules.record.disputes import Case, Details, DisputeState
from bookstore.shop.rules.record.entries import Entry, EntryKind, standing
from bookstore.shop.rules.record.order_states import Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import accounts, counter, exports, ledger_export, reports
from tests.support.bookstore.balances import balance_cents
from tests.support.bookstore.local_queue import ADA
from tests.support.order_queue.in_memory import MemoryQueue
from utils.domain.order import Tender
from utils.settings.schema import ShopSettings

MONTH_MS = 30 * 86_400_000
FIRST_DAY, START_MS = date(2001, 9, 9), 999_993_600_000
LAST_DAY = date(2020, 1, 1)
# These deeds move no copies.
DEEDS = ("pay", "pay", "type_a_total", "reverse", "reverse", "settle", "answer_a_refund", "repay", "dispute")


def deeds(*further: str) -> st.SearchStrategy[tuple[str, int]]:
    """A method of Accountant, and the number from which it makes its choices."""
    return st.tuples(st.sampled_from((*DEEDS, *further)), st.integers(0, 11))


def cents(rows: Iterable[dict[str, str]], column: str) -> int:
    return int(100 * sum(Decimal(row[column] or 0) for row in rows))


def rows_of(file: bytes) -> list[dict[str, str]]:
    return list(csv.DictReader(file.decode("utf-8-sig").splitlines()))


class Accountant:
    """Sends the commands of format 13 until `is_upgraded` is set."""

    def __init__(self, queue: MemoryQueue, shop: Shop, *, is_upgraded: bool = True) -> None:
        self.queue, self.shop, self.is_upgraded, self.month, self.changes = queue, shop, is_upgraded, 0, 0
        # The money that has come in, and that has gone out, by order id.
        self.received: Counter[str] = Counter()
        self.returned: Counter[str] = Counter()
        self.charged_back: Counter[str] = Counter()
        # The furthest state of each order's dispute, and its amount.
        self.disputes: dict[str, tuple[DisputeState, int]] = {}
        self.filed: dict[str, tuple[Entry, ...]] = {}
        self.documents: dict[str, Document] = {}
        # The write-offs of format 13, which have no document, by order id and number.
        self.undocumented: set[tuple[str, int]] = set()
        self.reports: list[Any] = []
        self.checked: object = None
        self.reported: object = None

    @contextlib.contextmanager
    def calendar(self) -> Iterator[None]:
        """Each month's work happens on its first day, so a report closes only the earlier months."""
        with (
            mock.patch.object(fulfilment_servicer, "now_ms", side_effect=lambda: START_MS + self.month * MONTH_MS),
            mock.patch.object(reports, "today", side_effect=lambda _: self.today),
        ):
            yield

    @property
    def today(self) -> date:
        return datetime.fromtimestamp((START_MS + self.month * MONTH_MS) / 1_000, UTC).date()

    @property
    def now_ms(self) -> int:
        """Every third change comes from a leader whose clock is still in the previous month."""
        return START_MS + max(0, self.month - (self.changes % 3 == 0)) * MONTH_MS + self.changes

    def do(self, order_id: str, deed: str, pick: int) -> None:
        getattr(self, deed)(self.queue.machine.record(order_id), pick)

    def pay(self, record: ShopRecord, pick: int) -> None:
        due = record.bill.amount_cents
        amount = (max(1, due - self.received[record.order_id]), due - 15, due * 100, due, 203)[pick % 5]
        if record.bill.session_id:
            self.happens(record, events.Received(due, record.bill.session_id, "pi_1"))
            return
        arrived_at_ms = START_MS + 1 if self.is_upgraded and pick > 7 else UNSET
        if self.happens(record, bookings.Payment(str(self.changes), amount, list(Tender)[pick % 3], arrived_at_ms)):
            self.received[record.order_id] += amount

    def type_a_total(self, record: ShopRecord, pick: int) -> None:
        self.happens(record, events.Received((record.bill.amount_cents, 0, 700, 130_000)[pick % 4]))

    def reverse(self, record: ShopRecord, pick: int) -> None:
        entries = entries_of(record)
        if entries and self.happens(record, bookings.Reversal(number := len(entries) - pick % len(entries))):
            entry = entries[number - 1]
            assert number in {one.reverses for one in self.queue.machine.record(record.order_id).entries}
            self.received[record.order_id] -= entry.amount_cents * (entry.kind is EntryKind.PAYMENT)
            self.returned[record.order_id] += entry.amount_cents * (entry.kind is EntryKind.REFUND)

    def settle(self, record: ShopRecord, pick: int) -> None:
        if self.happens(record, bookings.Settlement(record.bill.difference_cents, repay=pick % 2 == 1)):
            bill = self.queue.machine.record(record.order_id).bill
            assert (bill.is_paid, bill.difference_cents) == (True, 0)

    def refund(self, record: ShopRecord, pick: int) -> None:
        copies, delivery = {"Book A": 1} if pick % 2 else {}, (self.is_upgraded and pick > 5) or UNSET
        amount = (None, 333, 1_000)[pick % 3]
        self.happens(record, events.Refund(str(self.changes), copies=copies, amount_cents=amount, delivery=delivery))

    def cancel(self, record: ShopRecord, _: int) -> None:
        self.happens(record, events.Cancel())

    def answer_a_refund(self, record: ShopRecord, pick: int) -> None:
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

    def repay(self, record: ShopRecord, pick: int) -> None:
        if owed := record.bill.owed_cents:
            tender = list(Tender)[pick % 3] if self.is_upgraded else UNSET
            refund_ids = tuple(it.refund_id for it in record.bill.refunds if it.state in OWED)
            self.happens(record, events.Repaid(refund_ids, tender))
            self.returned[record.order_id] += owed
            added = self.queue.machine.record(record.order_id).entries[len(record.entries) :]
            assert not tender or {it.method for it in added if it.kind is EntryKind.REFUND} == {tender}

    def dispute(self, record: ShopRecord, pick: int) -> None:
        kept = self.received[record.order_id] - self.returned[record.order_id]
        states, known = list(DisputeState), self.disputes.get(record.order_id)
        state, amount = states[pick % 3], kept // (1 + pick % 2)
        # A late or repeated report moves no money at the bank, although it may be the first to show a conversion.
        if is_late := known is not None and states.index(state) <= states.index(known[0]):
            amount = known[1]
        event = events.Disputed("dp_1", state, amount, Case.CHARGEBACK if self.is_upgraded else UNSET)
        if self.is_upgraded and amount == self.received[record.order_id] and pick > 5:
            event = events.Disputed("dp_1", state, amount * (96, 108)[pick > 8] // 100, Case.CHARGEBACK, True)
        if self.is_upgraded and amount > 0 and (pick > 3 or self.queue.machine.format > 14):
            # A late report keeps its time. An appeal makes any later decision count.
            is_late &= state is DisputeState.OPEN or pick < 9
            event = replace(event, details=Details(0 if is_late else self.changes + 1))
        if record.bill.session_id and amount > 0 and self.happens(record, event) and not is_late:
            self.disputes[record.order_id] = state, amount
            self.charged_back[record.order_id] = amount if state is DisputeState.LOST else 0

    def release(self, record: ShopRecord, _: int) -> None:
        self.happens(record, events.Release(tuple(notice.key for notice in record.bill.notices)))

    def end_the_month(self, *_: object) -> None:
        self.month += 1
        self.reports.append(self.report(self.month - 1))
        self.queue.machine.restore(self.queue.machine.snapshot())

    def happens(self, record: ShopRecord, change: events.BillEvent | bookings.Booking) -> bool:
        """Returns whether the order has changed. Each command is repeated, as after a lost response."""
        self.changes += 1
        command = self.command(record.order_id, change)
        first, second = self.queue.commit(command), self.queue.commit(command)
        assert second.record == first.record, "a repeated command has an effect"
        is_new = isinstance(first, commands.Changed) and first.is_new
        if is_new and isinstance(change, events.Received):
            self.received[record.order_id] = change.amount_cents
        added = enumerate(entries_of(first.record)[len(record.entries) :], len(record.entries) + 1)
        if isinstance(change, events.Refund) and self.queue.machine.format > 14 and first.record.order.terms.edition:
            assert all(it.is_credit for it in first.record.entries[len(record.entries) :]), "a refund issues an invoice"
        if not self.is_upgraded:
            self.undocumented |= {(record.order_id, number) for number, it in added if it.kind is EntryKind.WRITE_OFF}
        elif not all(it.kind.is_money for _, it in added):
            assert all(it.document or it.kind.is_money for it in standing(first.record.entries).values())
        return is_new

    def command(self, order_id: str, change: events.BillEvent | bookings.Booking) -> Any:
        if not self.is_upgraded:
            kind = AddBooking if isinstance(change, bookings.Booking) else ChangeBill
            return kind(order_id, change, self.now_ms, operator="ada")
        carrier = (
            RecordBooking
            if isinstance(change, bookings.Booking)
            else ReportOnBill
            if isinstance(change, events.Report)
            else EditBill
        )
        return commands.ChangeOrder(order_id, carrier(change), self.now_ms, "ada")

    def report(self, month: int) -> Any:
        return accounts.period_sums(self.shop, [START_MS + (month + later) * MONTH_MS for later in (0, 1)])

    def check(self) -> None:
        records = list(self.queue.records.values())
        if self.checked == (state := (records, self.month)):
            return
        self.checked, real = state, [record for record in records if record.bill and not is_simulated(record)]
        for record in records:
            earlier = self.filed.get(record.order_id, ())
            entries = self.filed[record.order_id] = entries_of(record)
            assert entries[: len(earlier)] == earlier, "an entry has changed"
        for record in real:
            self.check_order(record, record.entries)
        assert not audit.misnumbered(entry.document for record in records for entry in record.entries)
        # Reports, which are the slowest part, read only the entries and the calendar.
        if self.reported != (ledger := (dict(self.filed), self.month)):
            self.reported = ledger
            assert [self.report(month) for month in range(self.month)] == self.reports, "a past report has changed"
            self.check_reports(real)
        else:
            for record in real:
                self.check_documents(record)

    def check_reports(self, records: list[ShopRecord]) -> None:
        """The documents, Accounts, both exports and the takings agree with each other, and with the bank."""
        invoiced = [self.check_documents(record) for record in records]
        in_bank = self.received.total() - self.returned.total() - self.charged_back.total()
        expected = (sum(gross for gross, _ in invoiced), sum(tax for _, tax in invoiced), in_bank)
        statements = accounts.statements(accounts.entry_sums(self.shop, FIRST_DAY, LAST_DAY, "UTC"))
        assert next((it.total.amounts_cents for it in statements if not it.is_simulated), (0, 0, 0)) == expected
        orders = rows_of(exports.export_orders(records, ".csv", "UTC"))
        tax = cents(orders, "tax") - cents(orders, "tax refunded")
        assert (cents(orders, "net sales"), tax, cents(orders, "net")) == expected
        file = ledger_export.export_ledger(self.shop, FIRST_DAY, LAST_DAY, ".csv", ShopSettings(time_zone="UTC"))
        ledger = [] if file.is_simulated else rows_of(file.content)
        sales, money = ([row for row in ledger if row["account"] == account] for account in ("sales", "money"))
        assert (cents(sales, "amount"), cents(ledger, "tax"), cents(money, "amount")) == expected
        takings = {
            it.method: it.net_cents for it in counter.takings(self.shop, self.today, "UTC") if not it.is_simulated
        }
        for tender in (Tender.CASH, Tender.TERMINAL):
            rows = (row for row in money if (row["date"], row["method"]) == (str(self.today), tender))
            assert takings.get(tender, 0) == cents(rows, "amount")

    def check_documents(self, record: ShopRecord) -> tuple[int, int]:
        """Returns the gross total and the tax of the order's documents, and of the write-offs that need none."""
        gross, tax, listed = 0, 0, Counter[str]()
        for number, entry in enumerate(record.entries, 1):
            if entry.document:
                document = document_of(record, number, ADA)
                assert self.documents.setdefault(entry.document, document) == document, "a document has changed"
                total = sum(line.cents for line in document.lines)
                assert entry.document.startswith("CN" if total < 0 else "INV")
                for line in document.lines:
                    listed[line.label] += line.cents
                gross, tax = gross + total, tax + document.entry.tax_cents
            elif {(record.order_id, number), (record.order_id, entry.reverses)} & self.undocumented:
                gross, tax = gross + entry.amount_cents, tax + entry.tax_cents
            else:
                assert entry.kind.is_money, "a change of a sale has no document"
        assert min(gross, tax, listed["Delivery"], *(listed[it.display_title] for it in record.items)) >= 0
        if record.bill.is_paid and not record.bill.refundable_cents:
            assert gross == 0, "a wholly refunded order is still invoiced"
        if record.order.terms.edition and not gross:
            assert tax == 0, "tax is invoiced on nothing"
        return gross, tax

    def check_order(self, record: ShopRecord, entries: tuple[Entry, ...]) -> None:
        bill, order, key = record.bill, record.order, record.order_id
        money = sum(entry.amount_cents for entry in entries if entry.kind.is_money)
        assert money == self.received[key] - self.returned[key] - self.charged_back[key], "it differs from the bank"
        assert not [*audit.check_bill(record), *audit.check_entries(record)]
        sold, tax = money - balance_cents(entries), sum(entry.tax_cents for entry in entries)
        assert sold >= 0 if bill.is_paid else (sold, tax) == (0, 0), "an unpaid order counts as a sale"
        assert abs(tax - order.tax_cents * sold / order.amount_cents) < 2
        unreturned = sum(refund.amount_cents for refund in bill.refunds if refund.state not in RETURNED)
        if record.allows(Transition.HAND_OVER):
            assert money >= bill.price_cents - bill.cancelled_cents, "it can be shipped without its money"
        if bill.state is BillState.DUE:
            assert balance_cents(entries) == bill.received_cents
        elif not self.charged_back[key]:
            assert balance_cents(entries) == unreturned + bill.difference_cents, "money is kept without a sale"
        elif bill.is_paid:
            # A chargeback of money that was already refunded leaves a debt of the customer.
            assert balance_cents(entries) == max(0, unreturned - self.charged_back[key]) + min(0, money)
