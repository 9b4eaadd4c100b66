"""Keeps a restored shop from repeating what the old one did after the backup: payment pages, emails and invoices."""

from datetime import UTC, datetime

from msgspec.structs import replace

from bookstore.backup.extension import Extension
from bookstore.backup.restored import Restored
from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing.bill_rules import new_bill
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind, next_step
from bookstore.shop.rules.changes.mail_changes import FinishMail
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ShopRecord, as_shop_record
from utils.domain.order_result import OrderState


class ShopExtension(Extension):
    def restored_machine(self, state: bytes, index: int, restored: Restored) -> tuple[ShopMachine, int]:
        machine = ShopMachine()
        machine.restore(state)
        # After the backup, the old shop may have opened a payment page for each card order that had none. A second
        # page would let the customer pay twice, so those orders lapse.
        pending = map(as_shop_record, machine.queue.snapshot())
        machine.queue.restore([_lapsing(record, restored) for record in pending])
        machine.rewrite_completed(lambda record: _lapsing(record, restored))
        restored.lapsed.sort()
        # A counter would repeat if the same backup were restored twice, so the series is named after the time.
        machine.ledger.series = f"{datetime.now(UTC):%y%m%d%H%M%S}"
        return machine, _drop_waiting_mail(machine, index, restored)


def _lapsing(record: ShopRecord, restored: Restored) -> ShopRecord:
    """Makes a card order without a payment page overdue. The executors then close its bill, and return its copies.

    A pending order cannot simply be rejected, because its commit may be decided.
    """
    order = record.order
    if order is None or order.terms is None:
        return record
    bill = new_bill(order) if record.state is OrderState.PENDING else record.bill
    if bill is None or next_step(bill) != BillStep(StepKind.OPEN):
        return record
    restored.lapsed.append(record.number)
    # The email about a lapsed order says that the customer was not charged, which may be wrong here.
    order = replace(order, terms=replace(order.terms, due_at_ms=order.accepted_at_ms), notify=False)
    return replace(record, order=order, bill=record.bill and replace(bill, due_at_ms=order.accepted_at_ms))


def _drop_waiting_mail(machine: ShopMachine, index: int, restored: Restored) -> int:
    """The shop went on after the backup and sent these messages, so they would arrive twice. Returns the new index."""
    while waiting := list(machine.work.mails()):
        for order_id, number in waiting:
            index += 1
            command = commands.ChangeOrder(order_id, FinishMail(number, MailState.SKIPPED))
            result = machine.apply(index, log_format.encode(command))
            assert isinstance(result, commands.Changed)
            restored.dropped_mail.append(result.record.number)
    restored.dropped_mail = sorted(set(restored.dropped_mail))
    return index
