"""An order as it was at the event that a message is about. The message may be sent, or sent again, much later."""

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.record.entries import Entry, EntryKind, lost_cents, receipt_correction, standing
from bookstore.shop.rules.record.mail import Mail, MailKind
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.order import PricedItem


class Moment(msgspec.Struct, frozen=True):
    record: ShopRecord
    # The entries up to the event.
    entries: Sequence[Entry]
    # The number of the entry whose document belongs to the message, or 0.
    document: int = 0

    @property
    def payments(self) -> list[Entry]:
        return self._standing(EntryKind.PAYMENT)

    @property
    def received_cents(self) -> int:
        return sum(entry.amount_cents for entry in self.payments)

    @property
    def refunded_cents(self) -> int:
        return -sum(entry.amount_cents for entry in self._standing(EntryKind.REFUND))

    @property
    def written_off_cents(self) -> int:
        """Negative if the shop has kept a surplus. What a dispute has taken was not waived."""
        return -sum(entry.amount_cents for entry in self._standing(EntryKind.WRITE_OFF)) - lost_cents(self.entries)

    @property
    def missing_cents(self) -> int:
        bill = self.record.bill
        return 0 if bill is None or self._standing(EntryKind.SALE) else max(0, bill.amount_cents - self.received_cents)

    @property
    def is_corrected(self) -> bool:
        return any(entry.reverses for entry in self.entries)

    def _standing(self, kind: EntryKind) -> list[Entry]:
        return [entry for entry in standing(self.entries).values() if entry.kind is kind]


def moment_of(record: ShopRecord, mail: Mail) -> Moment:
    """A request to pay and the owner's messages are about the present."""
    entries, bill = entries_of(record), record.bill
    match mail.kind:
        case MailKind.RECEIPT:
            sale = _number_of(entries, EntryKind.SALE)
            if correction := receipt_correction(entries):
                return Moment(record, [entry for entry in entries if entry.at_ms <= correction.at_ms], sale)
            # If a write-off has paid the bill, it directly follows the sale.
            is_settled = [entry.kind for entry in entries[sale : sale + 1]] == [EntryKind.WRITE_OFF]
            return Moment(record, entries[: sale + is_settled], sale)
        case MailKind.REFUNDED:
            returned = _number_of(entries, EntryKind.REFUND, mail.refund_id)
            return Moment(record, entries[:returned], _number_of(entries, EntryKind.CANCELLATION, mail.refund_id))
        case MailKind.READY if record.ready:
            return Moment(record, [entry for entry in entries if entry.at_ms <= record.ready.at_ms])
        # A payment page can be paid until it is closed, and only then is the message queued.
        case MailKind.LAPSED if bill and bill.closed_at_ms and not bill.session_id:
            # A payment that was entered by mistake was not true then, either.
            return Moment(record, [entry for entry in standing(entries).values() if entry.at_ms <= bill.closed_at_ms])
        case MailKind.INSTRUCTIONS:
            # The bill is due, so the last entry about a sale has cancelled the customer's invoice.
            sales = (number for number, entry in enumerate(entries, 1) if entry.kind is EntryKind.SALE)
            return Moment(record, entries, max(sales, default=0))
    return Moment(record, entries)


def items_at(record: ShopRecord, at_ms: int) -> tuple[PricedItem, ...]:
    """Returns the copies that had not been refunded by that time."""
    if record.bill is None:
        return record.items
    earlier = tuple(refund for refund in record.bill.refunds if refund.requested_at_ms <= at_ms)
    return replace(record, bill=replace(record.bill, refunds=earlier)).items_left


def _number_of(entries: Sequence[Entry], kind: EntryKind, reference: str = "") -> int:
    return next((number for number, it in standing(entries).items() if (it.kind, it.reference) == (kind, reference)), 0)
