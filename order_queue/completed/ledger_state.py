"""The part of the queue's state that dates entries and numbers their documents.

One log entry changes an order, appends its entries and takes their numbers. So no fault can skip or repeat a number.
"""

import msgspec
from msgspec.structs import replace

from order_queue import commands
from utils.domain import bill_events, bookings
from utils.domain.bill import Bill
from utils.domain.entries import Entry, EntryKind, document_number
from utils.domain.ledger import Posting, entries_of, is_simulated, posted
from utils.domain.order_record import OrderRecord
from utils.domain.released.disputes import newly_lost


class LedgerState(msgspec.Struct):
    # No entries are stored before a command that `commands.opens_ledger`. Until then, nodes of earlier versions may
    # apply the same log, and must reach the same state.
    is_open: bool = False
    # A report has covered the time before this, so no new entry is dated earlier, whatever a leader's clock says.
    closed_before_ms: int = 0
    # A restore begins a new series, because the backup does not know the last numbers.
    series: str = ""
    # The last number with each prefix.
    issued: dict[str, int] = {}

    def with_entries(self, before: OrderRecord, after: OrderRecord, command: commands.Command) -> OrderRecord:
        """Returns `after` with the entries about its change. The caller must store the result."""
        if not self.is_open:
            return after
        earlier, posting = entries_of(before), _posting(before, after, command)
        # A leader of an earlier version sends no time.
        posting = replace(posting, at_ms=max(posting.at_ms or after.accepted_at_ms, self.closed_before_ms))
        if before.bill and after.bill and after.bill.closing not in (None, before.bill.closing):
            closed = replace(after.bill, closed_at_ms=posting.at_ms, closed_by=getattr(command, "operator", ""))
            after = replace(after, bill=closed)
        added = posted(after, earlier, posting)[len(earlier) :]
        return replace(after, entries=(*earlier, *(self._numbered(after, entry) for entry in added)))

    def _numbered(self, record: OrderRecord, entry: Entry) -> Entry:
        has_seller = record.order and record.order.terms and record.order.terms.seller
        if not has_seller or entry.kind not in (EntryKind.SALE, EntryKind.CANCELLATION):
            return entry
        parts = ("TEST" if is_simulated(record) else "", "CN" if entry.is_credit else "INV", self.series)
        prefix = "-".join(filter(None, parts))
        self.issued[prefix] = self.issued.get(prefix, 0) + 1
        return replace(entry, document=document_number(prefix, self.issued[prefix]))


def _posting(before: OrderRecord, after: OrderRecord, command: commands.Command) -> Posting:
    match command:
        case commands.CompleteOrders():
            terms = after.order.terms if after.order else None
            return Posting(command.at_ms, (terms.operator if terms else "") or "Checkout")
        case commands.RequestRefund():
            return Posting(command.requested_at_ms, command.operator)
        case commands.CompleteRefund():
            return Posting(command.at_ms, after.refund.operator if after.refund else "")
        case commands.ChangeBill(event=bill_events.Disputed() as event):
            chargebacks = newly_lost(before.bill or Bill(), after.bill or Bill(), event)
            return Posting(command.at_ms, "Stripe", chargebacks=chargebacks)
        case commands.ChangeBill():
            return Posting(command.at_ms, command.operator or ("Stripe" if after.bill and after.bill.url else ""))
        case commands.AddBooking(booking=bookings.Payment(key=key, tender=tender)):
            assert after.order is not None, "an order with a bill has its content"
            return Posting(command.at_ms, command.operator, key, (tender or after.order.instrument.method).value)
        case commands.AddBooking(booking=bookings.Reversal(number)):
            return Posting(command.at_ms, command.operator, reverses=number)
        case commands.AddBooking():
            return Posting(command.at_ms, command.operator)
        case commands.AddWithdrawal():
            return Posting(command.withdrawal.at_ms)
    return Posting(0)
